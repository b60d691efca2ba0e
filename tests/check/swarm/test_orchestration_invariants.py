"""Time limits, and the tasks that may be deleted or replaced, tested entry by entry."""

from __future__ import annotations

import cProfile
from types import SimpleNamespace

import pytest

from simswarm.check.raft.safety import EntryHeader, TrackedLog
from simswarm.check.swarm.balance import TasksAreSpreadEvenly
from simswarm.check.swarm.committed_history import CommittedHistory
from simswarm.check.swarm.deadlines import LeaderStallDetector
from simswarm.check.swarm.nodes import NodesForgetDeletedTasks
from simswarm.check.swarm.orchestration import (
    DownNodesMissedHeartbeats,
    HistoryLimitIsRespected,
    RunningTasksAreNotDeleted,
    ScaleDownPrefersUnassignedTasks,
    UnavailableNodesLoseTheirTasks,
)
from simswarm.check.swarm.placement import PendingTasksAreScheduled
from simswarm.check.swarm.replacement import (
    EndedTasksAreRestarted,
    NoReplacementWithoutReason,
    ReplacementsDoNotStartEarly,
    RestartsFollowPolicy,
)
from simswarm.check.swarm.replicas import (
    DelayedTasksAreStarted,
    EndedTasksAreReaped,
    ServicesHaveDesiredTasks,
)
from simswarm.check.swarm.updates import UpdatesRespectParallelism
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import (
    Cluster,
    JobStatus,
    Meta,
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
    TaskStatus,
    UpdateState,
    UpdateStatus,
)
from simswarm.swarm.model.specs import (
    ClusterSpec,
    ContainerSpec,
    GenericResource,
    Global,
    GlobalJob,
    NodeSpec,
    Placement,
    Replicated,
    ReplicatedJob,
    RestartCondition,
    RestartPolicy,
    ServiceSpec,
    TaskSpec,
    UpdateConfig,
)
from simswarm.swarm.store import Change, Created, Deleted, Updated

TASK = TaskSpec(ContainerSpec("w:1"))


class Watch:
    """A history with an adjustable clock, and one invariant on it."""

    def __init__(self) -> None:
        self.now = 100 * SECOND
        self.index = 0
        self.stalls = LeaderStallDetector(lambda: self.now)
        self.elections = 1
        self.history = CommittedHistory(lambda: self.now, lambda: self.elections, self.stalls)
        self.kept = RunningTasksAreNotDeleted(self.history)
        self.in_vain = NoReplacementWithoutReason(self.history)
        self.in_time = ReplacementsDoNotStartEarly(self.history)
        self.heartbeats = DownNodesMissedHeartbeats(self.history)
        self.over = EndedTasksAreReaped(self.history)
        self.back = EndedTasksAreRestarted(self.history)
        self.pace = UpdatesRespectParallelism(self.history)
        self.limited = RestartsFollowPolicy(self.history)
        self.whole = ServicesHaveDesiredTasks(self.history)
        self.starts = DelayedTasksAreStarted(self.history)
        self.spread = TasksAreSpreadEvenly(self.history)
        self.short = HistoryLimitIsRespected(self.history)
        self.spared = ScaleDownPrefersUnassignedTasks(self.history)

    def commit(self, *changes: Change, waited: int = 0) -> None:
        self.index += 1
        self.stalls.on_write_requested([EntryHeader(1, self.index)])
        self.now += waited
        self.history.on_committed(changes, self.index)
        early = (self.kept, self.in_vain, self.in_time, self.heartbeats)
        late = (self.over, self.whole, self.starts, self.spared, self.spread, self.short)
        for one in (*early, *late, self.back, self.pace, self.limited):
            one.on_committed(changes, self.index)

    def wait(self, duration: int, *, uncommitted: int = 0) -> None:
        """Let time pass; the leader steps every second, and nothing is committed."""
        log = TrackedLog("m1")
        log.floor, log.commit = self.index + uncommitted, self.index
        for _ in range(duration // SECOND):
            self.now += SECOND
            if self.stalls.on_leader_step() >= self.history.deadlines.next:
                self.history.deadlines.run_due_checks(log)


@pytest.fixture
def watch() -> Watch:
    found = Watch()
    found.stalls.on_leader_step()
    found.now += 10 * SECOND
    return found


def running(id: str, desired: TaskState) -> Task:
    status = TaskStatus(TaskState.RUNNING)
    return Task(
        id,
        spec=TASK,
        service_id="s",
        service_name="web",
        slot=1,
        node_id="n",
        status=status,
        desired_state=desired,
    )


def assign(task: Task) -> Updated:
    """Return the change in which the scheduler gives a task its node."""
    return Updated(task, replace(task, node_id=""))


def test_an_idle_leader_misses_its_deadline_immediately(watch):
    watch.commit()
    assert watch.history.has_deadline_passed(watch.now)


def test_a_leader_without_a_quorum_gets_more_time(watch):
    watch.commit(waited=4 * SECOND)
    assert not watch.history.has_deadline_passed(watch.now)
    watch.now += 1500 * MILLISECOND
    assert watch.history.has_deadline_passed(watch.now)


def test_a_paused_leader_gets_more_time(watch):
    watch.stalls.on_leader_step()
    assert not watch.history.has_deadline_passed(watch.now)


@pytest.mark.parametrize(
    ("desired", "beside", "after", "holds"),
    [
        (TaskState.RUNNING, False, 0, False),
        (TaskState.REMOVE, False, 0, True),
        (TaskState.REMOVE, True, 1, True),
        (TaskState.REMOVE, True, 5, False),
    ],
)
def test_a_running_task_may_be_deleted_only_with_its_slot(watch, desired, beside, after, holds):
    old = running("t1", desired)
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    if beside:
        new = replace(
            old, id="t2", status=TaskStatus(TaskState.NEW), desired_state=TaskState.RUNNING
        )
        watch.commit(Created(new))
    watch.now += after * SECOND
    watch.commit(Deleted(old))
    assert (not watch.kept.violations) is holds


def test_a_replaced_task_stays_until_it_has_stopped(watch):
    old = running("t1", TaskState.RUNNING)
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    told = replace(old, desired_state=TaskState.SHUTDOWN)
    new = replace(old, id="t2", status=TaskStatus(TaskState.NEW))
    watch.commit(Updated(told, old), Created(new))
    watch.commit(Deleted(told))
    assert not watch.kept.holds


@pytest.mark.parametrize(("was_updating", "holds"), [(False, False), (True, True)])
def test_a_healthy_task_is_replaced_only_by_an_update_in_progress(watch, was_updating, holds):
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    status = UpdateStatus(UpdateState.UPDATING, started_at=0) if was_updating else None
    before = replace(service, update_status=status)
    written_again = replace(service, previous_spec=service.spec)
    old = running("t1", TaskState.RUNNING)
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    watch.now += 10 * SECOND
    watch.commit(Updated(before, service))
    watch.commit(Updated(written_again, before))
    watch.commit(Created(replace(old, id="t2", status=TaskStatus(TaskState.NEW))))
    assert watch.in_vain.holds is holds


@pytest.mark.parametrize(("node_then", "holds"), [("n", False), ("", True)])
def test_an_update_replaces_tasks_that_had_no_node_when_it_began(watch, node_then, holds):
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    updating = UpdateStatus(UpdateState.UPDATING, started_at=watch.now)
    before = replace(running("t1", TaskState.RUNNING), node_id=node_then)
    old = replace(before, node_id="n")
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(before))
    watch.commit(Updated(replace(service, update_status=updating), service))
    watch.commit(Updated(old, before))
    watch.now += 10 * SECOND
    watch.commit(Created(replace(old, id="t2", status=TaskStatus(TaskState.NEW))))
    assert watch.in_vain.holds is holds


