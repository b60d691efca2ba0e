"""Servers in the simulated engine: listening, SIGTERM, and programs that need other services."""

from __future__ import annotations

from itertools import product

import pytest

from simswarm.swarm.base.engine import (
    ContainerDied,
    ContainerHealthPending,
    ContainerUnhealthy,
    Done,
    Failed,
    HealthCheck,
    ListContainers,
    StartContainer,
    StopContainer,
)
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.versions import get_version_rules
from simswarm.worlds.sim.distributions import Fixed, Uniform
from simswarm.worlds.sim.machine.engine import LOOKUP_TIME, SIMULATED_PID
from simswarm.worlds.sim.machine.health import predict_first_health_result
from simswarm.worlds.sim.machine.images import ImageBehaviour
from tests.worlds.sim.engine_harness import GRACE, Bench

CHECK = HealthCheck(("CMD", "curl", "localhost"), interval=SECOND, timeout=3 * SECOND)


class FakeProgram:
    """A program whose answers the test sets."""

    def __init__(self, env, *, finds=True, after=None, depends=False):
        self.env = env
        self.finds, self.after = finds, after
        self.health_depends_on_others = depends
        self.health_depends_on_load = False
        self.open_requests = 0
        self.others = "answer"
        self.probes = []
        self.has_ended = False

    def start(self, on_result):
        if self.after is None:
            on_result(self.finds)
        else:
            self.env.call_in(self.after, on_result, self.finds)

    def check_health(self, timeout, on_result):
        self.probes.append(self.env.now)
        if self.others == "hang":
            self.env.call_in(timeout, on_result, False)
        else:
            on_result(self.others == "answer")

    def close_idle_connections(self):
        """Do nothing: this program has no connections."""

    def end(self):
        self.has_ended = True


class Server(Bench):
    """One container at the moment of its start; `program` holds arguments for `FakeProgram`."""

    def __init__(self, image=None, health=None, program=None, **options):
        super().__init__(web=image or ImageBehaviour(), **options)
        if program is not None:
            self.program = FakeProgram(self.env, **program)
            self.engine.new_program = lambda _: self.program
        self.container = self.engine.containers[self.created(health=health)]
        self.start = self.run(StartContainer(self.container.id, "t1"))
        self.wait(500 * MILLISECOND + 1)
        assert self.container.running

    def age(self, t):
        return None if t is None else (t - self.container.started) / SECOND

    @property
    def listening(self):
        return [(self.age(t), listening) for t, listening in self.listens]

    @property
    def health(self):
        """The ages at which it became healthy and unhealthy."""
        return self.age(self.container.healthy_at), self.age(self.container.unhealthy_at)

    def stop(self, *, by_restart):
        if by_restart:
            self.engine.crash(wipe=False, fate="stop")
            self.engine.boot()
            return self.run(ListContainers())
        return self.run(StopContainer(self.container.id, "t1", grace=GRACE))


def test_a_server_listens_after_two_seconds_and_has_no_health_check():
    server = Server()
    assert isinstance(server.results[server.start], Done)
    server.wait()
    assert server.listening == [(2, True)]
    assert server.container.healthy is None


def test_a_health_check_waits_for_the_time_that_was_drawn_for_listening():
    image = ImageBehaviour(listen=Uniform(SECOND, 20 * SECOND))
    check = HealthCheck(CHECK.test, interval=MILLISECOND, start_period=30 * SECOND)
    for seed in range(5):
        server = Server(image, check, seed=seed)
        server.wait()
        assert 0 <= server.health[0] - server.listening[0][0] <= 0.001


def test_a_server_that_never_listens_fails_its_health_check():
    server = Server(ImageBehaviour(listen=None), CHECK)
    server.wait()
    assert (server.listening, server.health) == ([], (None, 3))


def test_a_written_healthy_does_not_wait_for_listening():
    server = Server(ImageBehaviour(healthy=Fixed(SECOND), listen=Fixed(5 * SECOND)))
    server.wait()
    assert (server.listening, server.health) == ([(5, True)], (1, None))


@pytest.mark.parametrize(
    ("test", "health"),
    [
        (("CMD", "true"), (1, None)),
        (("CMD-SHELL", "exit 0"), (1, None)),
        (("CMD-SHELL", "exit 1"), (None, 3)),
        (("CMD-SHELL", "curl localhost || exit 1"), (2, None)),
    ],
)
def test_an_interpreted_check_that_asks_no_server_does_not_wait(test, health):
    server = Server(health=HealthCheck(test, interval=SECOND))
    server.wait()
    assert server.health == health


