"""One task manager against a scripted engine: a task's lifecycle, and every way it can end."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.agent.task import TaskManager
from simswarm.swarm.base.engine import (
    ContainerInfo,
    CreateContainer,
    Done,
    EngineCommand,
    Failed,
    HealthCheck,
    PullImage,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import ContainerStatus, NodeDescription, TaskStatus, is_terminal
from simswarm.swarm.model.objects import TaskState as S
from simswarm.swarm.model.specs import ContainerSpec
from tests.swarm.agent.harness import build_task

APPNET = Attachment("net1", "appnet", "overlay", ("10.0.1.3/24",))


class Shop:
    """The worker as a task manager sees it, and the engine behind it."""

    node = NodeDescription("w1")

    def __init__(self, task=None, found: ContainerInfo | None = None) -> None:
        self.reported: list[TaskStatus] = []
        self.running: dict[int, EngineCommand] = {}
        self.asked: list[EngineCommand] = []
        self.cancelled: list[EngineCommand] = []
        self.pause: int | None = None
        self.gone = False
        self.unbound = False
        self.time = 100
        self.manager = TaskManager(self, task or build_task())
        self.manager.adopt(found)
        self.manager.advance()

    # what the manager asks for
    def report(self, task) -> None:
        self.reported.append(task.status)

    def timestamp(self) -> int:
        return self.time

    def now(self) -> int:
        return self.time

    def run(self, manager, command) -> int:
        assert not self.running, "two commands at once"
        self.asked.append(command)
        self.running[len(self.asked)] = command
        return len(self.asked)

    def cancel(self, command: int) -> None:
        self.cancelled.append(self.running.pop(command))

    def files(self, task) -> tuple:
        return ()

    def has_volumes(self, task) -> bool:
        return True

    def on_running_without_service_binding(self, task) -> None:
        self.unbound = True

    def create_networks(self, task) -> str:
        return ""

    def has_networks(self, task) -> bool:
        return True

    def set_timer(self, manager, delay) -> None:
        assert self.pause is None
        self.pause = delay

    def cancel_timer(self, manager) -> None:
        assert self.pause is not None
        self.pause = None

    def on_removed(self, manager) -> None:
        assert not self.gone
        self.gone = True

    # what a test does
    @property
    def asks(self) -> EngineCommand | None:
        return next(iter(self.running.values()), None)

    @property
    def status(self) -> TaskStatus:
        return self.manager.task.status

    def answer(self, outcome=None) -> None:
        self.running.popitem()
        self.manager.on_outcome(outcome or Done(container="c1", pid=7))
        self.manager.check_invariants()

    def wait(self) -> int:
        """Let the pause end; how long it was."""
        assert self.pause is not None
        pause, self.pause = self.pause, None
        self.manager.on_timer()
        self.manager.check_invariants()
        return pause

    def want(self, desired: S) -> None:
        self.manager.update(replace(self.manager.task, desired_state=desired))
        self.manager.check_invariants()

    def renew(self) -> None:
        """Update the task as a new leader does."""
        task = self.manager.task
        self.manager.update(replace(task, network_revision=task.network_revision + 1))
        self.manager.check_invariants()

    def until(self, kind: type[EngineCommand]) -> Shop:
        while not isinstance(self.asks, kind):
            self.answer()
        return self

    def settle(self) -> None:
        """Let everything that is under way come to its end."""
        for _ in range(10):
            if self.running:
                self.answer()
            elif self.pause is not None:
                self.wait()

    def up(self) -> Shop:
        """Run."""
        while self.running:
            self.answer()
        assert self.status.state == S.RUNNING
        return self


def states(shop: Shop) -> list[S]:
    return [status.state for status in shop.reported]


# ── the way up ───────────────────────────────────────────────────────────────────────────────


def test_agt07_agt08_task_goes_all_the_way_to_running():
    shop = Shop().up()
    assert [type(command) for command in shop.asked] == [PullImage, CreateContainer, StartContainer]
    assert [(s.state, s.message) for s in shop.reported] == [
        (S.ACCEPTED, "accepted"),
        (S.PREPARING, "preparing"),
        (S.READY, "prepared"),
        (S.STARTING, "starting"),
        (S.RUNNING, "started"),
    ]
    assert shop.status == TaskStatus(S.RUNNING, 100, "started", "", ContainerStatus("c1", 7))


def test_container_is_named_after_service_slot_and_task():
    (_, create) = Shop().until(CreateContainer).asked
    assert create.config.name == "web.1.t1"
    (_, create) = Shop(build_task(slot=0)).until(CreateContainer).asked
    assert create.config.name == "web.n1.t1"
    assert create.config.slot is None
    assert ("com.docker.swarm.task.id", "t1") in create.config.labels


def test_task_with_desired_state_ready_waits_and_then_continues():
    shop = Shop(build_task(desired=S.READY))
    shop.answer()
    shop.answer()
    assert shop.status.state == S.READY
    assert shop.asks is None
    shop.want(S.RUNNING)
    assert shop.status.state == S.STARTING
    assert shop.asks == StartContainer("c1", "t1")


def test_desired_state_that_rises_during_the_pull_does_not_pull_again():
    shop = Shop(build_task(desired=S.READY))
    shop.want(S.RUNNING)
    assert shop.cancelled == []
    shop.answer()
    assert not shop.running
    assert shop.wait() == 1 * SECOND
    shop.up()
    assert sum(isinstance(command, PullImage) for command in shop.asked) == 1


def test_lowered_desired_state_is_ignored():
    shop = Shop().up()
    shop.want(S.READY)
    assert shop.manager.task.desired_state == S.RUNNING
    assert shop.asks is None


# ── ends ─────────────────────────────────────────────────────────────────────────────────────


def test_agt07_agt09_exit_0_completes_the_task():
    shop = Shop().up()
    shop.manager.on_died(0, "")
    assert (shop.status.state, shop.status.message) == (S.COMPLETE, "finished")
    assert shop.status.container.exit_code == 0


def test_agt09_other_exit_fails_the_task_and_leaves_the_message():
    shop = Shop().up()
    shop.manager.on_died(1, "")
    assert shop.status == TaskStatus(
        S.FAILED, 100, "started", "task: non-zero exit (1)", ContainerStatus("c1", 7, 1)
    )


def test_cause_of_an_exit_is_reported():
    shop = Shop().up()
    shop.manager.on_died(137, "OOM")
    assert shop.status.error == "task: non-zero exit (137): OOM"


@pytest.mark.parametrize(
    ("engine", "error"), [("28", "No such image: web:1"), ("29", "manifest unknown")]
)
def test_agt08_missing_image_rejects_the_task_with_docker_text(engine, error):
    shop = Shop()
    shop.node = NodeDescription("w1", engine_version=engine)
    shop.answer(Failed("manifest unknown", missing=True))
    shop.answer(Failed("whatever", missing=True))
    assert (shop.status.state, shop.status.message) == (S.REJECTED, "preparing")
    assert shop.status.error == error
    assert shop.asks is None


def test_failed_pull_is_ignored_if_the_image_is_there():
    shop = Shop()
    shop.answer(Failed("registry unreachable", temporary=True))
    assert isinstance(shop.asks, CreateContainer)
    shop.up()


def test_command_that_cannot_start_fails_with_127():
    shop = Shop().until(StartContainer)
    shop.answer(Failed("no such file or directory", exit_code=127))
    assert (shop.status.state, shop.status.message) == (S.FAILED, "starting")
    assert shop.status.error == "starting container failed: no such file or directory"
    assert shop.status.container.exit_code == 127


def test_container_that_ends_while_starting_fails_with_its_code():
    shop = Shop().until(StartContainer)
    shop.answer(Failed("task: non-zero exit (3)", exit_code=3))
    assert (shop.status.state, shop.status.error) == (S.FAILED, "task: non-zero exit (3)")
    shop.manager.on_died(3, "")
    assert shop.status.state == S.FAILED


def test_container_that_exits_with_0_while_starting_completes():
    shop = Shop().until(StartContainer)
    shop.answer(Failed("task: non-zero exit (0)", exit_code=0))
    assert shop.status.state == S.RUNNING
    shop.wait()
    assert states(shop)[-2:] == [S.RUNNING, S.COMPLETE]


def test_container_that_died_before_its_start_was_reported_ends_afterwards():
    shop = Shop().until(StartContainer)
    shop.manager.on_died(2, "")
    assert shop.status.state == S.STARTING
    shop.answer()
    assert states(shop)[-2:] == [S.RUNNING, S.FAILED]


@pytest.mark.parametrize("told_by_start", [True, False])
def test_container_unhealthy_while_starting_is_stopped_and_fails(told_by_start):
    shop = Shop().until(StartContainer)
    if told_by_start:
        shop.answer(Failed("unhealthy container"))
    else:
        shop.manager.on_unhealthy()
        assert [type(c) for c in shop.cancelled] == [StartContainer]
    assert isinstance(shop.asks, StopContainer)
    shop.manager.on_died(137, "")
    shop.answer()
    assert shop.status.state == S.FAILED
    assert shop.status.error == "task: non-zero exit (137): dockerexec: unhealthy container"


@pytest.mark.parametrize(
    ("died", "ends"),
    [
        ((0, ""), (S.COMPLETE, "")),
        ((1, ""), (S.FAILED, "task: non-zero exit (1): dockerexec: unhealthy container")),
        (None, (S.FAILED, "dockerexec: unhealthy container")),
    ],
)
def test_running_container_that_turns_unhealthy_is_stopped(died, ends):
    shop = Shop().up()
    shop.manager.on_unhealthy()
    assert isinstance(shop.asks, StopContainer)
    if died is not None:
        shop.manager.on_died(*died)
    shop.answer()
    assert (shop.status.state, shop.status.error) == ends


# ── shutdown ─────────────────────────────────────────────────────────────────────────────────


def test_agt10_shutdown_stops_with_the_grace_period_and_records_the_exit_code():
    shop = Shop(build_task(container=ContainerSpec("web:1", stop_grace=3 * SECOND))).up()
    shop.want(S.SHUTDOWN)
    assert not shop.running
    assert shop.wait() == 1 * SECOND
    assert shop.asks == StopContainer("c1", "t1", 3 * SECOND)
    shop.manager.on_died(137, "")
    assert shop.status.state == S.RUNNING
    shop.answer()
    assert (shop.status.state, shop.status.message) == (S.SHUTDOWN, "shutdown")
    assert shop.status.container.exit_code == 137


def test_default_grace_period_is_ten_seconds():
    shop = Shop().up()
    shop.want(S.SHUTDOWN)
    shop.wait()
    assert shop.asks.grace == 10 * SECOND


def test_exit_code_reported_after_the_stop_is_added():
    shop = Shop().up()
    shop.want(S.SHUTDOWN)
    shop.wait()
    shop.answer()
    assert shop.status.container.exit_code is None
    shop.manager.on_died(0, "")
    assert shop.status.state == S.SHUTDOWN
    assert shop.status.container.exit_code == 0


def test_shutdown_of_a_task_without_container_needs_no_engine():
    shop = Shop(build_task(desired=S.SHUTDOWN))
    assert states(shop) == [S.SHUTDOWN]
    assert shop.asked == []


@pytest.mark.parametrize("kind", [PullImage, StartContainer])
def test_shutdown_cancels_a_pull_and_a_wait_for_health(kind):
    shop = Shop().until(kind)
    shop.manager.on_health_check_pending(7)
    shop.want(S.SHUTDOWN)
    assert shop.wait() == 1 * SECOND
    assert [type(command) for command in shop.cancelled] == [kind]
    while shop.running:
        shop.answer()
    assert shop.status.state == S.SHUTDOWN


def test_shutdown_waits_for_a_creation():
    shop = Shop().until(CreateContainer)
    shop.want(S.SHUTDOWN)
    assert isinstance(shop.asks, CreateContainer)
    shop.answer()
    assert shop.status.state == S.SHUTDOWN
    shop.manager.remove()
    assert shop.asks == RemoveContainer("c1", "t1")


def test_container_that_is_gone_counts_as_stopped():
    shop = Shop().up()
    shop.want(S.SHUTDOWN)
    shop.wait()
    shop.answer(Failed("No such container: c1", missing=True))
    assert shop.status.state == S.SHUTDOWN


def test_agt10_ended_task_is_not_touched_by_shutdown():
    shop = Shop().up()
    shop.manager.on_died(1, "")
    asked = len(shop.asked)
    shop.want(S.SHUTDOWN)
    shop.want(S.REMOVE)
    assert shop.status.state == S.FAILED
    assert len(shop.asked) == asked


# ── shutdown of a task with names in networks ────────────────────────────────────────────────


def test_container_keeps_running_for_two_seconds_after_its_task_is_removed_from_dns():
    shop = Shop(build_task(networks=(APPNET,))).up()
    shop.want(S.SHUTDOWN)
    assert shop.wait() == 1 * SECOND
    shop.want(S.REMOVE)
    assert shop.wait() == 2 * SECOND
    assert isinstance(shop.asks, StopContainer)
    shop.answer()
    assert (shop.status.state, shop.pause) == (S.SHUTDOWN, None)


@pytest.mark.parametrize(
    ("name", "driver", "waits"),
    [
        ("ingress", "overlay", True),
        ("host", "host", True),
        ("mine", "bridge", True),
        ("bridge", "bridge", False),
    ],
)
def test_every_network_has_dns_names_except_the_default_bridge(name, driver, waits):
    shop = Shop(build_task(networks=(Attachment("net1", name, driver),))).up()
    shop.manager.remove()
    assert (shop.pause == 2 * SECOND) is waits
    assert isinstance(shop.asks, StopContainer) is not waits


def test_unhealthy_container_is_removed_from_dns_before_it_is_stopped():
    shop = Shop(build_task(networks=(APPNET,))).up()
    shop.manager.on_unhealthy()
    assert shop.wait() == 2 * SECOND
    assert isinstance(shop.asks, StopContainer)


def test_container_that_has_ended_is_removed_two_seconds_late_too():
    shop = Shop(build_task(networks=(APPNET,))).up()
    shop.manager.on_died(1, "")
    assert (shop.status.state, shop.pause) == (S.FAILED, None)
    shop.manager.remove()
    assert shop.wait() == 2 * SECOND
    assert isinstance(shop.asks, RemoveContainer)


def test_node_that_leaves_removes_its_tasks_at_once():
    shop = Shop(build_task(networks=(APPNET,))).up()
    shop.manager.remove(at_once=True)
    assert isinstance(shop.asks, StopContainer)


# ── steps that an update interrupts ──────────────────────────────────────────────────────────


@pytest.mark.parametrize("is_updated_first", [False, True])
def test_repeated_start_neither_waits_for_health_nor_publishes_the_task(is_updated_first):
    shop = Shop(build_task(networks=(APPNET,))).until(StartContainer)
    steps = [lambda: shop.manager.on_health_check_pending(7), shop.renew]
    for step in reversed(steps) if is_updated_first else steps:
        step()
    assert (shop.status.state, shop.wait()) == (S.STARTING, 1 * SECOND)
    assert shop.status == TaskStatus(S.RUNNING, 100, "started", "", ContainerStatus("c1", 7))
    assert (shop.asks, shop.unbound) == (None, True)
    assert (shop.manager.is_running, shop.manager.is_starting) == (False, True)
    shop.manager.on_unhealthy()
    assert shop.wait() == 2 * SECOND
    assert isinstance(shop.asks, StopContainer)


def test_start_without_a_health_check_is_not_interrupted():
    shop = Shop(build_task(networks=(APPNET,))).until(StartContainer)
    shop.renew()
    assert (shop.cancelled, shop.pause) == ([], None)
    assert shop.up().manager.is_running
    assert not shop.unbound


def test_shutdown_follows_a_start_without_a_health_check_at_once():
    shop = Shop().until(StartContainer)
    shop.want(S.SHUTDOWN)
    shop.answer()
    assert isinstance(shop.asks, StopContainer)


def test_container_that_exits_before_the_repeated_start_has_been_running():
    shop = Shop().until(StartContainer)
    shop.manager.on_health_check_pending(7)
    shop.renew()
    shop.manager.on_died(3, "")
    shop.wait()
    assert (states(shop)[-2:], shop.unbound) == ([S.RUNNING, S.FAILED], False)


def test_start_is_repeated_after_a_boot_if_the_container_has_exited():
    shop = Shop(
        build_task(state=S.STARTING), ContainerInfo("c1", "t1", running=False, exit_code=255)
    )
    assert (states(shop), shop.status.message) == ([S.RUNNING, S.FAILED], "started")


def test_failed_health_check_goes_unnoticed_between_two_waits():
    shop = Shop().up()
    shop.renew()
    shop.manager.on_unhealthy()
    shop.wait()
    assert (shop.asks, shop.manager.is_running) == (None, True)


# ── trouble for the moment ───────────────────────────────────────────────────────────────────


def test_temporary_failure_is_tried_again():
    shop = Shop().until(StartContainer)
    shop.answer(Failed("engine busy", temporary=True))
    assert shop.status.state == S.STARTING
    assert shop.wait() == 1 * SECOND
    shop.up()


def test_update_ends_the_wait_for_another_try():
    shop = Shop().until(CreateContainer)
    shop.answer(Failed("engine busy", temporary=True))
    shop.want(S.SHUTDOWN)
    assert shop.pause is None
    assert shop.status.state == S.SHUTDOWN


# ── removal ──────────────────────────────────────────────────────────────────────────────────


def test_removed_task_is_stopped_and_its_container_removed():
    shop = Shop().up()
    shop.manager.remove()
    assert isinstance(shop.asks, StopContainer)
    shop.answer()
    assert isinstance(shop.asks, RemoveContainer)
    assert not shop.gone
    shop.answer()
    assert shop.gone
    assert states(shop)[-1] == S.RUNNING


def test_removal_ends_the_pause_before_a_shutdown():
    shop = Shop().up()
    shop.want(S.SHUTDOWN)
    shop.manager.remove()
    assert shop.pause is None
    assert isinstance(shop.asks, StopContainer)


def test_removed_task_that_had_ended_is_only_removed():
    shop = Shop().up()
    shop.manager.on_died(1, "")
    shop.manager.remove()
    assert isinstance(shop.asks, RemoveContainer)


def test_removed_task_without_container_is_gone_at_once():
    shop = Shop()
    shop.manager.remove()
    assert [type(command) for command in shop.cancelled] == [PullImage]
    assert shop.gone


# ── after a boot ─────────────────────────────────────────────────────────────────────────────

LOST = (S.FAILED, "task: non-zero exit (255)", 255)


@pytest.mark.parametrize(
    "found",
    [
        ContainerInfo("c1", "t1", running=False, exit_code=255),
        ContainerInfo("c1", "t1", running=False),
    ],
)
def test_running_task_whose_container_is_lost_has_failed_with_255(found):
    status = TaskStatus(S.RUNNING, 5, "started", "", ContainerStatus("c1", 7))
    shop = Shop(build_task(status=status), found)
    container = shop.status.container
    assert (shop.status.state, shop.status.error, container.exit_code) == LOST
    assert shop.status.message == "started"
    assert shop.asked == []


@pytest.mark.parametrize("state", [S.STARTING, S.RUNNING])
def test_task_whose_container_was_removed_fails_with_a_missing_container_error(state):
    shop = Shop(build_task(state=state), None)
    error = f"No such container: {shop.manager.task.name}"
    assert (shop.status.state, shop.status.error) == (S.FAILED, error)
    assert shop.asked == []


def test_running_container_is_adopted():
    status = TaskStatus(S.RUNNING, 5, "started", "", ContainerStatus("c1", 7))
    shop = Shop(build_task(status=status), ContainerInfo("c1", "t1", running=True))
    assert shop.reported == []
    shop.want(S.SHUTDOWN)
    shop.wait()
    assert shop.asks == StopContainer("c1", "t1", 10 * SECOND)


def test_container_that_ended_meanwhile_ends_the_task_with_its_code():
    status = TaskStatus(S.RUNNING, 5, "started", "", ContainerStatus("c1", 7))
    shop = Shop(build_task(status=status), ContainerInfo("c1", "t1", running=False, exit_code=0))
    assert shop.status.state == S.COMPLETE


def test_agt09_starting_task_whose_container_runs_is_running():
    shop = Shop(build_task(state=S.STARTING), ContainerInfo("c1", "t1", running=True))
    assert states(shop) == [S.RUNNING]


def test_starting_task_waits_until_its_running_container_is_healthy():
    spec = ContainerSpec("web:1", health=HealthCheck(("CMD", "true")))
    info = ContainerInfo("c1", "t1", running=True, healthy=False)
    shop = Shop(build_task(state=S.STARTING, container=spec), info)
    assert shop.asks == StartContainer("c1", "t1")
    shop.up()


def test_starting_task_whose_container_never_ran_is_started():
    shop = Shop(build_task(state=S.STARTING), ContainerInfo("c1", "t1", running=False))
    assert shop.asks == StartContainer("c1", "t1")


def test_agt08_preparing_task_whose_container_is_there_is_ready():
    shop = Shop(
        build_task(state=S.PREPARING, desired=S.READY), ContainerInfo("c1", "t1", running=False)
    )
    assert states(shop) == [S.READY]
    assert shop.asked == []


def test_ready_task_whose_container_is_lost_gets_a_new_one():
    shop = Shop(build_task(state=S.READY, desired=S.READY))
    assert shop.asked == []
    shop.want(S.RUNNING)
    assert isinstance(shop.asks, CreateContainer)
    shop.up()


# ── whatever happens ─────────────────────────────────────────────────────────────────────────

OUTCOMES = st.sampled_from(
    [
        Done(container="c1", pid=7),
        Failed("no"),
        Failed("no", missing=True),
        Failed("no", temporary=True),
        Failed("no", exit_code=127),
        Failed("task: non-zero exit (0)", exit_code=0),
        Failed("task: non-zero exit (1)", exit_code=1),
        Failed("unhealthy container"),
    ]
)
EVENTS = st.one_of(
    st.tuples(st.just("answer"), OUTCOMES),
    st.tuples(st.just("want"), st.sampled_from([S.READY, S.RUNNING, S.SHUTDOWN, S.REMOVE])),
    st.tuples(st.just("died"), st.sampled_from([0, 1, 137])),
    st.tuples(st.just("unhealthy"), st.none()),
    st.tuples(st.just("wait"), st.none()),
    st.tuples(st.just("renew"), st.none()),
    st.tuples(st.just("awaits"), st.just(7)),
    st.tuples(st.just("remove"), st.none()),
)
FOUND = st.one_of(
    st.none(),
    st.builds(
        ContainerInfo,
        st.just("c1"),
        st.just("t1"),
        st.booleans(),
        st.sampled_from([None, 0, 1, 255]),
        st.sampled_from([None, False, True]),
    ),
)


@given(
    state=st.sampled_from([S.ASSIGNED, S.ACCEPTED, S.PREPARING, S.READY, S.STARTING, S.RUNNING]),
    desired=st.sampled_from([S.READY, S.RUNNING, S.SHUTDOWN]),
    found=FOUND,
    networks=st.sampled_from([(), (APPNET,)]),
    events=st.lists(EVENTS, max_size=30),
)
def test_state_never_falls_and_one_command_runs_at_a_time(state, desired, found, networks, events):
    """Any sequence of outcomes, occurrences and wishes; `Shop.run` refuses a second command."""
    shop = Shop(build_task(state=state, desired=desired, networks=networks), found)
    for event, value in events:
        asked = len(shop.asked)
        ended = is_terminal(shop.status.state)
        match event:
            case "answer" if shop.running:
                shop.answer(value)
            case "want":
                shop.want(value)
            case "died":
                shop.manager.on_died(value, "")
            case "unhealthy":
                shop.manager.on_unhealthy()
            case "renew":
                shop.renew()
            case "awaits":
                shop.manager.on_health_check_pending(value)
            case "wait" if shop.pause is not None:
                shop.wait()
            case "remove":
                shop.manager.remove()
        shop.manager.check_invariants()
        if ended and not any(name == "remove" for name, _ in events):
            assert len(shop.asked) == asked, "asked of the engine for an ended task"
    path = [state, *states(shop)]
    assert path == sorted(path)
    terminal = [s for s in states(shop) if is_terminal(s)]
    assert len(terminal) <= 1 or terminal[1:] == [S.SHUTDOWN]


@given(
    state=st.sampled_from([S.ASSIGNED, S.READY, S.RUNNING]),
    found=FOUND,
    networks=st.sampled_from([(), (APPNET,)]),
)
def test_every_task_ends_once_it_should(state, found, networks):
    """Liveness: with an engine that does what it is told, SHUTDOWN leads to an end."""
    shop = Shop(build_task(state=state, networks=networks), found)
    shop.want(S.SHUTDOWN)
    shop.settle()
    assert is_terminal(shop.status.state)
    shop.manager.remove()
    shop.settle()
    assert shop.gone