@pytest.mark.parametrize(("iteration", "holds"), [(0, False), (1, True)])
def test_a_changed_job_starts_a_new_iteration(watch, iteration, holds):
    old = replace(running("t1", TaskState.COMPLETE), job_iteration=0)
    service = Service("s", ServiceSpec("web", TASK, ReplicatedJob(1, 1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    watch.now += 10 * SECOND
    new = replace(old, id="t2", status=TaskStatus(TaskState.NEW), job_iteration=iteration)
    watch.commit(Created(new))
    assert watch.in_vain.holds is holds


@pytest.mark.parametrize(("versions", "holds"), [((1, 1, 1), False), ((1, 1, 2, 1, 1), True)])
def test_a_rollback_does_not_restore_the_count_of_restarts(watch, versions, holds):
    spec = replace(TASK, restart=RestartPolicy(max_attempts=1))
    service = Service("s", ServiceSpec("web", spec, Replicated(1)))
    old = replace(running("t0", TaskState.RUNNING), spec=spec, spec_version=versions[0])
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    for number, version in enumerate(versions[1:], 1):
        watch.now += 10 * SECOND
        status = UpdateStatus(UpdateState.UPDATING) if version != old.spec_version else None
        watch.commit(Updated(replace(service, update_status=status), service))
        ended = replace(old, status=TaskStatus(TaskState.FAILED))
        watch.commit(Updated(ended, old))
        new = replace(old, id=f"t{number}", spec_version=version)
        watch.commit(Updated(replace(ended, desired_state=TaskState.SHUTDOWN), ended), Created(new))
        old = new
    assert watch.limited.holds is holds


@pytest.mark.parametrize(("kept", "leaders", "holds"), [(2, 2, True), (2, 1, False), (0, 2, False)])
def test_a_new_leader_counts_only_the_restarts_of_the_highest_version(watch, kept, leaders, holds):
    spec = replace(TASK, restart=RestartPolicy(max_attempts=1))
    old = replace(running("t0", TaskState.RUNNING), spec=spec, spec_version=1)
    earlier = replace(running("earlier", TaskState.SHUTDOWN), spec_version=kept)
    service = Service("s", ServiceSpec("web", spec, Replicated(1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(earlier), Created(old))
    for id in ("t1", "t2"):
        watch.now += 10 * SECOND
        ended, old = replace(old, status=TaskStatus(TaskState.FAILED)), replace(old, id=id)
        watch.commit(Updated(replace(ended, desired_state=TaskState.SHUTDOWN), ended), Created(old))
        watch.elections = leaders
    assert watch.limited.holds is holds


@pytest.mark.parametrize(("versions", "holds"), [((0, 1, 1), True), ((0, 1, 1, 1), False)])
def test_the_first_task_of_a_version_is_no_restart(watch, versions, holds):
    spec = replace(TASK, restart=RestartPolicy(max_attempts=1))
    old = replace(running("t0", TaskState.RUNNING), spec=spec, spec_version=0)
    service = Service("s", ServiceSpec("web", spec, Replicated(1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    for number, version in enumerate(versions[1:], 1):
        watch.now += 10 * SECOND
        ended = replace(old, status=TaskStatus(TaskState.FAILED))
        new = replace(old, id=f"t{number}", spec_version=version)
        watch.commit(Updated(replace(ended, desired_state=TaskState.SHUTDOWN), ended), Created(new))
        old = new
    assert watch.limited.holds is holds


@pytest.mark.parametrize(
    ("mode", "desired", "holds"),
    [
        (ReplicatedJob(1, 2), TaskState.READY, False),
        (ReplicatedJob(1, 2), TaskState.COMPLETE, True),
        (GlobalJob(), TaskState.READY, True),
    ],
)
def test_reused_slots_of_jobs_are_not_restarts(watch, mode, desired, holds):
    spec = replace(TASK, restart=RestartPolicy(max_attempts=1))
    service = Service("s", ServiceSpec("job", spec, mode), job=JobStatus())
    old = replace(running("t0", TaskState.COMPLETE), spec=spec, job_iteration=0)
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    for number in (1, 2):
        watch.now += 10 * SECOND
        ended = replace(old, status=TaskStatus(TaskState.FAILED))
        new = replace(old, id=f"t{number}", desired_state=desired)
        watch.commit(Updated(replace(ended, desired_state=TaskState.SHUTDOWN), ended), Created(new))
        old = new
    assert watch.limited.holds is holds


@pytest.mark.parametrize(("iteration", "holds"), [(0, False), (1, True)])
def test_the_next_iteration_of_a_job_needs_no_task_of_the_one_before(watch, iteration, holds):
    old = replace(running("t1", TaskState.REMOVE), job_iteration=0)
    service = Service("s", ServiceSpec("web", TASK, ReplicatedJob(1, 1)))
    new = replace(running("t2", TaskState.COMPLETE), job_iteration=iteration)
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old), Created(new))
    watch.now += 10 * SECOND
    watch.commit(Deleted(old))
    assert watch.kept.holds is holds


@pytest.mark.parametrize(("job", "holds"), [(None, False), (JobStatus(1), True)])
def test_a_job_is_rolled_back_at_once(watch, job, holds):
    updating = UpdateStatus(UpdateState.ROLLBACK_STARTED, started_at=watch.now)
    service = Service("s", ServiceSpec("web", TASK, Replicated(2)), job=job, spec_version=1)
    old = [replace(running(f"t{n}", TaskState.RUNNING), slot=n, spec_version=1) for n in (1, 2)]
    watch.commit(Created(Node("n", NodeSpec())), Created(service), *map(Created, old))
    watch.now += 10 * SECOND
    watch.commit(Updated(replace(service, update_status=updating, spec_version=2), service))
    for one in old:
        new = replace(one, id=f"{one.id}+", status=TaskStatus(TaskState.NEW), spec_version=2)
        told = replace(one, desired_state=TaskState.SHUTDOWN)
        watch.commit(Updated(told, one), Created(new))
    assert watch.pace.holds is holds


@pytest.mark.parametrize(("beside", "holds"), [(False, False), (True, True)])
def test_a_restart_waits_unless_its_slot_is_crowded(watch, beside, holds):
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service))
    watch.now += 1 * SECOND
    if beside:
        watch.commit(Created(running("t0", TaskState.RUNNING)))
    old = running("t1", TaskState.RUNNING)
    failed = replace(old, status=TaskStatus(TaskState.FAILED))
    new = replace(old, id="t2", status=TaskStatus(TaskState.NEW), desired_state=TaskState.READY)
    watch.commit(Created(old))
    watch.commit(Updated(failed, old))
    watch.commit(Updated(replace(failed, desired_state=TaskState.SHUTDOWN), failed), Created(new))
    watch.now += 1 * SECOND
    watch.commit(Updated(replace(new, desired_state=TaskState.RUNNING), new))
    assert watch.in_time.holds is holds


@pytest.mark.parametrize(("after", "holds"), [(3, False), (4, True)])
def test_a_restart_delay_may_be_short_by_a_leader_whose_clock_is_fast(watch, after, holds):
    old = running("t1", TaskState.RUNNING)
    failed = replace(old, status=TaskStatus(TaskState.FAILED))
    new = replace(old, id="t2", status=TaskStatus(TaskState.NEW), desired_state=TaskState.READY)
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(Node("n", NodeSpec())), Created(service), Created(old))
    watch.commit(Updated(failed, old))
    watch.commit(Updated(replace(failed, desired_state=TaskState.SHUTDOWN), failed), Created(new))
    watch.now += after * SECOND
    watch.commit(Updated(replace(new, desired_state=TaskState.RUNNING), new))
    assert watch.in_time.holds is holds


@pytest.mark.parametrize(("leads_for", "holds"), [(4, False), (16, True)])
def test_a_new_leader_gives_nodes_time_to_register(watch, leads_for, holds):
    node = Node("n", NodeSpec())
    watch.commit(Created(node))
    watch.now += 60 * SECOND
    watch.elections += 1
    watch.commit()
    watch.now += leads_for * SECOND
    watch.commit(Updated(replace(node, status=NodeStatus(NodeState.DOWN)), node))
    assert watch.heartbeats.holds is holds


@pytest.mark.parametrize("is_same_leader", [True, False])
def test_a_longer_heartbeat_period_moves_no_deadline_of_a_leader(watch, is_same_leader):
    node = Node("n", NodeSpec())
    quick = Cluster("c", spec=ClusterSpec(dispatcher_heartbeat=SECOND))
    watch.commit(Created(node), Created(quick))
    watch.elections += 1
    watch.commit(waited=60 * SECOND)
    watch.commit(Updated(replace(quick, spec=ClusterSpec()), quick), waited=SECOND)
    watch.elections += not is_same_leader
    watch.commit(waited=SECOND)
    watch.commit(Updated(replace(node, status=NodeStatus(NodeState.DOWN)), node), waited=4 * SECOND)
    assert watch.heartbeats.holds is is_same_leader


@pytest.mark.parametrize(
    ("state", "after", "holds"),
    [
        (TaskState.SHUTDOWN, 4, True),
        (TaskState.SHUTDOWN, 6, False),
        (TaskState.PENDING, 6, False),
        (TaskState.RUNNING, 60, True),
    ],
)
def test_an_ended_task_marked_for_removal_is_deleted_soon(watch, state, after, holds):
    old = running("t1", TaskState.RUNNING)
    watch.commit(Created(old))
    told = replace(old, status=TaskStatus(state), desired_state=TaskState.REMOVE)
    watch.commit(Updated(told, old))
    watch.wait(after * SECOND)
    assert watch.over.holds is holds


@pytest.mark.parametrize("then", ["nothing", "reaped", "election", "higher limit"])
def test_the_leader_that_creates_a_task_shortens_the_history_of_its_slot(watch, then):
    cluster = Cluster("c", spec=ClusterSpec(task_history_limit=1))
    failed = TaskStatus(TaskState.FAILED)
    ended = [replace(running(id, TaskState.SHUTDOWN), status=failed) for id in ("t1", "t2")]
    watch.commit(*map(Created, ended))
    watch.commit(Created(cluster), Created(Service("s", spec=ServiceSpec("web", task=TASK))))
    watch.wait(SECOND)
    watch.commit(Created(running("t3", TaskState.RUNNING)))
    match then:
        case "reaped":
            watch.commit(Deleted(ended[0]))
        case "election":
            watch.elections += 1
        case "higher limit":
            watch.commit(Updated(replace(cluster, spec=ClusterSpec(task_history_limit=2)), cluster))
    watch.wait(6 * SECOND)
    assert watch.short.holds is (then != "nothing")


def over(watch: Watch) -> None:
    """Commit the end of a task that is marked for removal."""
    old = running("t1", TaskState.RUNNING)
    watch.commit(Created(old))
    told = replace(old, status=TaskStatus(TaskState.SHUTDOWN), desired_state=TaskState.REMOVE)
    watch.commit(Updated(told, old))


def test_a_new_leader_gets_the_full_time(watch):
    over(watch)
    watch.wait(4 * SECOND)
    watch.stalls.on_leader_change()
    watch.history.deadlines.on_leader_change()
    watch.wait(4 * SECOND)
    assert watch.over.holds
    watch.wait(2 * SECOND)
    assert not watch.over.holds


def test_nothing_is_late_while_the_leader_waits_for_a_commit(watch):
    over(watch)
    watch.wait(60 * SECOND, uncommitted=1)
    assert watch.over.holds
    watch.index += 1
    watch.wait(1 * SECOND)
    assert not watch.over.holds


def test_work_done_in_time_is_not_reported(watch):
    over(watch)
    task = watch.history.tasks["t1"]
    watch.commit(Deleted(task))
    watch.wait(60 * SECOND)
    assert watch.over.holds
    assert not watch.over.checked


def test_a_checker_that_fails_leaves_its_invariant_undecided(watch):
    over(watch)
    watch.over._history = None
    watch.wait(6 * SECOND)
    assert watch.over.stopped
    assert not watch.over.violations


def test_a_removed_service_leaves_no_task(watch):
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(service), Created(running("t1", TaskState.RUNNING)))
    watch.commit(Deleted(service))
    watch.wait(6 * SECOND)
    assert not watch.over.holds


@pytest.mark.parametrize(
    ("state", "condition", "holds"),
    [
        (TaskState.COMPLETE, RestartCondition.ANY, False),
        (TaskState.COMPLETE, RestartCondition.ON_FAILURE, True),
        (TaskState.FAILED, RestartCondition.ON_FAILURE, False),
        (TaskState.FAILED, RestartCondition.NONE, True),
    ],
)
def test_a_task_may_lack_a_replacement_only_if_no_restart_was_due(watch, state, condition, holds):
    spec = replace(TASK, restart=RestartPolicy(condition))
    old = replace(running("t1", TaskState.RUNNING), spec=spec, status=TaskStatus(state))
    watch.commit(Created(Service("s", ServiceSpec("web", spec, Replicated(1)))), Created(old))
    watch.commit(Updated(replace(old, desired_state=TaskState.SHUTDOWN), old))
    assert watch.back.holds is holds


@pytest.mark.parametrize(("clock", "holds"), [(0, False), (1200, True)])
def test_restarts_count_from_the_first_recent_one_by_the_leaders_clock(watch, clock, holds):
    policy = RestartPolicy(max_attempts=2, window=3 * SECOND)
    spec = replace(TASK, restart=policy)
    watch.commit(Created(Service("s", ServiceSpec("web", spec, Replicated(1)))))
    ended = ("t1", TaskState.SHUTDOWN, clock), ("t2", TaskState.RUNNING, 0)
    for id, desired, ahead in ended:
        stamp = Meta(created_at=watch.now + ahead * SECOND)
        status = TaskStatus(TaskState.FAILED, watch.now + 9 * SECOND)
        last = replace(running(id, desired), spec=spec, meta=stamp, status=status)
        watch.commit(Created(last))
        watch.now += 5 * SECOND
    watch.now += 4 * SECOND
    watch.commit(Updated(replace(last, desired_state=TaskState.SHUTDOWN), last))
    assert watch.back.holds is holds


def test_a_task_deleted_while_a_check_is_due_gets_time_for_its_replacement(watch):
    first, other = running("t1", TaskState.RUNNING), running("t2", TaskState.READY)
    ended = replace(first, desired_state=TaskState.SHUTDOWN)
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(service), Created(first), Created(other))
    watch.wait(10 * SECOND)
    watch.commit(Updated(ended, first))
    watch.wait(4 * SECOND)
    watch.commit(Deleted(ended), Deleted(other))
    watch.wait(2 * SECOND)
    assert watch.whole.holds
    watch.wait(4 * SECOND)
    assert not watch.whole.holds


@pytest.mark.parametrize(
    ("before", "new", "holds"),
    [
        ((0, 0, 5), (1, 5, 0), True),
        ((0, 2, 3), (2, 2, 0), True),
        ((0, 0, 5), (1, 7, 0), False),
        ((0, 0, 5), (0, 2, 0), False),
        ((0, 2, 0), (2, 2, 0), False),
        ((0, 0, 5), (2, 5, 1), True),
    ],
)
def test_tasks_placed_together_fill_a_node_up_to_the_next(watch, before, new, holds):
    ready, described = NodeStatus(NodeState.READY), NodeDescription("n")
    nodes = [Node(id, NodeSpec(), description=described, status=ready) for id in "abc"]
    watch.commit(*map(Created, nodes))
    for round, counts in enumerate((before, new)):
        watch.spread.violations.clear()
        watch.now += 60 * SECOND
        task = running("t", TaskState.RUNNING)
        watch.commit(
            *(
                assign(replace(task, id=f"{round}-{node}-{number}", node_id=node))
                for node, count in zip("abc", counts, strict=True)
                for number in range(count)
            )
        )
    assert watch.spread.holds is holds


@pytest.mark.parametrize(
    ("has_unusable_group", "before", "new", "holds"),
    [
        (True, (0, 0), (3, 1), True),
        (True, (0, 4), (14, 6), True),
        (False, (0, 0), (3, 1), False),
        (True, (0, 0), (4, 0), False),
        (True, (0, 0), (52, 48), False),
        (True, (2, 1), (1, 0), False),
    ],
)
def test_only_the_share_of_an_unusable_group_may_be_divided_unevenly(
    watch, has_unusable_group, before, new, holds
):
    ready, described = NodeStatus(NodeState.READY), NodeDescription("n")
    for id in "ab":
        spec = NodeSpec(labels=(("zone", id),))
        watch.commit(Created(Node(id, spec, description=described, status=ready)))
    if has_unusable_group:
        watch.commit(Created(Node("down", NodeSpec(), status=NodeStatus(NodeState.DOWN))))
    spec = replace(TASK, placement=Placement(preferences=("node.labels.zone",)))
    task = replace(running("t", TaskState.RUNNING), spec=spec)
    for round, counts in enumerate((before, new)):
        watch.spread.violations.clear()
        watch.now += 60 * SECOND
        watch.commit(
            *(
                assign(replace(task, id=f"{round}-{node}-{number}", node_id=node))
                for node, count in zip("ab", counts, strict=True)
                for number in range(count)
            )
        )
    assert watch.spread.holds is holds


def test_the_first_slot_of_a_job_is_placed_together_with_the_others(watch):
    ready, described = NodeStatus(NodeState.READY), NodeDescription("n")
    nodes = [Node(id, NodeSpec(), description=described, status=ready) for id in "abc"]
    watch.commit(*map(Created, nodes))
    task = running("t", TaskState.RUNNING)
    watch.commit(*(Created(replace(task, id=f"old-{n}", node_id="c")) for n in range(5)))
    watch.spread.violations.clear()
    watch.now += 60 * SECOND
    pending = [replace(task, id=f"new-{slot}", slot=slot, node_id="") for slot in range(6)]
    watch.commit(*map(Created, pending))
    places = zip(pending, "abbbbb", strict=True)
    watch.commit(*(Updated(replace(old, node_id=node), old) for old, node in places))
    assert watch.spread.holds


@pytest.mark.parametrize(("places", "holds"), [("b", False), ("ab", True)])
def test_tasks_go_to_a_node_with_failures_after_the_better_ones(watch, places, holds):
    ready, described = NodeStatus(NodeState.READY), NodeDescription("n")
    nodes = [Node(id, NodeSpec(), description=described, status=ready) for id in "ab"]
    watch.commit(*map(Created, nodes))
    watch.now += 60 * SECOND
    for number in range(5):
        task = replace(running(f"t{number}", TaskState.RUNNING), node_id="b")
        watch.commit(Created(task))
        watch.commit(Updated(replace(task, status=TaskStatus(TaskState.FAILED)), task))
    watch.now += 60 * SECOND
    new = running("new", TaskState.RUNNING)
    watch.commit(*(assign(replace(new, id=f"on-{id}", node_id=id)) for id in places))
    assert watch.spread.holds is holds


@pytest.mark.parametrize("has_gpu", [False, True])
def test_a_finished_task_with_a_gpu_may_hide_those_behind_it(watch, has_gpu):
    kept = UnavailableNodesLoseTheirTasks(watch.history)
    placement = Placement(constraints=("node.role==manager",))
    service = Service("s", ServiceSpec("web", replace(TASK, placement=placement), Replicated(1)))
    node = Node("n", NodeSpec(), status=NodeStatus(NodeState.READY))
    gpu = (GenericResource("gpu", 1),) if has_gpu else ()
    done = replace(running("t0", TaskState.COMPLETE), slot=2, generic=gpu)
    done = replace(done, status=TaskStatus(TaskState.COMPLETE))
    watch.commit(Created(node), Created(service), Created(done))
    watch.commit(Created(running("t1", TaskState.RUNNING)))
    changed = Updated(replace(node, meta=Meta(9)), node)
    watch.commit(changed)
    kept.on_committed([changed], 9)
    watch.wait(6 * SECOND)
    assert kept.holds is has_gpu


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_down_node_loses_a_delayed_task_soon_after_the_delay(watch, is_replaced):
    kept = UnavailableNodesLoseTheirTasks(watch.history)
    node = Node("n", NodeSpec(), status=NodeStatus(NodeState.READY))
    delayed = replace(running("t1", TaskState.READY), status=TaskStatus(TaskState.ASSIGNED))
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(node), Created(service), Created(delayed))
    down = Updated(replace(node, meta=Meta(9), status=NodeStatus(NodeState.DOWN)), node)
    watch.commit(down)
    kept.on_committed([down], 9)
    watch.wait(4 * SECOND)
    started = replace(delayed, desired_state=TaskState.RUNNING)
    watch.commit(Updated(started, delayed))
    watch.wait(2 * SECOND)
    assert kept.holds
    if is_replaced:
        watch.commit(Updated(replace(started, desired_state=TaskState.SHUTDOWN), started))
    watch.wait(6 * SECOND)
    assert kept.holds is is_replaced


