"""Jobs: the number of tasks created, their replacement, and updates."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.jobs import JobsOrchestrator, count_tasks_to_create
from simswarm.swarm.model.objects import JobStatus, NodeState, Service, Task, TaskState
from simswarm.swarm.model.specs import (
    Availability,
    Global,
    GlobalJob,
    Placement,
    ReplicatedJob,
    RestartCondition,
    RestartPolicy,
)
from tests.swarm.manager.orchestrator.harness import (
    ControlLoopHarness,
    cluster,
    node,
    service,
    spec,
    task,
)

COMPLETE, FAILED, REMOVE = TaskState.COMPLETE, TaskState.FAILED, TaskState.REMOVE


def job(mode, iteration: int = 0, **fields) -> Service:
    return replace(service("job", mode=mode, **fields), job=JobStatus(iteration))


def started(*items) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(*items)
    bench.start(JobsOrchestrator(bench.lead()))
    return bench


def wanted(bench: ControlLoopHarness) -> list[Task]:
    return [task for task in bench.tasks() if task.desired_state <= COMPLETE]


def test_job01_a_new_job_gets_as_many_tasks_as_may_run_at_once():
    bench = started(job(ReplicatedJob(2, 5)))
    tasks = bench.tasks()
    assert sorted(task.slot for task in tasks) == [0, 1]
    assert {(task.desired_state, task.job_iteration) for task in tasks} == {(COMPLETE, 0)}


def test_job02_job05_job17_completed_tasks_free_capacity_until_the_job_is_done():
    bench = started(job(ReplicatedJob(2, 5)))
    for _ in range(10):
        for one in wanted(bench):
            if one.status.state < COMPLETE:
                bench.set_state(one, COMPLETE)
        live = [task for task in bench.tasks() if task.status.state < COMPLETE]
        assert len(live) <= 2
    assert sorted(task.slot for task in bench.tasks()) == [0, 1, 2, 3, 4]
    assert all(task.status.state == COMPLETE for task in bench.tasks())


def test_job04_a_failed_task_is_replaced_in_its_slot_if_the_policy_allows():
    policy = RestartPolicy(RestartCondition.ON_FAILURE, delay=0)
    bench = started(job(ReplicatedJob(1, 1), task=spec(restart=policy)))
    (first,) = bench.tasks()
    bench.set_state(first, FAILED)
    bench.run(0.1)
    (second,) = wanted(bench)
    assert (second.slot, second.desired_state, second.job_iteration) == (0, COMPLETE, 0)
    assert bench.task(first.id).desired_state == TaskState.SHUTDOWN


def test_a_complete_task_is_never_restarted():
    bench = started(job(ReplicatedJob(1, 1)))
    (only,) = bench.tasks()
    bench.set_state(only, COMPLETE)
    bench.run(60)
    assert [task.id for task in bench.tasks()] == [only.id]


def test_job15_three_restart_attempts_give_four_tasks():
    policy = RestartPolicy(RestartCondition.ON_FAILURE, delay=0, max_attempts=3)
    bench = started(job(ReplicatedJob(1, 1), task=spec(restart=policy)))
    for _ in range(10):
        for one in wanted(bench):
            bench.set_state(one, FAILED)
        bench.run(0.1)
    assert len(bench.tasks()) == 4


def test_job08_the_next_iteration_starts_afresh_and_removes_the_old_one():
    bench = started(job(ReplicatedJob(2, 2)))
    old = [task.id for task in bench.tasks()]
    bench.put(job(ReplicatedJob(2, 2), iteration=1))
    assert {bench.task(id).desired_state for id in old} == {REMOVE}
    assert {task.job_iteration for task in wanted(bench)} == {1}
    assert len(wanted(bench)) == 2


def test_a_task_that_failed_before_its_start_is_not_restarted_in_the_next_iteration():
    bench = started(job(ReplicatedJob(1, 1)))
    (first,) = bench.tasks()
    bench.set_state(first, FAILED)
    (second,) = wanted(bench)
    assert second.desired_state == TaskState.READY
    bench.set_state(second, TaskState.REJECTED)
    bench.put(job(ReplicatedJob(1, 1), iteration=1))
    bench.run(20)
    assert sorted(task.job_iteration for task in bench.tasks()) == [0, 0, 1]


def test_job16_a_job_that_is_removed_leaves_its_tasks_alone():
    bench = started(job(ReplicatedJob(1, 1)))
    bench.delete(Service, "job")
    assert len(wanted(bench)) == 1


@pytest.mark.parametrize(
    ("mode", "complete", "running", "missing"),
    [
        (ReplicatedJob(2, 5), 0, 0, 2),
        (ReplicatedJob(2, 5), 4, 0, 1),
        (ReplicatedJob(9, 5), 1, 2, 2),
        (ReplicatedJob(2, 5), 5, 0, 0),
        (ReplicatedJob(1, 1), 2, 2, None),
    ],
)
def test_the_number_of_missing_tasks_is_computed(mode, complete, running, missing):
    assert count_tasks_to_create(mode, complete, running) == missing


def test_job09_a_global_job_runs_once_on_every_node_that_takes_tasks():
    bench = started(
        node("good"),
        node("drained", availability=Availability.DRAIN),
        node("paused", availability=Availability.PAUSE),
        node("down", state=NodeState.DOWN),
        node("other", labels={"zone": "b"}),
        job(GlobalJob(), task=spec(placement=Placement(("node.labels.zone!=b",)))),
    )
    (only,) = bench.tasks()
    assert (only.node_id, only.slot, only.desired_state) == ("good", 0, COMPLETE)


def test_a_node_that_joins_gets_its_task_only_when_the_job_is_reconciled_again():
    bench = started(node("n1"), job(GlobalJob()))
    bench.put(node("n2"))
    assert [task.node_id for task in bench.tasks()] == ["n1"]
    bench.put(job(GlobalJob()))
    assert sorted(task.node_id for task in bench.tasks()) == ["n1", "n2"]


def test_job13_a_new_leader_stops_the_tasks_of_a_lost_node():
    bench = started(node("n1"), job(GlobalJob()))
    bench.stop()
    bench.put(node("n1", state=NodeState.DOWN))
    bench.start(JobsOrchestrator(bench.lead(2)))
    (only,) = bench.tasks()
    assert only.desired_state == TaskState.SHUTDOWN


def of_job(id: str, job: Service, slot: int = 0, **fields) -> Task:
    """A task of the job's iteration that is to complete."""
    assert job.job is not None
    fields.setdefault("desired_state", COMPLETE)
    return replace(task(id, job, slot, **fields), job_iteration=job.job.iteration)


