"""Users' SimPy processes run beside the swarm, in seconds."""

from __future__ import annotations

import pytest
import simpy

from simswarm import Cluster, CommandFailed
from simswarm.docker.client import UsageError
from simswarm.swarm.base.errors import FailedPrecondition

CREATE = "service create --name web nginx"


@pytest.fixture
def swarm():
    return Cluster(managers=1, workers=1)


def test_a_process_waits_in_seconds_and_sees_the_swarms_time(swarm):
    env, seen = swarm.env, []

    def wait():
        for delay in (5, 0.5, "500ms", *[0.1] * 10):
            yield env.timeout(delay)
            assert env.now == swarm.now
            seen.append(env.now)

    swarm.advance(2)
    env.process(wait())
    swarm.advance(7)
    assert isinstance(env, simpy.Environment)
    assert (*seen[:3], seen[-1]) == (7, 7.5, 8, 9)
    assert swarm.advance(0.25) == env.now == 9.25


def test_a_delay_that_is_no_number_is_refused_and_time_continues(swarm):
    with pytest.raises(ValueError, match="found nan"):
        swarm.env.timeout(float("nan"))
    wait = swarm.env.timeout(1)
    swarm.advance(2)
    assert wait.processed


def test_a_process_gives_the_digest_of_the_same_blocking_calls(swarm):
    blocking = Cluster(managers=1, workers=1)
    blocking.advance(1.5)
    output = blocking.docker(CREATE)
    blocking.crash("w1")
    blocking.advance(until=30)

    def operate(env):
        yield env.timeout(1.5)
        printed = yield env.docker(CREATE)
        swarm.crash("w1")
        return printed

    def look(env):
        while swarm.nodes:
            yield env.timeout(0.37)

    operator = swarm.env.process(operate(swarm.env))
    swarm.env.process(look(swarm.env))
    swarm.advance(until=30)
    assert (operator.value, swarm.digest) == (output, blocking.digest)


def test_a_refused_command_raises_in_its_process_with_its_output(swarm):
    swarm.docker(CREATE)

    def remove(env):
        with pytest.raises(CommandFailed, match=r"^[^(].*nosuch") as refused:
            yield env.docker("service rm web nosuch")
        return refused.value.output

    assert swarm.env.run(swarm.env.process(remove(swarm.env))).strip() == "web"


def test_a_refused_command_that_nobody_waits_for_raises_from_advance(swarm):
    swarm.env.docker("service rm nosuch")
    with pytest.raises(CommandFailed, match="nosuch"):
        swarm.advance(5)


@pytest.mark.parametrize(
    "call",
    [
        lambda swarm: swarm.docker(CREATE),
        lambda swarm: swarm.advance(1),
        lambda swarm: swarm.advance(until="converged"),
        lambda swarm: swarm.drain("w1"),
        lambda swarm: swarm.env.run(5),
    ],
)
def test_a_blocking_call_in_a_process_raises_and_does_nothing(swarm, call):
    def block(env):
        yield env.timeout(1)
        call(swarm)

    swarm.env.process(block(swarm.env))
    with pytest.raises(
        FailedPrecondition, match=r"blocking call and can't be used in a process: .*yield"
    ):
        swarm.advance(10)
    assert swarm.advance(5) == 6
    assert not swarm.trace.records("call")


def test_the_exception_of_a_process_is_raised_itself_and_time_can_continue(swarm):
    class Odd(Exception):
        def __init__(self, first, second):
            super().__init__(f"{first} {second}")

    def fail(env):
        yield env.timeout(3)
        raise Odd(1, 2)

    swarm.env.process(fail(swarm.env))
    with pytest.raises(Odd, match="1 2"):
        swarm.env.run(until=10)
    assert swarm.now == 3
    assert swarm.advance(20) == 23


def test_a_wrong_command_line_raises_at_once(swarm):
    with pytest.raises(UsageError):
        swarm.env.docker("service create --nosuch nginx")


def test_conditions_interrupts_and_resources_work(swarm):
    env, log = swarm.env, []
    lock = simpy.Resource(env)

    def hold(name):
        with lock.request() as turn:
            yield turn
            try:
                yield env.timeout(2) & env.timeout(4)
            except simpy.Interrupt:
                name += " interrupted"
            log.append((name, env.now))

    def interrupt(process):
        yield env.timeout(1) | env.event()
        process.interrupt()

    env.process(interrupt(env.process(hold("a"))))
    env.process(hold("b"))
    env.run()
    assert log == [("a interrupted", 1), ("b", 5)]
    assert swarm.now == 5


def test_the_actions_of_processes_are_recorded(swarm):
    def operate(env):
        yield env.timeout(1.5)
        yield env.docker(CREATE)
        swarm.crash("w1")

    swarm.env.process(operate(swarm.env))
    swarm.advance(30)
    run, is_same = swarm.replay(swarm.scenario())
    assert ([event.verb for event in run.scenario.events], is_same) == (["docker", "crash"], True)