@pytest.mark.parametrize("by_restart", [False, True])
@pytest.mark.parametrize(
    ("sigterm", "busy", "lasts", "code"),
    [
        ("drop", 5, 0.1, 0),
        ("finish", 0, 0.1, 0),
        ("finish", 5, 5, 0),
        ("finish", 20, 10, 137),
        ("ignore", 0, 10, 137),
    ],
)
def test_sigterm_decides_when_a_server_exits(sigterm, busy, lasts, code, by_restart):
    server = Server(ImageBehaviour(sigterm=sigterm), program={})
    server.wait(5 * SECOND)
    program, container, began = server.program, server.container, server.env.now
    program.open_requests = 1
    server.env.call_in(busy * SECOND, lambda count: setattr(program, "open_requests", count), 0)
    command = server.stop(by_restart=by_restart)
    assert container.listening is (sigterm != "finish")
    server.wait()
    assert ((container.ended - began) / SECOND, container.exit_code) == (lasts, code)
    assert program.has_ended
    assert 0 <= server.when[command] - container.ended <= 2 * LOOKUP_TIME + 1


def test_a_server_that_is_finishing_does_not_begin_to_listen():
    server = Server(ImageBehaviour(sigterm="finish", stop=Fixed(5 * SECOND)))
    server.stop(by_restart=False)
    server.wait()
    assert server.listening == []


@pytest.mark.parametrize("health", [None, CHECK])
@pytest.mark.parametrize("after", [None, 2500 * MILLISECOND])
def test_a_program_with_a_missing_dependency_exits_with_1(after, health):
    server = Server(health=health, program={"finds": False, "after": after})
    server.wait()
    container = server.container
    assert container.ended - container.started == (after or 0) + LOOKUP_TIME
    assert (server.listening, server.health) == ([], (None, None))
    awaits = [ContainerHealthPending(container.id, "t1", SIMULATED_PID)] if health else []
    assert [event for _, event in server.events] == [*awaits, ContainerDied(container.id, "t1", 1)]


@pytest.mark.parametrize("depends", [False, True])
@pytest.mark.parametrize(
    ("after", "listens", "health"), [(1, 2, (2, None)), (2.5, 2.5, (3, None)), (9, 9, (None, 3))]
)
def test_a_program_is_not_ready_before_its_dependencies_are(after, listens, health, depends):
    server = Server(health=CHECK, program={"after": int(after * SECOND), "depends": depends})
    server.wait(20 * SECOND)
    assert (server.listening, server.health) == ([(listens, True)], health)


def test_probes_that_all_pass_agree_with_the_calculated_result():
    for engine, period, start_interval, ready in product(
        ("20.10", "26", "28", "29.8"), (0, 3, 20, 22), (0, 2), (0, 4, 21, 23, 31, 45, None)
    ):
        check = HealthCheck(CHECK.test, 10 * SECOND, 0, 2, period * SECOND, start_interval * SECOND)
        listen = None if ready is None else ready * SECOND
        image = ImageBehaviour(listen=None if listen is None else Fixed(listen))
        server = Server(image, check, {"depends": True}, engine=engine)
        server.wait(60 * SECOND)
        delay, healthy = predict_first_health_result(check, listen, get_version_rules(engine))
        assert server.health == ((delay / SECOND, None) if healthy else (None, delay / SECOND))


def test_a_program_that_depends_on_others_gets_dockers_default_check():
    server = Server(program={"depends": True})
    server.program.others = "refuse"
    server.wait()
    assert [server.age(t) for t in server.program.probes] == [30, 60, 90]
    assert server.results[server.start] == Failed("unhealthy container")


def test_a_service_that_turns_checks_off_is_never_probed():
    server = Server(health=HealthCheck(("NONE",)), program={"depends": True})
    server.wait()
    assert (server.program.probes, server.container.healthy) == ([], None)


@pytest.mark.parametrize(("others", "unhealthy"), [("refuse", 13), ("hang", 22)])
def test_a_healthy_container_turns_unhealthy_after_its_retries(others, unhealthy):
    check = HealthCheck(CHECK.test, SECOND, 3 * SECOND, start_period=60 * SECOND)
    server = Server(health=check, program={"depends": True})
    server.wait(10 * SECOND)
    server.program.others = others
    server.wait()
    assert server.health == (2, unhealthy)
    assert [event for _, event in server.events] == [
        ContainerHealthPending(server.container.id, "t1", SIMULATED_PID),
        ContainerUnhealthy(server.container.id, "t1"),
    ]
    assert [line.text for line in server.container.log()][1:] == [
        "health check passed",
        "health check failed",
    ]


def test_a_probe_that_passes_ends_the_streak_of_failures():
    server = Server(health=CHECK, program={"depends": True})
    for others in ("answer", "refuse") * 3:
        server.program.others = others
        server.wait(2 * SECOND)
    assert server.health == (2, None)


def test_an_engine_that_is_down_runs_no_probes():
    server = Server(health=CHECK, program={"depends": True})
    server.wait(5 * SECOND)
    server.engine.crash(wipe=False, fate="run")
    server.program.others = "refuse"
    server.wait(10 * SECOND)
    server.engine.boot()
    server.wait()
    assert server.health == (2, 18)