def test_constraints_are_not_enforced_on_a_task_that_came_after_its_node_changed(watch):
    kept = UnavailableNodesLoseTheirTasks(watch.history)
    placement = Placement(constraints=("node.role==manager",))
    service = Service("s", ServiceSpec("web", replace(TASK, placement=placement), Replicated(1)))
    node = Node("n", NodeSpec(), status=NodeStatus(NodeState.READY))
    watch.commit(Created(node), Created(service))
    changed = Updated(replace(node, meta=Meta(9)), node)
    watch.commit(changed)
    kept.on_committed([changed], 9)
    watch.commit(Created(running("outdated", TaskState.RUNNING)))
    watch.wait(6 * SECOND)
    assert (kept.checked, kept.holds) == (1, True)


@pytest.mark.parametrize(("version", "holds"), [(2, True), (3, False)])
def test_the_last_task_of_an_update_does_not_count_in_the_next_one(watch, version, holds):
    """The service gets a third version while the update to the second one is in progress."""
    service = Service("s", ServiceSpec("web", TASK, Replicated(2)), spec_version=1)
    node = Node("n", NodeSpec(), status=NodeStatus(NodeState.READY))
    tasks = [replace(running(f"t{n}", TaskState.RUNNING), slot=n, spec_version=1) for n in (1, 2)]
    watch.commit(Created(node), Created(service), *map(Created, tasks))
    watch.now += 10 * SECOND
    updating = UpdateStatus(UpdateState.UPDATING)
    watch.commit(Updated(replace(service, spec_version=3, update_status=updating), service))
    for old, its_version in zip(tasks, (version, 3), strict=True):
        new = replace(
            old, id=old.id + "+", status=TaskStatus(TaskState.NEW), spec_version=its_version
        )
        watch.commit(Updated(replace(old, desired_state=TaskState.SHUTDOWN), old), Created(new))
    assert watch.pace.holds is holds


