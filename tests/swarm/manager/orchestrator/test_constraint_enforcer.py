"""The constraint enforcer: what swarmkit's own tests assert, as of Docker 20.10."""

from __future__ import annotations

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.enforcers import ConstraintEnforcer
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Availability, GenericResource, NodeRole, Placement, Resources
from tests.swarm.manager.orchestrator.harness import (
    ControlLoopHarness,
    cluster,
    node,
    service,
    spec,
    task,
)

RUNNING, REJECTED = TaskState.RUNNING, TaskState.REJECTED


def started(*items: object) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(cluster(), *items)
    bench.start(ConstraintEnforcer(bench.lead()))
    return bench


def rejected(bench: ControlLoopHarness) -> list[str]:
    return [task.id for task in bench.tasks() if task.status.state == REJECTED]


def on_n1(id: str, of, **fields) -> Task:
    fields.setdefault("state", RUNNING)
    return task(id, of, node_id="n1", **fields)


def test_enf01_a_task_whose_node_no_longer_matches_is_rejected_at_the_start():
    web = service(task=spec(placement=Placement(constraints=("node.role==manager",))))
    bench = started(node("n1"), node("n2", role=NodeRole.MANAGER), web, on_n1("t1", web))
    assert rejected(bench) == ["t1"]
    status = bench.task("t1").status
    assert status.message == "task rejected by constraint enforcer"
    assert status.error == "assigned node no longer meets constraints"
    assert bench.task("t1").desired_state == RUNNING


def test_enf02_when_memory_shrinks_the_task_that_no_longer_fits_is_rejected():
    web = service(task=spec(reservations=Resources(memory_bytes=500)))
    small = service("small", task=spec(reservations=Resources(memory_bytes=100)))
    bench = started(
        node("n1", resources=Resources(memory_bytes=1100)),
        web, small, on_n1("t1", web), on_n1("t2", web), on_n1("t3", small),
    )  # fmt: skip
    assert rejected(bench) == []
    bench.put(node("n1", resources=Resources(memory_bytes=800)))
    assert rejected(bench) == ["t2"], "what is rejected takes nothing from what is left"


def test_tasks_with_desired_state_shutdown_reserve_nothing():
    web = service(task=spec(reservations=Resources(nano_cpus=6)))
    bench = started(
        node("n1", resources=Resources(nano_cpus=10)),
        web, on_n1("t1", web, desired_state=TaskState.SHUTDOWN), on_n1("t2", web),
    )  # fmt: skip
    assert rejected(bench) == []


def test_enf04_the_services_constraints_count_not_the_tasks_old_ones():
    web = service(task=spec(placement=Placement(constraints=("node.labels.a==1",))))
    old = spec(placement=Placement(constraints=("node.labels.a==2",)))
    bench = started(node("n1", labels={"a": "1"}), web, on_n1("t1", web, spec=old))
    assert rejected(bench) == []


def test_a_task_of_no_service_keeps_its_own_constraints():
    gone = service("gone", task=spec(placement=Placement(constraints=("node.labels.a==2",))))
    bench = started(node("n1"), on_n1("t1", gone))
    assert rejected(bench) == ["t1"]


def test_paused_and_drained_nodes_are_left_alone():
    web = service(task=spec(placement=Placement(constraints=("node.id==n2",))))
    for availability in (Availability.PAUSE, Availability.DRAIN):
        bench = started(node("n1", availability=availability), web, on_n1("t1", web))
        assert rejected(bench) == []


def test_enf05_docker_20_10_rejects_a_task_whose_named_resource_is_still_there():
    """The test is the wrong way round there, and ends the pass over the node."""
    gpus = (GenericResource("gpu", value="a"), GenericResource("gpu", value="b"))
    wanted = Resources(generic=(GenericResource("gpu", 1),))
    web = service(task=spec(reservations=wanted))
    bench = started(
        node("n1", resources=Resources(generic=gpus)),
        web, on_n1("t1", web, generic=gpus[:1]), on_n1("t2", web, generic=gpus[1:]),
    )  # fmt: skip
    assert rejected(bench) == ["t1"]
    bench = started(
        node("n1", resources=Resources(generic=gpus[1:])), web, on_n1("t1", web, generic=gpus[:1])
    )
    assert rejected(bench) == []


