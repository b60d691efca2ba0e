"""A container's exit is reported before the outcome of its stop, however late the event is."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.swarm.base.engine import ContainerDied, Done, StopContainer
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.docker import TASK, DockerEngine
from tests.worlds.live.docker_harness import Bench

STOP = StopContainer("c1", "t1", SECOND)
STOPPED = (1, Done(container="c1"))


class StoppedContainerClient:
    """A Docker client whose only container is in a given state after a stop."""

    def __init__(self, status: str, exit_code: int) -> None:
        self._state = {"Status": status, "ExitCode": exit_code}

    def stop(self, container: str, timeout: int) -> None:
        pass

    def inspect_container(self, container: str) -> dict[str, Any]:
        return {"State": self._state}


def build_bench(status: str, exit_code: int) -> Bench:
    bench = Bench(StoppedContainerClient(status, exit_code), "swarm", "w1")
    bench.engine.sink = bench
    return bench


def deliver_die_event(engine: DockerEngine, exit_code: int) -> None:
    labels = {TASK: "t1", "exitCode": str(exit_code)}
    engine._on_event({"Action": "die", "Actor": {"ID": "c1", "Attributes": labels}})


@pytest.mark.parametrize("exit_code", [0, 137])
@pytest.mark.parametrize("is_event_late", [False, True])
def test_an_exit_is_reported_once_and_before_the_outcome_of_the_stop(
    run: Any, exit_code: int, *, is_event_late: bool
) -> None:
    async def script() -> None:
        bench = build_bench("exited", exit_code)
        if not is_event_late:
            deliver_die_event(bench.engine, exit_code)
        await bench.do(STOP)
        if is_event_late:
            deliver_die_event(bench.engine, exit_code)
        assert bench.log == [ContainerDied("c1", "t1", exit_code), STOPPED]
        assert [(action, code) for action, _, code in bench.acts] == [("die", exit_code)]
        await bench.engine.close()

    run(script())


def test_stopping_a_container_that_never_ran_reports_no_exit(run: Any) -> None:
    async def script() -> None:
        bench = build_bench("created", 0)
        await bench.do(STOP)
        assert bench.log == [STOPPED]
        await bench.engine.close()

    run(script())