@pytest.mark.parametrize("mode", [Replicated(1), Global()])
@pytest.mark.parametrize("condition", [RestartCondition.ANY, RestartCondition.NONE])
def test_a_paused_rollback_leaves_tasks_that_were_not_to_be_restarted(watch, mode, condition):
    spec = replace(TASK, restart=RestartPolicy(condition))
    paused = UpdateStatus(UpdateState.ROLLBACK_PAUSED)
    service = Service("s", ServiceSpec("web", TASK, mode), update_status=paused)
    old = replace(running("t1", TaskState.RUNNING), spec=spec, slot=int(mode == Replicated(1)))
    ended = replace(old, status=TaskStatus(TaskState.FAILED), desired_state=TaskState.SHUTDOWN)
    ready = NodeStatus(NodeState.READY)
    watch.commit(Created(Node("n", NodeSpec(), status=ready)), Created(service), Created(old))
    watch.commit(Updated(ended, old))
    watch.wait(10 * SECOND)
    assert watch.whole.holds is (condition == RestartCondition.NONE)


@pytest.mark.parametrize(
    ("state", "holds"), [(TaskState.PENDING, True), (TaskState.ORPHANED, False)]
)
def test_an_update_may_create_a_task_for_a_removed_node(watch, state, holds):
    kept = UnavailableNodesLoseTheirTasks(watch.history)
    node, task = Node("n", NodeSpec()), replace(running("t1", TaskState.RUNNING), slot=0)
    watch.commit(Created(node), Created(Service("s", ServiceSpec("web", TASK, Global()))))
    removed = Deleted(node)
    watch.commit(removed)
    kept.on_committed([removed], 2)
    watch.commit(Created(replace(task, status=TaskStatus(state))))
    watch.wait(6 * SECOND)
    assert kept.holds is holds


