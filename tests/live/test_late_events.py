"""A live run that executes an event late has no verdict."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.runner import RealTimeRunner
from simswarm.live.supervisor.delays import TimedAction
from simswarm.swarm.base.time import MILLISECOND, SECOND

SCENARIO = """
simswarm: 1
cluster: {managers: 1, workers: 1, raft: {tick: 100ms}, node: {boot: 0s}}
stack: {services: {web: {image: a, deploy: {replicas: 2}}}}
begin: converged
events: [EVENT]
expect:
  - {name: before, eventually: "services.web.running == 2"}
  - {name: after, eventually: "time >= 2"}
until: 3s
"""
CRASH = "{id: cut, at: 1500ms, crash: w1}"


@pytest.fixture
def run_with_stall(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> Callable[..., tuple[int, Any]]:
    """Return a function that runs an event, and stalls simswarm at t = 1 s."""

    def run(event: str, seconds: float, *, violates: bool = False) -> tuple[int, Any]:
        advance = RealTimeRunner.advance

        def stall(runner: RealTimeRunner, to: int) -> None:
            advance(runner, to)
            if to == SECOND:
                time.sleep(seconds)
                if violates:
                    runner.simulation.monitor.raft.invariants[0].fail("planted")

        monkeypatch.setattr(RealTimeRunner, "advance", stall)
        monkeypatch.chdir(tmp_path)
        Path("x.yaml").write_text(SCENARIO.replace("EVENT", event))
        code = simswarm(["live", "run", "x.yaml", "--engine", "none", "--format", "json"])
        return code, json.loads(capsys.readouterr().out)

    return run


@pytest.mark.slow
@pytest.mark.parametrize(
    ("event", "seconds", "reason"),
    [
        (CRASH, 4, "event 'cut', due at 1.5 s"),
        ("{id: cut, at: 0s, pause: w1, for: 1500ms}", 4, "the end of event 'cut', due at 1.5 s"),
        (CRASH, 2.2, "had not been executed when the run ended"),
    ],
    ids=["fired", "undone", "after the end"],
)
def test_a_late_event_leaves_only_earlier_verdicts(run_with_stall, event, seconds, reason):
    code, result = run_with_stall(event, seconds)
    assert (code, result["verdict"]) == (3, "undecided")
    assert reason in result["live"]["undecided"]
    assert [row["verdict"] for row in result["expectations"]] == ["pass", "undecided"]


@pytest.mark.slow
def test_a_stall_that_delays_no_event_keeps_the_verdict(run_with_stall):
    code, result = run_with_stall("{at: 0s, crash: w1}", 4)
    assert (code, result["verdict"]) == (0, "pass")


@pytest.mark.slow
def test_a_violated_invariant_fails_a_run_with_a_late_event(run_with_stall):
    code, result = run_with_stall(CRASH, 4, violates=True)
    assert (code, result["verdict"]) == (1, "fail")
    assert [row["verdict"] for row in result["expectations"]] == ["pass", "undecided"]


@pytest.mark.parametrize(
    ("confirmed_ms", "end_ms", "outcome"),
    [
        (12_900, 20_000, None),
        (13_500, 20_000, "was executed 3.5 s late"),
        (None, 20_000, "had not been executed when the run ended"),
        (12_000, 11_000, "had not been executed when the run ended"),
        (12_000, 10_000, None),
        (10_500, 10_100, None),
    ],
)
def test_an_action_is_executed_when_its_host_confirms_it(
    monkeypatch, confirmed_ms, end_ms, outcome
):
    now = 10 * SECOND
    monkeypatch.setattr(time, "monotonic_ns", lambda: now)
    receipt: Future[None] = Future()
    action = TimedAction("event 'cut'", now, [receipt])
    if confirmed_ms is not None:
        now = confirmed_ms * MILLISECOND
        receipt.set_result(None)
    now = 30 * SECOND
    late = action.check(0, end_ms * MILLISECOND)
    assert late == (outcome and (10 * SECOND, f"event 'cut', due at 10.0 s, {outcome}"))