def test_job01_a_job_task_has_its_iteration_and_the_clusters_log_driver():
    settings = cluster()
    settings = replace(settings, spec=replace(settings.spec, log_driver="cluster-wide"))
    bench = started(settings, job(ReplicatedJob(1, 1), iteration=3))
    (only,) = bench.tasks()
    assert (only.job_iteration, only.log_driver) == (3, "cluster-wide")


def test_job03_slots_of_tasks_that_were_shut_down_are_used_again():
    three = job(ReplicatedJob(3, 3))
    stopped = {"state": TaskState.SHUTDOWN, "desired_state": TaskState.SHUTDOWN}
    bench = started(
        three,
        of_job("t0", three, 0, state=COMPLETE),
        of_job("t1", three, 1, **stopped),
        of_job("t2", three, 2, state=TaskState.RUNNING),
    )
    assert [one.slot for one in bench.tasks() if one.status.state == TaskState.NEW] == [1]


def test_job06_a_removed_job_creates_no_tasks():
    bench = started(job(ReplicatedJob(1, 1)))
    loop = bench.loops["jobs"]
    assert isinstance(loop, JobsOrchestrator)
    loop.to_reconcile[Service, "another"] = None
    loop.queue_work()
    assert len(bench.tasks()) == 1
    assert loop.to_reconcile == {}