@pytest.mark.parametrize("is_forgotten", [False, True])
def test_a_rollback_does_not_bring_back_tasks_that_the_scheduler_has_forgotten(watch, is_forgotten):
    """The task is written while its service has another spec version: its start is due."""
    placed = PendingTasksAreScheduled(watch.history)

    def commit(*changes: Change) -> None:
        watch.commit(*changes)
        placed.on_committed(changes, watch.index)

    old = Service("s", ServiceSpec("web", TASK, Replicated(1)), spec_version=1)
    new = replace(old, spec_version=2)
    status = TaskStatus(TaskState.PENDING)
    waiting = replace(running("t1", TaskState.READY), node_id="", status=status, spec_version=1)
    due = replace(waiting, desired_state=TaskState.RUNNING)
    commit(Created(old), Created(waiting))
    commit(Updated(new, old))
    if is_forgotten:
        commit(Updated(due, waiting))
    commit(Updated(old, new))
    if not is_forgotten:
        commit(Updated(due, waiting))
    ready, described = NodeStatus(NodeState.READY), NodeDescription("n")
    commit(Created(Node("n", NodeSpec(), description=described, status=ready)))
    watch.wait(6 * SECOND)
    assert placed.holds is is_forgotten


def test_slot_0_of_a_job_is_found_with_its_node_and_without(watch):
    waiting = replace(running("t1", TaskState.COMPLETE), slot=0, node_id="", job_iteration=0)
    assigned = replace(waiting, node_id="n")
    watch.commit(Created(waiting))
    watch.commit(Updated(assigned, waiting))
    assert list(watch.history.get_slot_tasks(("s", 0, "n"))) == [assigned]
    watch.commit(Deleted(assigned))
    assert not [
        *watch.history.get_slot_tasks(("s", 0, "")),
        *watch.history.get_slot_tasks(("s", 0, "n")),
    ]


