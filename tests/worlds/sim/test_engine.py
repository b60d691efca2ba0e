"""The simulated container engine: images, command queues, health checks, and exits."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.engine import (
    ContainerConfig,
    ContainerDied,
    ContainerHealthPending,
    ContainerLogBatch,
    ContainerUnhealthy,
    CreateContainer,
    Done,
    Failed,
    HealthCheck,
    ListContainers,
    PullImage,
    ReadLog,
    RemoveContainer,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.versions import get_version_rules
from simswarm.worlds.sim.distributions import Fixed, Uniform
from simswarm.worlds.sim.machine.engine import LOOKUP_TIME, REMOVE_TIME, SIMULATED_PID
from simswarm.worlds.sim.machine.health import predict_first_health_result
from simswarm.worlds.sim.machine.images import (
    CREATE_TIME,
    CannotCreate,
    CannotStart,
    Exit,
    ImageBehaviour,
    Images,
    Missing,
    NeverHealthy,
)
from tests.worlds.sim.engine_harness import DAY, GRACE, Bench


def test_an_unknown_image_takes_two_seconds_to_pull_and_half_a_second_to_start():
    bench = Bench()
    pull = bench.run(PullImage("nginx", "t1"))
    create = bench.run(CreateContainer(ContainerConfig("a", "nginx", "t1", "web", 1)))
    bench.wait()
    container = bench.results[create].container
    start = bench.run(StartContainer(container, "t1"))
    began = bench.env.now
    bench.wait()
    assert bench.when[pull] == 2 * SECOND
    assert bench.when[create] == 2 * SECOND + CREATE_TIME
    assert bench.when[start] == began + 500 * MILLISECOND
    assert bench.acts == [("create", "t1", None), ("start", "t1", None)]


def test_a_second_pull_is_quick_and_one_in_progress_is_shared():
    bench = Bench()
    first, second = bench.run(PullImage("web", "t1")), 0
    bench.wait(SECOND)
    second = bench.run(PullImage("web", "t2"))
    bench.wait(2 * SECOND)
    third = bench.run(PullImage("web", "t3"))
    bench.wait(SECOND)
    assert bench.when[first] == bench.when[second] == 2 * SECOND
    assert bench.when[third] == 3 * SECOND + LOOKUP_TIME


def test_a_missing_image_cannot_be_pulled_nor_created():
    bench = Bench(web=ImageBehaviour(pull=Missing()))
    assert bench.done(PullImage("web", "t1")) == Failed("No such image: web", missing=True)
    config = ContainerConfig("a", "web", "t1", "web", 1)
    assert bench.done(CreateContainer(config)) == Failed("No such image: web", missing=True)


def test_an_image_is_known_by_its_name_without_default_tag_and_digest():
    images = Images()
    behaviour = ImageBehaviour(start=Fixed(1))
    images.set("web", behaviour)
    images.set("host:5000/api:latest", behaviour)
    for name in ("web", "web:latest", "web@sha256:00", "host:5000/api"):
        assert images.of(name) == behaviour
    assert images.of("web:2") == ImageBehaviour()


def test_creating_the_same_task_again_gives_its_container():
    bench = Bench()
    container = bench.created()
    config = ContainerConfig("web.1.t1", "web", "t1", "web", 1)
    assert bench.done(CreateContainer(config)) == Done(container=container)
    assert bench.acts == []


def test_commands_of_a_task_run_in_order_and_tasks_do_not_wait_for_each_other():
    bench = Bench()
    one = bench.started("t1")
    other = bench.started("t2")
    ids = [bench.run(StopContainer(one, "t1", GRACE)), bench.run(RemoveContainer(one, "t1"))]
    ids.append(bench.run(StopContainer(other, "t2", GRACE)))
    began = bench.env.now
    bench.wait()
    stopped = began + 100 * MILLISECOND
    assert [bench.when[id] for id in ids] == [stopped, stopped + REMOVE_TIME, stopped]


def test_a_stop_ends_when_the_container_exits_by_itself():
    bench = Bench(slow=ImageBehaviour(stop=Fixed(60 * SECOND)))
    stop = bench.run(StopContainer(bench.started("t1", "slow"), "t1", GRACE))
    bench.wait(SECOND)
    bench.engine.exit("t1", 3)
    exited = bench.env.now
    bench.wait()
    assert bench.when[stop] == exited
    assert bench.acts == [("die", "t1", 3), ("stop", "t1", None)]


def test_a_stop_within_the_grace_period_ends_with_0_else_with_sigkill_and_137():
    bench = Bench(slow=ImageBehaviour(stop=Fixed(60 * SECOND)))
    quick, slow = bench.started("t1"), bench.started("t2", "slow")
    began = bench.env.now
    bench.run(StopContainer(quick, "t1", GRACE))
    bench.run(StopContainer(slow, "t2", GRACE))
    bench.wait()
    assert bench.acts == [
        ("die", "t1", 0),
        ("stop", "t1", None),
        ("kill", "t2", None),
        ("die", "t2", 137),
        ("stop", "t2", None),
    ]
    assert bench.events == [
        (began + 100 * MILLISECOND, ContainerDied(quick, "t1", 0)),
        (began + GRACE, ContainerDied(slow, "t2", 137)),
    ]
    assert bench.done(StopContainer(quick, "t1", GRACE)) == Done(container=quick)
    assert len(bench.events) == 2


def test_a_container_that_exits_reports_its_code_once():
    bench = Bench(batch=ImageBehaviour(exit=Exit(Fixed(3 * SECOND), 4)))
    container = bench.started("t1", "batch")
    assert [occurrence for _, occurrence in bench.events] == [ContainerDied(container, "t1", 4)]
    assert bench.engine.containers[container].exit_code == 4


def test_a_container_can_be_made_to_exit():
    bench = Bench()
    container = bench.started()
    assert bench.engine.exit("t1", 7)
    assert not bench.engine.exit("t1", 7)
    assert bench.events == [(bench.env.now, ContainerDied(container, "t1", 7))]


def test_a_container_that_cannot_start_fails_with_127_without_a_die_event():
    bench = Bench(bad=ImageBehaviour(start=CannotStart()))
    container = bench.created("t1", "bad")
    outcome = bench.done(StartContainer(container, "t1"))
    assert isinstance(outcome, Failed)
    assert outcome.exit_code == 127
    assert bench.events == bench.acts == []


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        (("/x", "-v"), 'exec: "/x": stat /x: no such file or directory'),
        (("x",), 'exec: "x": executable file not found in $PATH'),
        ((), 'exec: "/entrypoint": stat /entrypoint: no such file or directory'),
    ],
)
def test_the_error_for_a_missing_program_names_it(command, reason):
    bench = Bench(bad=ImageBehaviour(start=CannotStart(), command=command))
    outcome = bench.done(StartContainer(bench.created("t1", "bad"), "t1"))
    assert isinstance(outcome, Failed)
    assert reason in outcome.error


CHECK = HealthCheck(("CMD", "true"), interval=2 * SECOND, retries=3)


def test_a_start_with_a_health_check_ends_when_it_is_healthy():
    bench = Bench(web=ImageBehaviour(healthy=Fixed(3 * SECOND)))
    container = bench.created(health=HealthCheck(("CMD", "ready"), 2 * SECOND))
    began = bench.env.now
    start = bench.run(StartContainer(container, "t1"))
    bench.wait(3 * SECOND)
    assert bench.engine.containers[container].info().healthy is False
    bench.wait()
    assert bench.when[start] == began + 4500 * MILLISECOND  # 500 ms to start, two checks
    assert bench.engine.containers[container].info().healthy
    assert bench.acts == [("start", "t1", None), ("healthy", "t1", None)]


@pytest.mark.parametrize(("interval", "expected"), [(0, 30), (300, 300)])
def test_first_health_check_comes_an_interval_after_the_start(interval, expected):
    bench = Bench(web=ImageBehaviour(start=Fixed(0)))
    container = bench.created(health=HealthCheck(("CMD", "true"), interval * SECOND))
    began = bench.env.now
    start = bench.run(StartContainer(container, "t1"))
    bench.wait()
    assert bench.when[start] == began + expected * SECOND


def test_an_image_brings_a_check_of_its_own_unless_the_service_says_none():
    slow = ImageBehaviour(healthy=Fixed(3 * SECOND))
    for health, expected in ((None, 3500), (HealthCheck(("NONE",)), 500)):
        bench = Bench(web=slow)
        container = bench.created(health=health)
        began = bench.env.now
        start = bench.run(StartContainer(container, "t1"))
        bench.wait()
        assert bench.when[start] == began + expected * MILLISECOND


@pytest.mark.parametrize(
    ("check", "after"),
    [
        (None, 90),
        (CHECK, 6),
        (HealthCheck(("CMD", "x"), interval=5 * SECOND, retries=2, start_period=12 * SECOND), 20),
    ],
)
def test_a_container_that_is_never_healthy_fails_after_its_retries_and_keeps_running(check, after):
    bench = Bench(web=ImageBehaviour(healthy=NeverHealthy()))
    container = bench.created(health=check)
    began = bench.env.now
    start = bench.run(StartContainer(container, "t1"))
    bench.wait()
    assert bench.results[start] == Failed("unhealthy container")
    assert bench.when[start] == began + 500 * MILLISECOND + after * SECOND
    assert bench.engine.containers[container].running
    assert bench.acts[-1] == ("unhealthy", "t1", None)
    assert bench.events == [
        (began + 500 * MILLISECOND, ContainerHealthPending(container, "t1", SIMULATED_PID))
    ]


def test_without_a_start_waiting_an_unhealthy_container_is_an_event():
    bench = Bench(web=ImageBehaviour(healthy=NeverHealthy()))
    container = bench.created(health=HealthCheck(("CMD", "ready")))
    start = bench.run(StartContainer(container, "t1"))
    bench.wait(SECOND)
    bench.engine.cancel(start)
    bench.wait()
    assert start not in bench.results
    assert [occurrence for _, occurrence in bench.events] == [
        ContainerHealthPending(container, "t1", SIMULATED_PID),
        ContainerUnhealthy(container, "t1"),
    ]


def test_a_container_that_dies_while_starting_is_reported_after_the_starts_outcome():
    behaviour = ImageBehaviour(healthy=Fixed(5 * SECOND), exit=Exit(Fixed(SECOND), 3))
    bench = Bench(web=behaviour)
    container = bench.created()
    bench.order.clear()
    bench.run(StartContainer(container, "t1"))
    bench.wait()
    assert bench.order == [
        ContainerHealthPending(container, "t1", SIMULATED_PID),
        Failed("task: non-zero exit (3)", exit_code=3),
        ContainerDied(container, "t1", 3),
    ]


def test_a_cancelled_pull_frees_its_lane_at_once():
    bench = Bench(web=ImageBehaviour(pull=Fixed(120 * SECOND)))
    pull = bench.run(PullImage("web", "t1"))
    listing = bench.run(RemoveContainer("none", "t1"))
    bench.wait(SECOND)
    bench.engine.cancel(pull)
    bench.engine.cancel(999)
    bench.wait()
    assert pull not in bench.results
    assert bench.when[listing] == SECOND + REMOVE_TIME
    assert bench.results[listing] == Failed("No such container: none", missing=True)


def test_a_cancelled_start_still_takes_effect_before_the_next_command():
    bench = Bench()
    container = bench.created()
    start = bench.run(StartContainer(container, "t1"))
    stop = bench.run(StopContainer(container, "t1", GRACE))
    bench.engine.cancel(start)
    bench.wait()
    assert start not in bench.results
    assert [action for action, _, _ in bench.acts] == ["start", "die", "stop"]
    assert bench.results[stop] == Done(container=container)


def test_a_start_that_was_cancelled_does_not_wait_for_health():
    bench = Bench(web=ImageBehaviour(healthy=Fixed(60 * SECOND)))
    container = bench.created(health=HealthCheck(("CMD", "ready")))
    began = bench.env.now
    start = bench.run(StartContainer(container, "t1"))
    stop = bench.run(StopContainer(container, "t1", GRACE))
    bench.wait(100 * MILLISECOND)
    bench.engine.cancel(start)
    bench.wait()
    assert start not in bench.results
    assert bench.when[stop] == began + 600 * MILLISECOND


def test_a_queued_command_that_is_cancelled_is_never_begun():
    bench = Bench()
    container = bench.started()
    bench.run(StopContainer(container, "t1", GRACE))
    remove = bench.run(RemoveContainer(container, "t1"))
    bench.engine.cancel(remove)
    bench.wait()
    assert remove not in bench.results
    assert container in bench.engine.containers


def test_removing_a_running_container_kills_it():
    bench = Bench()
    container = bench.started()
    assert bench.done(RemoveContainer(container, "t1")) == Done(container=container)
    assert bench.acts == [("kill", "t1", None), ("die", "t1", 137), ("remove", "t1", None)]
    missing = Failed(f"No such container: {container}", missing=True)
    for command in (
        RemoveContainer(container, "t1"),
        StartContainer(container, "t1"),
        StopContainer(container, "t1", GRACE),
    ):
        assert bench.done(command) == missing


def test_a_crash_ends_containers_with_255_and_forgets_commands():
    bench = Bench()
    running = bench.started("t1")
    created = bench.created("t2")
    pending = bench.run(PullImage("other", "t3"))
    bench.engine.crash(wipe=False)
    bench.wait()
    assert pending not in bench.results
    assert bench.events == []
    assert bench.acts == [("die", "t1", 255)]
    listed = bench.done(ListContainers()).containers
    assert {(info.container, info.running, info.exit_code) for info in listed} == {
        (running, False, 255),
        (created, False, None),
    }
    pull = bench.run(PullImage("web", "t4"))
    began = bench.env.now
    bench.wait()
    assert bench.when[pull] == began + LOOKUP_TIME  # images survive


@pytest.mark.parametrize("fate", ["run", "stop"])
def test_containers_may_outlive_their_dockerd(fate):
    """Without live-restore, which Swarm refuses, dockerd stops at its return what it finds."""
    slow = ImageBehaviour(stop=Fixed(60 * SECOND))
    bench = Bench(slow=slow, brief=ImageBehaviour(exit=Exit(Fixed(5 * SECOND), 3)))
    bench.started("t1")
    bench.started("t2", "slow")
    created = bench.created("t3", "brief")
    bench.run(StartContainer(created, "t3"))
    bench.wait(1 * SECOND)
    bench.acts.clear()
    bench.engine.crash(wipe=False, fate=fate)
    bench.wait(20 * SECOND)
    assert (bench.acts, bench.events) == ([("die", "t3", 3)], [])
    bench.engine.boot()
    began = bench.env.now
    listed = bench.run(ListContainers())
    bench.wait()
    found = {info.task: (info.running, info.exit_code) for info in bench.results[listed].containers}
    if fate == "run":
        assert found == {"t1": (True, None), "t2": (True, None), "t3": (False, 3)}
        assert bench.when[listed] == began + LOOKUP_TIME
    else:
        assert found == {"t1": (False, 0), "t2": (False, 137), "t3": (False, 3)}
        assert bench.when[listed] > began + 10 * SECOND
    assert bench.events == []


def test_an_engine_may_refuse_to_make_a_container():
    bench = Bench(web=ImageBehaviour(create=CannotCreate()))
    bench.done(PullImage("web", "t1"))
    config = ContainerConfig("web.1.t1", "web", "t1", "web", 1)
    outcome = bench.done(CreateContainer(config))
    assert isinstance(outcome, Failed)
    assert "bind source path does not exist" in outcome.error
    assert bench.done(ListContainers()) == Done()


def test_a_lost_disk_takes_images_and_containers():
    bench = Bench()
    bench.started()
    bench.engine.crash(wipe=True)
    assert bench.done(ListContainers()) == Done()
    began = bench.env.now
    pull = bench.run(PullImage("web", "t2"))
    bench.wait()
    assert bench.when[pull] == began + 2 * SECOND


def test_durations_are_drawn_for_each_container_by_name_not_by_order():
    behaviour = ImageBehaviour(start=Uniform(SECOND, 9 * SECOND))

    def start_times(tasks):
        bench = Bench(web=behaviour)
        times = {}
        for task in tasks:
            container = bench.created(task)
            began = bench.env.now
            start = bench.run(StartContainer(container, task))
            bench.wait()
            times[task] = bench.when[start] - began
        return times

    one, other = start_times(["t1", "t2", "t3"]), start_times(["t3", "t2", "t4", "t1"])
    assert len(set(one.values())) == 3
    assert all(other[task] == span for task, span in one.items())


def test_a_new_behavior_applies_to_containers_that_start_later():
    bench = Bench()
    first, second = bench.started("t1"), bench.created("t2")
    bench.images.set("web", ImageBehaviour(exit=Exit(Fixed(SECOND), 1)))
    bench.done(StartContainer(second, "t2"))
    assert bench.engine.containers[first].running
    assert not bench.engine.containers[second].running


def test_a_node_that_reacts_to_an_outcome_by_a_command_is_served_once():
    class Eager(Bench):
        def on_engine_result(self, id, outcome):
            super().on_engine_result(id, outcome)
            if isinstance(self.order[-1], Done) and len(self.results) < 3:
                self.run(PullImage("web", "t1"))

    bench = Eager()
    bench.run(PullImage("web", "t1"))
    bench.wait()
    assert sorted(bench.results) == [1, 2, 3]


@pytest.mark.parametrize(
    ("start_period", "lives"), [(0, False), (15, False), (16, True), (60, True)]
)
def test_a_container_that_exhausts_its_retries_is_unhealthy(start_period, lives):
    # checks at 5 s, 10 s … fail until 30 s; three in a row outside the start period are too many
    check = HealthCheck(("CMD", "ready"), 5 * SECOND, retries=3, start_period=start_period * SECOND)
    bench = Bench(web=ImageBehaviour(healthy=Fixed(30 * SECOND)))
    container = bench.created(health=check)
    bench.run(StartContainer(container, "t1"))
    bench.wait()
    assert bench.engine.containers[container].info().healthy is lives


@pytest.mark.parametrize(
    ("engine", "start_period", "ready", "expected"),
    [
        ("20.10", 40, 0, (60, True)),
        ("26", 40, 0, (60, True)),
        ("28", 40, 0, (5, True)),
        ("28", 0, 0, (60, True)),
        ("28", 40, 12, (15, True)),
        ("28", 42, 44, (45, True)),
        ("28", 42, 46, (105, True)),
        ("28", 42, 106, (105, False)),
        ("28", 42, None, (105, False)),
        ("29.8", 42, 41, (42, True)),
        ("29.8", 42, 43, (102, True)),
        ("29.8", 3, None, (63, False)),
    ],
)
def test_newer_engines_check_more_often_in_the_start_period(engine, start_period, ready, expected):
    check = HealthCheck(("CMD", "x"), 60 * SECOND, retries=2, start_period=start_period * SECOND)
    begins = None if ready is None else ready * SECOND
    delay, healthy = predict_first_health_result(check, begins, get_version_rules(engine))
    assert (delay / SECOND, healthy) == expected


@pytest.mark.parametrize(
    ("engine", "expected"), [("20.10", 60), ("25.0.0", 60), ("25", 2), ("28", 2), ("29.8", 2)]
)
def test_the_start_interval_is_that_of_the_service(engine, expected):
    check = HealthCheck(
        ("CMD", "x"), 60 * SECOND, start_period=40 * SECOND, start_interval=2 * SECOND
    )
    assert predict_first_health_result(check, 0, get_version_rules(engine)) == (
        expected * SECOND,
        True,
    )


def printed(bench):
    """Return the log lines that the engine has reported so far."""
    events = [event for _, event in bench.events if isinstance(event, ContainerLogBatch)]
    return [line.text for event in events for line in event.lines]


def test_a_container_logs_its_lifecycle():
    bench = Bench(web=ImageBehaviour(healthy=Fixed(SECOND)))
    container = bench.started(health=HealthCheck(("CMD", "ready")))
    bench.done(StopContainer(container, "t1", GRACE))
    assert isinstance(bench.done(ReadLog(container, "t1", 1)), Done)
    said = ["started", "health check passed", "SIGTERM received, stopping", "done"]
    assert printed(bench) == said
    (lines,) = [event.lines for _, event in bench.events if isinstance(event, ContainerLogBatch)]
    assert lines[1].at - lines[0].at == 30 * SECOND
    assert lines[0].at > DAY, "by the node's own clock"
    bench.events.clear()
    bench.done(ReadLog(container, "t1", 1, tail=3, since=lines[2].at))
    assert printed(bench) == said[2:]
    bench.events.clear()
    bench.done(ReadLog(container, "t1", 1, tail=1))
    assert printed(bench) == said[3:]


def test_a_killed_container_logs_nothing_and_a_failing_one_its_exit_code():
    bench = Bench(stuck=ImageBehaviour(stop=Fixed(60 * SECOND)))
    stuck, other = bench.started("t1", "stuck"), bench.started("t2")
    bench.done(StopContainer(stuck, "t1", GRACE))
    bench.engine.exit("t2", 3)
    bench.done(ReadLog(stuck, "t1", 1))
    assert printed(bench) == ["started", "SIGTERM received, stopping"]
    bench.done(ReadLog(other, "t2", 2))
    assert printed(bench)[2:] == ["started", "fatal: exit code 3"]


def test_a_followed_log_continues_until_the_container_ends():
    bench = Bench()
    container = bench.created()
    follow = bench.run(ReadLog(container, "t1", 1, tail=0, follow=True))
    bench.wait()
    bench.run(StartContainer(container, "t1"))
    bench.wait()
    assert printed(bench) == ["started"]
    assert follow not in bench.results
    bench.run(StopContainer(container, "t1", GRACE))
    bench.wait()
    assert printed(bench) == ["started", "SIGTERM received, stopping", "done"]
    assert isinstance(bench.results[follow], Done)


@pytest.mark.parametrize("end", ["cancel", "crash"])
def test_a_log_without_readers_is_silent(end):
    bench = Bench()
    container = bench.started()
    follow = bench.run(ReadLog(container, "t1", 1, follow=True))
    bench.wait()
    bench.engine.cancel(follow) if end == "cancel" else bench.engine.crash(wipe=False, fate="run")
    bench.engine.exit("t1", 0)
    bench.wait()
    assert printed(bench) == ["started"]
    assert follow not in bench.results


def test_a_log_of_no_container_is_missing():
    assert Bench().done(ReadLog("gone", "t1", 1)) == Failed("No such container: gone", missing=True)
