"""The model loses as many requests as Engine 28 did, and the comparison reports differences."""

from functools import cache

import pytest

from simswarm.worlds.sim.traffic import exchange
from tests.paths import ROOT
from tools.mesh.calls.cases import CASES, RATE, Flow, Request, Run, load
from tools.mesh.calls.facts import Count, Row, compare
from tools.mesh.calls.page import UNEXPLAINED, format_section
from tools.mesh.calls.simulate import simulate

simulate_once = cache(simulate)
ROUNDING = 0.02
"""The error of a recorded time, in seconds."""


def assert_follows_schedule(case, run):
    assert set(run.requests) == {flow.name for flow in case.flows}
    for requests in run.requests.values():
        for slot, request in zip(case.slots, requests, strict=True):
            assert slot / RATE - ROUNDING <= request.sent <= (slot + 1) / RATE + ROUNDING
            assert request.outcome == "answered" or request.sent > -ROUNDING
    assert run.step_times == pytest.approx([step.time for step in case.steps], abs=0.5)


@pytest.mark.parametrize("name", CASES)
def test_a_recording_follows_the_schedule_and_begins_without_errors(name):
    assert load(name).software.startswith("Docker 28.")
    for run in load(name).runs:
        assert_follows_schedule(CASES[name], run)


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_a_simulation_follows_the_schedule_and_begins_without_errors(name):
    assert_follows_schedule(CASES[name], simulate_once(CASES[name], 1))


@pytest.mark.slow
@pytest.mark.parametrize("name", CASES)
def test_one_of_three_seeds_loses_about_as_many_requests_as_a_recorded_run(name):
    """The page's ranges need too many seeds for a test, so this allows 2 s of requests."""
    case = CASES[name]

    def is_close(seed):
        rows = compare(case, load(name).runs, [simulate_once(case, seed)])
        # With several replicas, a persistent connection is hit or spared by chance.
        return all(
            any(abs(real - row.failed.simulated[0]) <= 2 * RATE for real in row.failed.real)
            for row in rows
            if row.flow.node == case.caller
            and (row.flow.service == "db" or row.flow.client in ("new", "once"))
        )

    assert any(is_close(seed) for seed in (1, 2, 3))


@pytest.mark.slow
def test_a_virtual_ip_that_refuses_without_tasks_is_noticed(monkeypatch):
    name = "update-single"

    def explain(runs):
        rows = compare(CASES[name], load(name).runs, runs)
        return format_section(name, [row for row in rows if row.flow.client == "once"])

    assert UNEXPLAINED not in explain([simulate_once(CASES[name], seed) for seed in (1, 2, 3)])
    monkeypatch.setattr(exchange, "is_virtual_ip_missing", lambda tables, route: False)
    assert UNEXPLAINED in explain([simulate(CASES[name], seed=1)])


@pytest.mark.parametrize(
    ("real", "simulated", "agrees"),
    [
        ((4, 9), (5, 8), True),
        ((3,), (5, 8), False),
        ((6, 10), (5, 8), False),
        ((0,), (0, 3), True),
        ((1,), (0, 0), False),
        ((0,), (1, 3), False),
    ],
)
def test_a_count_agrees_only_near_the_simulated_range(real, simulated, agrees):
    assert Count(real, simulated).agrees == agrees


def test_equally_many_failures_with_another_error_are_a_difference():
    case = CASES["update-single"]
    real, simulated = (
        Run({flow.name: (Request(1, 0, outcome),) for flow in case.flows}, step_times=(0,))
        for outcome in ("timed out", "refused")
    )
    assert compare(case, [real], [simulated])[0].differences == {"timed out", "refused"}


@pytest.mark.parametrize(
    ("name", "node", "error", "is_explained"),
    [
        ("leader-loss", "m1", "no route", True),
        ("leader-loss", "m1", "refused", False),
        ("leader-loss", "m2", "no route", False),
        ("power-loss", "m1", "no route", False),
    ],
)
def test_a_reason_covers_only_its_own_case_flow_and_error(name, node, error, is_explained):
    row = Row(Flow("web", "mesh", "new", node), Count((9,), (9, 9)), {error: Count((9,), (0, 2))})
    section = format_section(name, [row])
    assert f"| 9 / 9 | {error} **9 / 1 (0..2)** | **no** (1) |" in section
    assert (UNEXPLAINED not in section) == is_explained


def test_every_published_difference_has_a_reason():
    assert UNEXPLAINED not in (ROOT / "results" / "mesh.md").read_text(encoding="utf-8")