def test_an_update_may_be_paused_in_the_entry_that_has_its_last_task(watch):
    old = Service("s", ServiceSpec("web", TASK, Replicated(1)), spec_version=1)
    busy = UpdateStatus(UpdateState.UPDATING)
    new = replace(old, spec_version=2, update_status=busy)
    before = replace(running("t1", TaskState.RUNNING), spec_version=1)
    node = Node("n", NodeSpec(), status=NodeStatus(NodeState.READY))
    watch.commit(Created(node), Created(old), Created(before))
    watch.now += 60 * SECOND
    watch.commit(Updated(new, old))
    made = replace(before, id="t2", spec_version=2, status=TaskStatus(TaskState.NEW))
    paused = replace(new, update_status=UpdateStatus(UpdateState.PAUSED))
    told = replace(before, desired_state=TaskState.SHUTDOWN)
    watch.commit(Created(made), Updated(told, before), Updated(paused, new))
    assert watch.pace.checked
    assert watch.pace.holds
    watch.commit(Created(replace(made, id="t3", slot=1, spec_version=3)))
    assert not watch.pace.holds


@pytest.mark.parametrize(("after", "holds"), [(7, False), (8, True)])
def test_an_update_delay_may_be_short_by_a_leader_whose_clock_is_fast(watch, after, holds):
    config = UpdateConfig(parallelism=1, delay=10 * SECOND)
    spec = ServiceSpec("web", TASK, Replicated(2), update=config)
    old = Service("s", spec, spec_version=1)
    new = replace(old, spec_version=2, update_status=UpdateStatus(UpdateState.UPDATING))
    first = replace(running("t1", TaskState.RUNNING), spec_version=1)
    second = replace(first, id="t2", slot=first.slot + 1)
    node = Node("n", NodeSpec(), status=NodeStatus(NodeState.READY))
    watch.commit(Created(node), Created(old), Created(first), Created(second))
    watch.now += 60 * SECOND
    watch.commit(Updated(new, old))
    for task in (first, second):
        made = replace(task, id=task.id + "b", spec_version=2, status=TaskStatus(TaskState.NEW))
        told = replace(task, desired_state=TaskState.SHUTDOWN)
        watch.commit(Created(made), Updated(told, task))
        watch.commit(Updated(replace(made, status=TaskStatus(TaskState.RUNNING)), made))
        watch.now += after * SECOND
    assert watch.pace.checked == 2
    assert watch.pace.holds is holds


