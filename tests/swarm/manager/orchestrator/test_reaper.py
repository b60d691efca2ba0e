"""The task reaper: what swarmkit's own tests assert."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.orchestrator.reaper import TaskReaper
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from simswarm.swarm.model.objects import Cluster, JobStatus, Service, Task, TaskState
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob, RestartPolicy
from tests.swarm.manager.orchestrator.harness import (
    START,
    ControlLoopHarness,
    cluster,
    node,
    service,
    spec,
    task,
)

RUNNING, NEW, ASSIGNED = TaskState.RUNNING, TaskState.NEW, TaskState.ASSIGNED
SHUTDOWN, REMOVE, FAILED = TaskState.SHUTDOWN, TaskState.REMOVE, TaskState.FAILED


def started(*items: object, history: int = 2, orchestrate: bool = False) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(cluster(history), node("n1"), *items)
    bench.start(TaskReaper(bench.lead()))
    if orchestrate:
        bench.start(ReplicatedOrchestrator(bench.lead()))
    return bench


def ids(bench: ControlLoopHarness) -> list[str]:
    return [task.id for task in bench.tasks()]


def test_rea01_removable_tasks_are_deleted_at_startup():
    web, gone = service(), replace(service("gone"), id="")
    bench = started(
        web,
        task("orphan", gone, state=TaskState.ORPHANED),
        task("orphan-of-web", web, state=TaskState.ORPHANED),
        task("never-ran", web, state=NEW, desired_state=REMOVE),
        task("ended", web, state=FAILED, desired_state=REMOVE),
        task("ending", web, state=RUNNING, desired_state=REMOVE),
        task("assigned", web, state=ASSIGNED, desired_state=REMOVE),
        task("running", web, state=RUNNING),
    )
    assert ids(bench) == ["assigned", "ending", "orphan-of-web", "running"]


def test_rea02_ended_tasks_beyond_the_limit_are_deleted_oldest_first():
    bench = started(service(task=spec(restart=RestartPolicy(delay=0))), orchestrate=True)
    made: list[str] = []
    for _ in range(6):
        (live,) = bench.list_live_tasks()
        made.append(live.id)
        bench.set_state(live, RUNNING)
        bench.set_state(live, FAILED)
        bench.run(0.5)
    kept = [task.id for task in bench.tasks() if task.status.state == FAILED]
    assert kept == [made[-1]], "two tasks a slot: the last that failed and the one that runs"


def test_a_limit_of_attempts_keeps_one_task_more_than_that():
    policy = RestartPolicy(delay=0, max_attempts=3)
    bench = started(service(task=spec(restart=policy)), orchestrate=True)
    for _ in range(4):
        (live,) = bench.list_live_tasks()
        bench.set_state(live, RUNNING)
        bench.set_state(live, FAILED)
        bench.run(0.5)
    assert bench.list_live_tasks() == []
    assert len(bench.tasks()) == 4


def test_a_negative_limit_keeps_everything():
    web = service()
    bench = started(web, history=-1)
    bench.put(*(task(f"t{n}", web, state=FAILED) for n in range(9)))
    bench.run(1)
    assert len(bench.tasks()) == 9


@pytest.mark.parametrize("mode", [ReplicatedJob(2, 5), GlobalJob()])
def test_completed_job_tasks_are_kept(mode):
    job = replace(service("job", mode=mode), job=JobStatus(1))
    bench = started(job, history=0)
    done = [task(f"t{n}", job, node_id="n1", state=TaskState.COMPLETE) for n in range(3)]
    bench.put(*done)
    bench.run(1)
    assert ids(bench) == ["t0", "t1", "t2"]


def test_a_limit_of_zero_keeps_no_ended_task():
    web = service()
    bench = started(web, history=0)
    bench.put(task("t1", web, state=FAILED), task("t2", web, state=RUNNING))
    bench.run(1)
    assert ids(bench) == ["t2"]


def test_a_new_limit_is_learned():
    web = service()
    bench = started(web, history=9)
    (stored,) = bench.store.find(Cluster)
    bench.put(replace(stored, spec=replace(stored.spec, task_history_limit=1)))
    bench.put(*(task(f"t{n}", web, state=FAILED, at=START.wall + n) for n in range(5)))
    bench.run(1)
    assert ids(bench) == ["t4"]


def test_rea03_a_removed_task_is_deleted_when_it_has_stopped():
    web = service()
    bench = started(web, task("t1", web, state=RUNNING, desired_state=REMOVE))
    assert ids(bench) == ["t1"]
    bench.set_state(bench.task("t1"), SHUTDOWN)
    bench.run(0.2)
    assert ids(bench) == ["t1"], "the interval is 250 ms"
    bench.run(0.1)
    assert ids(bench) == []


def test_rea04_rea05_rea06_tasks_of_a_removed_service_are_deleted_as_they_stop():
    web = service(replicas=3)
    bench = started(
        web,
        task("done", web, 1, state=TaskState.COMPLETE, node_id="n1"),
        task("runs", web, 2, state=RUNNING, node_id="n1"),
        task("waits", web, 3, state=TaskState.PENDING),
        orchestrate=True,
    )
    bench.delete(Service, "web")
    bench.run(1)
    assert "done" not in ids(bench)
    assert "waits" not in ids(bench)
    assert bench.task("runs").desired_state == REMOVE
    bench.set_state(bench.task("runs"), SHUTDOWN)
    bench.run(1)
    assert "runs" not in ids(bench)


def test_rea07_few_marks_wait_for_the_interval_and_many_do_not():
    web = service()
    bench = started(web, history=0)
    bench.put(task("t0", web, 1, state=FAILED))
    assert ids(bench) == ["t0"]
    bench.put(*(task(f"u{n}", web, n, state=FAILED) for n in range(1, 1002)))
    assert len(bench.tasks()) == 0
    assert max(len(c) for n, c in bench.proposer.committed if n == "reaper.reap") <= 200


@pytest.mark.parametrize("desired", [RUNNING, SHUTDOWN])
@pytest.mark.parametrize("state", [s for s in TaskState if s != REMOVE])
def test_rea09_only_finished_tasks_count_as_history(desired, state):
    """With desired RUNNING only what has ended may go; with SHUTDOWN also what never got a node."""
    web = service()
    bench = started(web, history=1)
    bench.put(task("t1", web, state=state, desired_state=desired))
    bench.put(task("t2", web, state=RUNNING, at=START.wall + 1))
    bench.run(1)
    gone = state > RUNNING or (state < ASSIGNED and desired > RUNNING)
    assert ids(bench) == (["t2"] if gone else ["t1", "t2"])


def test_a_slot_with_two_live_tasks_is_checked_again():
    web = service()
    bench = started(web, history=1)
    bench.put(task("t1", web, state=RUNNING), task("t2", web, state=RUNNING, at=START.wall + 1))
    bench.run(1)
    bench.set_state(bench.task("t1"), FAILED)
    bench.run(1)
    assert ids(bench) == ["t2"]


def test_timers_end_with_the_leadership():
    web = service()
    bench = started(web)
    bench.put(task("t1", web, state=FAILED))
    assert bench.timers
    bench.stop()
    assert bench.timers == {}


def test_nothing_alive_is_ever_deleted():
    """A slot with more live tasks than the limit keeps them all."""
    web = service()
    bench = started(web, history=1)
    bench.put(*(task(f"t{n}", web, state=RUNNING) for n in range(4)))
    bench.run(5)
    assert len(bench.tasks()) == 4
    assert all(isinstance(task, Task) for task in bench.tasks())


def test_rea08_slots_without_a_service_or_without_excess_are_forgotten():
    web = service()
    bench = started(web, history=2)
    bench.put(task("t1", web, state=FAILED), task("t2", service("gone"), state=FAILED))
    reaper = bench.loops["reaper"]
    assert isinstance(reaper, TaskReaper)
    assert len(reaper._dirty) == 2
    bench.run(0.3)
    assert reaper._dirty == {}
    assert bench.timers == {}
    assert ids(bench) == ["t1", "t2"]