def test_a_rejected_task_is_replaced_by_its_orchestrator():
    web = service(task=spec(placement=Placement(constraints=("node.labels.a==1",))))
    bench = started(node("n1", labels={"a": "1"}), web, on_n1("t1", web))
    bench.start(ReplicatedOrchestrator(bench.lead()))
    bench.put(node("n1"))
    assert rejected(bench) == ["t1"]
    assert [t.slot for t in bench.list_live_tasks()] == [1]
    assert bench.task("t1").desired_state == TaskState.SHUTDOWN


def test_rejections_are_written_in_batches():
    web = service(task=spec(placement=Placement(constraints=("node.labels.a==1",))))
    tasks = [on_n1(f"t{n:03}", web, slot=n) for n in range(1, 251)]
    bench = started(node("n1", labels={"a": "1"}), web, *tasks)
    bench.put(replace(node("n1")))
    assert len(rejected(bench)) == 250
    assert max(len(changes) for _, changes in bench.proposer.committed) <= 200


def test_enf06_docker_20_10_rejects_a_task_whose_resource_count_is_still_available():
    """Counts too are looked for the wrong way round: a shortage is what saves the task."""
    held = (GenericResource("ssd", 3),)
    web = service(task=spec(reservations=Resources(generic=held)))

    def rejected_of(there: int) -> list[str]:
        offer = (GenericResource("ssd", there),) if there else ()
        only = on_n1("t1", web, generic=held)
        return rejected(started(node("n1", resources=Resources(generic=offer)), web, only))

    assert {there: rejected_of(there) for there in (0, 2, 3, 4)} == {
        0: [], 2: ["t1"], 3: ["t1"], 4: []
    }  # fmt: skip


def test_enf03_in_docker_20_10_completed_tasks_of_jobs_still_reserve():
    """Later releases pass over them (moby/swarmkit#3237)."""
    done = service(task=spec(reservations=Resources(memory_bytes=600)))
    bench = started(
        node("n1", resources=Resources(memory_bytes=1000)),
        done,
        on_n1("t1", done, state=TaskState.COMPLETE, desired_state=TaskState.COMPLETE),
        on_n1("t2", done),
    )
    assert rejected(bench) == ["t2"]


def test_newer_engines_check_generic_resources_correctly():
    """Since 23.0.2 a task stays while its node has its pieces; finished ones since 29.6."""
    gpu = (GenericResource("gpu", value="a"),)
    web = service(task=spec(reservations=Resources(generic=(GenericResource("gpu", count=1),))))
    held = on_n1("t1", web, generic=gpu)
    for engine, there, expected in (
        ("20.10.24", gpu, ["t1"]),
        ("20.10.24", (), []),
        ("23.0.2", gpu, []),
        ("28", (), ["t1"]),
    ):
        bench = ControlLoopHarness()
        bench.load(cluster(), node("n1", resources=Resources(generic=there)), web, held)
        bench.start(ConstraintEnforcer(bench.lead(engine=engine)))
        assert rejected(bench) == expected, engine


def test_finished_tasks_are_left_alone_since_29_6():
    web = service(task=spec(placement=Placement(constraints=("node.role==manager",))))
    for engine, expected in (("29.5", ["t1"]), ("29.6", [])):
        bench = ControlLoopHarness()
        bench.load(cluster(), node("n1"), web, on_n1("t1", web, state=TaskState.COMPLETE))
        bench.start(ConstraintEnforcer(bench.lead(engine=engine)))
        assert rejected(bench) == expected, engine