@pytest.mark.parametrize(
    ("gone", "after", "holds"), [(0, 30, False), (1, 85, True), (1, 120, False)]
)
def test_a_start_waits_up_to_a_minute_for_a_task_that_was_deleted(watch, gone, after, holds):
    old = running("t1", TaskState.RUNNING)
    new = replace(old, id="t2", desired_state=TaskState.READY, status=TaskStatus(TaskState.NEW))
    told = replace(old, desired_state=TaskState.SHUTDOWN)
    stopped = replace(told, status=TaskStatus(TaskState.SHUTDOWN))
    watch.commit(Created(Node("n", NodeSpec())), Created(old))
    watch.commit(Updated(told, old), Created(new))
    watch.commit(Deleted(told) if gone else Updated(stopped, told))
    watch.wait(after * SECOND)
    assert watch.starts.holds is holds


@pytest.mark.parametrize(
    ("version", "down_before", "after", "holds"),
    [(2, True, 60, True), (2, True, 120, False), (2, False, 30, False), (1, True, 30, False)],
)
def test_an_update_waits_a_minute_for_a_task_whose_node_was_down_already(
    watch, version, down_before, after, holds
):
    up, down = (
        Node("n", NodeSpec(), status=NodeStatus(state))
        for state in (NodeState.READY, NodeState.DOWN)
    )
    old = replace(running("t1", TaskState.RUNNING), spec_version=1)
    new = replace(running("t2", TaskState.READY), status=TaskStatus(TaskState.NEW))
    told = replace(old, desired_state=TaskState.SHUTDOWN)
    watch.commit(Created(down if down_before else up), Created(old))
    watch.commit(Updated(told, old), Created(replace(new, spec_version=version)))
    if not down_before:
        watch.commit(Updated(down, up))
    watch.wait(after * SECOND)
    assert watch.starts.holds is holds


@pytest.mark.parametrize(
    ("state", "iteration", "elections", "holds"),
    [
        (TaskState.REJECTED, 1, 2, True),
        (TaskState.REJECTED, 1, 1, False),
        (TaskState.REJECTED, None, 2, False),
        (TaskState.READY, 1, 2, False),
    ],
)
def test_a_new_leader_may_leave_a_failed_task_of_a_job_waiting(
    watch, state, iteration, elections, holds
):
    task = replace(running("t1", TaskState.READY), status=TaskStatus(state))
    watch.commit(waited=SECOND)
    watch.commit(Created(replace(task, job_iteration=iteration)), waited=SECOND)
    watch.elections = elections
    watch.wait(60 * SECOND)
    assert watch.starts.holds is holds


@pytest.mark.parametrize(("version", "holds"), [(2, True), (1, False)])
def test_an_update_does_not_watch_a_node_that_the_old_task_got_after_it_began(
    watch, version, holds
):
    node = Node("n", NodeSpec())
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)), spec_version=version)
    old = replace(running("t1", TaskState.RUNNING), spec_version=1)
    pending = replace(old, node_id="", status=TaskStatus(TaskState.PENDING))
    new = replace(pending, id="t2", desired_state=TaskState.READY, spec_version=2)
    watch.commit(Created(node), Created(service), Created(pending))
    watch.commit(Updated(old, pending))
    watch.commit(Created(new), Updated(replace(old, desired_state=TaskState.SHUTDOWN), old))
    watch.commit(Updated(replace(node, status=NodeStatus(NodeState.DOWN)), node))
    watch.wait(60 * SECOND)
    assert watch.starts.holds is holds