def test_job07_a_job_with_too_many_tasks_creates_none():
    """Also when one of them fails: nothing at all is done (Swarm's numbers underflow)."""
    one = job(ReplicatedJob(1, 1))
    bench = started(one, *(of_job(f"t{n}", one, n, state=TaskState.RUNNING) for n in range(3)))
    bench.set_state(bench.task("t0"), FAILED)
    bench.run(60)
    assert [one.id for one in bench.tasks()] == ["t0", "t1", "t2"]
    assert bench.task("t0").desired_state == COMPLETE


@pytest.mark.parametrize("state", [TaskState.RUNNING, COMPLETE])
def test_job10_a_node_with_a_running_or_completed_task_gets_no_second_one(state):
    everywhere = job(GlobalJob())
    bench = started(
        node("n1"), node("n2"), everywhere, of_job("t1", everywhere, state=state, node_id="n1")
    )
    assert sorted(one.node_id for one in bench.tasks()) == ["n1", "n2"]


def test_job11_the_next_iteration_of_a_global_job_replaces_all_its_tasks():
    bench = started(node("n1"), node("n2"), job(GlobalJob()))
    old = {one.id for one in bench.tasks()}
    bench.set_state(bench.tasks()[0], COMPLETE)
    bench.put(job(GlobalJob(), iteration=1))
    assert {bench.task(id).desired_state for id in old} == {REMOVE}
    assert sorted(one.node_id for one in wanted(bench)) == ["n1", "n2"]


def test_job12_a_failed_task_of_a_global_job_is_restarted_on_its_node():
    bench = started(node("n1"), job(GlobalJob()))
    (first,) = bench.tasks()
    bench.set_state(first, FAILED)
    (second,) = wanted(bench)
    assert (second.node_id, second.desired_state) == ("n1", TaskState.READY)
    bench.run(5.1)
    assert bench.task(second.id).desired_state == COMPLETE


def test_job13_a_new_leader_ignores_tasks_that_are_marked_for_removal():
    everywhere = job(GlobalJob())
    going = of_job("t1", everywhere, state=TaskState.RUNNING, desired_state=REMOVE, node_id="n1")
    bench = started(node("n1", state=NodeState.DOWN), everywhere, going)
    assert bench.task("t1").desired_state == REMOVE


def test_job14_without_restarts_a_failed_task_is_the_end_of_its_slot():
    policy = RestartPolicy(RestartCondition.NONE)
    bench = started(job(ReplicatedJob(1, 1), task=spec(restart=policy)))
    (only,) = bench.tasks()
    bench.set_state(only, FAILED)
    bench.run(60)
    assert [one.id for one in bench.tasks()] == [only.id]


def test_job18_at_the_start_all_jobs_are_reconciled_and_no_other_service():
    bench = started(node("n1"), job(GlobalJob()), service("web", 3), service("log", mode=Global()))
    assert [(one.service_id, one.node_id) for one in bench.tasks()] == [("job", "n1")]


def test_a_loop_left_over_from_an_earlier_leadership_does_each_job_again_and_again():
    bench = ControlLoopHarness()
    bench.load(job(ReplicatedJob(1, 1)))
    loop = JobsOrchestrator(bench.lead(led_before=1))
    bench.start(loop)
    assert [one.slot for one in bench.tasks()] == [0, 0]
    for one in bench.tasks():
        bench.set_state(one, COMPLETE)
    # both are complete: that is one too many, and the difference is an enormous number
    assert len(wanted(bench)) == 4


def test_tasks_of_a_removed_job_are_removed_since_23_0_2():
    for engine, gone in (("20.10", False), ("23.0.1", False), ("23.0.2", True), ("28.3", True)):
        one = job(ReplicatedJob(2, 5))
        bench = ControlLoopHarness()
        bench.load(one)
        bench.start(JobsOrchestrator(bench.lead(engine=engine)))
        bench.delete(Service, one.id)
        wishes = {task.desired_state for task in bench.tasks()}
        assert wishes == ({REMOVE} if gone else {COMPLETE}), engine
