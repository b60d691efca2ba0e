"""Times are measured beyond their deadlines, or are reported as true lower bounds."""

from __future__ import annotations

import pytest

from simswarm.live.validate.formatting import format_simulated_cell
from simswarm.live.validate.prediction import evaluate_predictions
from simswarm.live.validate.runs import simulate_in_process
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.job import measure, run_job
from simswarm.sweeps.sweep import plan, sample
from tests.sweeps.scenarios import SLOW_PULL

DOWNTIME = {"availability": {"service": "web", "max_downtime": "5s"}}
LATE = pytest.approx(91, abs=1)


def sweep_row(**settings):
    (job,) = plan(load_scenario(SLOW_PULL, settings), [1]).build_jobs(1)
    return run_job(job)[0]


@pytest.mark.parametrize(
    "expectation",
    [
        {"converged": {"within": "10s"}},
        {"converged": {}},
        {"running": {"service": "web", "at_least": 1, "within": "10s"}},
        {"eventually": "services.web.running == 1", "within": "10s"},
    ],
)
def test_a_sweep_runs_until_the_time_is_known(expectation):
    row = sweep_row(expect=[expectation])
    assert row[next(iter(expectation))] == LATE
    assert row["simulated_seconds"] < 100


def test_an_explicit_end_is_kept_and_the_bound_excludes_the_stability_window():
    row = sweep_row(until="94s")
    assert (row["simulated_seconds"], row["converged"], row["converged.waited"]) == (94, None, 89)


def test_a_sweep_runs_until_a_downtime_ends():
    listening = 93  # 2 s after the start
    assert sweep_row(expect=[DOWNTIME])["availability"] == pytest.approx(listening, abs=1)


def test_a_downtime_that_outlasts_the_run_is_a_lower_bound():
    text = SLOW_PULL.replace("{converged: {within: 10s}}", str(DOWNTIME)) + "until: 30s"
    run = ScenarioRunner(load_scenario(text)).run()
    assert run.expectations[0].message.endswith("still down at the end")
    assert measure(run.result, "availability") == (None, 30)
    (prediction,) = evaluate_predictions(
        load_scenario(text), simulate_in_process(text, [1]), [], {}
    )
    assert format_simulated_cell(prediction) == "fail > 30 s"


def test_a_downtime_in_a_fixed_window_is_exact():
    row = sweep_row(expect=[{"availability": {**DOWNTIME["availability"], "during": "0s..20s"}}])
    assert row["availability"] == 20


@pytest.mark.parametrize(
    ("until", "column"), [("60s", "availability.waited"), (None, "availability")]
)
def test_the_downtime_of_a_flow_is_censored_while_its_requests_fail(until, column):
    row = sweep_row(
        stack={"services": {"web": {"image": "web", "ports": ["80:80"]}}},
        traffic=[{"name": "users", "to": "web", "rate": "2/s"}],
        expect=[{"availability": {"flow": "users", "max_downtime": "5s"}}],
        until=until,
    )
    assert row[column] == pytest.approx(60 if until else 93, abs=2)


def test_a_time_beyond_the_limit_of_a_run_is_a_lower_bound():
    row = sweep_row(images={"web": {"pull": "1h"}})
    assert (row["converged"], row["converged.waited"]) == (None, row["simulated_seconds"] - 5)


def test_a_swarm_that_keeps_its_leader_waits_for_no_election():
    row = sweep_row(expect=[{"leader_elected": {}}])
    assert row["leader_elected"] == 0


@pytest.mark.parametrize(
    "event", [{"when": "raft.term > 9", "crash": "m1"}, {"at": "1s", "docker": "service rm nosuch"}]
)
def test_a_time_after_an_event_that_did_not_happen_has_no_bound(event):
    row = sweep_row(events=[{"id": "x", **event}], expect=[{"converged": {"after": "x"}}])
    assert sample([row], "converged").summarize(" s").endswith("p99 -  nothing to measure in 1 run")


@pytest.mark.parametrize(("until", "shown"), [("", "fail 91."), ("until: 30s", "fail > 25 s")])
def test_validate_shows_a_late_time_or_its_bound(until, shown):
    text = SLOW_PULL + until
    (prediction,) = evaluate_predictions(
        load_scenario(text), simulate_in_process(text, [1]), [], {}
    )
    assert format_simulated_cell(prediction).startswith(shown)