def test_a_kept_task_waits_a_minute_for_one_whose_node_was_down_already(watch):
    down = Node("n", NodeSpec(), status=NodeStatus(NodeState.DOWN))
    other = running("t1", TaskState.RUNNING)
    watch.commit(Created(down), Created(other), Created(running("t2", TaskState.READY)))
    watch.commit(Updated(replace(other, desired_state=TaskState.SHUTDOWN), other))
    watch.wait(60 * SECOND)
    assert watch.starts.holds


@pytest.mark.parametrize("desired", [TaskState.RUNNING, TaskState.READY])
def test_a_waiting_task_kept_by_an_update_waits_for_the_tasks_that_the_update_stops(watch, desired):
    """A rollback keeps the first of two tasks without a node. The other one never ends."""
    status = TaskStatus(TaskState.PENDING)
    kept = replace(running("t1", TaskState.READY), node_id="", status=status)
    other = replace(kept, id="t2", desired_state=desired)
    watch.commit(Created(kept))
    watch.commit(Created(other))
    watch.wait(5 * SECOND)
    watch.commit(Updated(replace(other, desired_state=TaskState.SHUTDOWN), other))
    watch.wait(60 * SECOND)
    assert watch.starts.holds
    watch.wait(60 * SECOND)
    assert not watch.starts.holds


@pytest.mark.parametrize("stopped", ["t0", "t1", ""])
def test_a_waiting_task_kept_by_an_update_starts_after_one_of_two_tasks(watch, stopped):
    """It waits for its predecessor, or for the last task that the update stops."""
    first, old = running("t0", TaskState.RUNNING), running("t1", TaskState.RUNNING)
    new = replace(old, id="t2", desired_state=TaskState.READY, status=TaskStatus(TaskState.READY))
    watch.commit(Created(Node("n", NodeSpec())), Created(first), Created(old))
    told = {one.id: replace(one, desired_state=TaskState.SHUTDOWN) for one in (first, old)}
    watch.commit(Updated(told["t1"], old), Created(new), waited=SECOND)
    watch.commit(Updated(told["t0"], first))
    if stopped:
        ended = replace(told[stopped], status=TaskStatus(TaskState.SHUTDOWN))
        watch.commit(Updated(ended, told[stopped]))
    watch.commit(Updated(replace(new, desired_state=TaskState.RUNNING), new), waited=SECOND)
    assert watch.in_time.checked == 1
    assert watch.in_time.holds is bool(stopped)


def test_a_replacement_may_start_after_another_waiting_one_has_ended(watch):
    """Both tasks of a slot were restarted, and an update keeps one of the two replacements."""
    watch.commit(Created(Node("n", NodeSpec())))
    waiting = []
    for id in ("t0", "t1"):
        old = running(id, TaskState.RUNNING)
        ready = TaskStatus(TaskState.READY)
        new = replace(old, id=id + "+", desired_state=TaskState.READY, status=ready)
        watch.commit(Created(old))
        watch.commit(Updated(replace(old, desired_state=TaskState.SHUTDOWN), old), Created(new))
        waiting.append(new)
    dropped, kept = waiting
    told = replace(dropped, desired_state=TaskState.SHUTDOWN)
    watch.commit(Updated(told, dropped))
    watch.commit(Updated(replace(told, status=TaskStatus(TaskState.SHUTDOWN)), told))
    watch.commit(Updated(replace(kept, desired_state=TaskState.RUNNING), kept))
    assert (watch.in_time.checked, watch.in_time.holds) == (1, True)


def test_checking_a_replacement_costs_the_same_however_many_others_wait(watch):
    def calls_to_replace(slot: int) -> int:
        old = replace(running(f"old{slot}", TaskState.RUNNING), slot=slot)
        new = replace(old, id=f"new{slot}", desired_state=TaskState.READY)
        watch.commit(Created(old))
        with cProfile.Profile() as profile:
            watch.commit(Updated(replace(old, desired_state=TaskState.SHUTDOWN), old), Created(new))
        return sum(entry.callcount for entry in profile.getstats())

    watch.commit(Created(Node("n", NodeSpec())))
    calls = [calls_to_replace(slot) for slot in range(1, 50)]
    assert calls[-1] <= calls[1]


def test_a_global_service_gets_a_deleted_task_back_when_its_node_changes(watch):
    node, task = Node("n", NodeSpec()), replace(running("t1", TaskState.RUNNING), slot=0)
    watch.commit(Created(node), Created(Service("s", ServiceSpec("web", TASK, Global()))))
    watch.commit(Created(task))
    watch.commit(Deleted(task))
    watch.wait(30 * SECOND)
    assert watch.whole.holds
    watch.commit(Updated(node, node))
    watch.wait(6 * SECOND)
    assert not watch.whole.holds


@pytest.mark.parametrize(("beside", "holds"), [(2, True), (3, False)])
def test_a_task_may_wait_beside_one_of_its_slot_when_a_running_one_is_removed(watch, beside, holds):
    one = running("t1", TaskState.RUNNING)
    waits = replace(one, id="t3", slot=beside, node_id="", status=TaskStatus(TaskState.PENDING))
    service = Service("s", ServiceSpec("web", TASK, Replicated(1)))
    watch.commit(Created(service), Created(one), Created(replace(one, id="t2", slot=2)))
    watch.commit(Created(waits))
    watch.commit(Updated(replace(one, desired_state=TaskState.REMOVE), one))
    assert watch.spared.checked
    assert watch.spared.holds is holds


@pytest.mark.parametrize(("after", "holds"), [(35 * SECOND, True), (65 * SECOND, False)])
def test_on_a_slow_link_a_node_hears_late_that_tasks_are_deleted(watch, after, holds):
    forget = NodesForgetDeletedTasks(watch.history)
    agent = SimpleNamespace(node_id="n", tasks=[running("t1", TaskState.RUNNING)])
    forget.on_assignments("w1", agent)
    watch.now += after
    forget.on_assignments("w1", agent)
    assert forget.holds is holds
