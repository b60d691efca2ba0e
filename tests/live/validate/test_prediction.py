"""The rules that classify an expectation as predicted, missed or not evaluated."""

from collections.abc import Sequence
from typing import Any

import pytest

from simswarm.live.compare.history import History
from simswarm.live.compare.tolerances import EXACT, LATENCY, TIMER, WORK, Tolerance
from simswarm.live.validate.prediction import Prediction, build_measure, evaluate_predictions
from simswarm.live.validate.reasons import find_likely_reasons
from simswarm.live.validate.runs import ExpectationOutcome, RealColumn, RealRun, Sample
from simswarm.live.validate.score import compute_scores
from simswarm.live.validate.validation import evaluate
from simswarm.scenario.loading.load import load_scenario

HEAD = "simswarm: 1\nstack: {services: {web: {image: 'x:1', ports: ['80:80']}}}\n"
SCENARIO = load_scenario(HEAD + "expect: [{name: x, leader_elected: 25s}]")
NOTHING = History("", (), (), (), (), (), frozenset(), 60.0)
SEEDS = [ExpectationOutcome("pass", 10 + number / 2) for number in range(21)]
"""From 10 to 20 s."""
NEVER = ExpectationOutcome("fail", None, "no leader", waited=60.0)


def sample(outcome: ExpectationOutcome, **broken: str) -> Sample:
    return Sample({"x": outcome}, broken, NOTHING, ())


def real(outcome: ExpectationOutcome, column: RealColumn = "live", **fields: Any) -> RealRun:
    return RealRun(column, "", sample(outcome), {"live": {}}, **fields)


def judged(*runs: RealRun, seeds: Sequence[ExpectationOutcome] = SEEDS) -> Prediction:
    (found,) = evaluate_predictions(SCENARIO, [sample(seed) for seed in seeds], runs, {})
    return found


@pytest.mark.parametrize(
    ("seconds", "predicted"), [(8.4, False), (8.5, True), (15, True), (23, True), (23.1, False)]
)
def test_a_time_is_predicted_up_to_the_stated_tolerance(seconds, predicted):
    assert judged(real(ExpectationOutcome("pass", seconds))).predicted is predicted


def test_the_score_uses_a_median_only_if_censored_seeds_cannot_change_it():
    def compute_error(seeds):
        prediction = judged(real(ExpectationOutcome("pass", 15.0)), seeds=seeds)
        return compute_scores([prediction], [], [])["expectations"].mean_error

    assert compute_error([*SEEDS, NEVER, NEVER]) == 0.5
    assert compute_error([SEEDS[0], NEVER, NEVER]) is None


def test_another_verdict_is_a_miss_even_within_the_tolerance():
    found = judged(real(ExpectationOutcome("fail", 21.0)))
    assert found.predicted is False
    assert found.reason == "live: the real run failed, unlike every simulated run"


@pytest.mark.parametrize(("seconds", "is_blamed"), [(21.0, True), (15.0, False), (30.0, False)])
def test_a_limit_is_blamed_only_if_it_separates_similar_times(seconds, is_blamed):
    run = real(ExpectationOutcome("fail", seconds))
    (reason,) = find_likely_reasons([judged(run)], [], [], [], [run])
    assert ("but on the other side of its limit" in reason) is is_blamed


def test_one_missed_run_among_predicted_ones_is_a_miss():
    hit, miss = ExpectationOutcome("pass", 15.0), ExpectationOutcome("pass", 5.0)
    assert judged(real(hit), real(hit, "docker"), real(miss, "docker")).predicted is False


def test_an_expectation_that_one_column_cannot_observe_is_not_predicted():
    hidden = real(ExpectationOutcome("undecided", None, "not observable"), "docker")
    found = judged(real(ExpectationOutcome("pass", 15.0)), hidden)
    assert (found.predicted, found.real["live"].predicted) == (None, True)
    assert found.reason == "docker: not observable"
    assert judged(real(ExpectationOutcome("pass", 5.0)), hidden).predicted is False


@pytest.mark.parametrize("seconds", [15.0, 5.0])
def test_a_lost_run_is_no_evidence_either_way(seconds):
    found = judged(real(ExpectationOutcome("pass", seconds), lost="the stream ended"))
    assert (found.predicted, found.real["live"].verdict) == (None, "undecided")
    assert "the stream ended" in found.reason


def test_a_miss_is_no_evidence_after_a_fault_of_the_machine():
    late = ExpectationOutcome("pass", 24.0, at=44.0)
    assert judged(real(late, faults=((30.0, "stalled"),))).predicted is None
    assert judged(real(late, faults=((50.0, "stalled"),))).predicted is False


def test_a_fault_of_the_machine_does_not_exempt_a_run_that_was_too_fast():
    early = ExpectationOutcome("pass", 5.0, at=25.0)
    assert judged(real(early, faults=((3.0, "stalled"),))).predicted is False


def test_an_exempt_miss_keeps_other_expectations_from_deciding_the_scenario():
    scenario = load_scenario(
        HEAD + "expect: [{name: x, leader_elected: 25s}, {name: y, converged: 25s}]"
    )

    def both(outcome: ExpectationOutcome) -> Sample:
        return Sample({"x": outcome, "y": ExpectationOutcome("pass", 1.0)}, {}, NOTHING, ())

    def stalled(seconds: float) -> RealRun:
        faults = ((3.0, "stalled"),)
        return RealRun(
            "live", "", both(ExpectationOutcome("pass", seconds)), {"live": {}}, faults=faults
        )

    samples = [both(seed) for seed in SEEDS]
    assert evaluate(scenario, samples, [stalled(24.0)]).predicted is None
    assert evaluate(scenario, samples, [stalled(24.0), stalled(15.0)]).predicted is True


def test_a_miss_needs_enough_seeds():
    assert judged(real(ExpectationOutcome("pass", 24.0)), seeds=SEEDS[:5]).predicted is None


def test_nothing_is_predicted_without_a_decided_seed_or_without_a_real_run():
    assert (
        judged(
            real(ExpectationOutcome("pass", 15.0)), seeds=[ExpectationOutcome("undecided")] * 20
        ).predicted
        is None
    )
    assert judged().predicted is None


def test_a_column_that_did_not_start_leaves_the_expectation_open():
    samples, runs = [sample(seed) for seed in SEEDS], [real(ExpectationOutcome("pass", 15.0))]
    assert evaluate(SCENARIO, samples, runs).predicted is True
    assert evaluate(SCENARIO, samples, runs, {"docker": "no swarm"}).predicted is None


def test_a_rare_verdict_is_predicted_once_but_not_in_every_run():
    seeds, late = [*SEEDS, ExpectationOutcome("fail", 26.0)], real(ExpectationOutcome("fail", 26.0))
    assert judged(late, seeds=seeds).simulated.verdict == "mixed"
    assert judged(late, seeds=seeds).predicted is True
    assert judged(late, late, late, seeds=seeds).predicted is False


def test_a_time_that_never_came_agrees_only_with_one_after_the_end_of_the_run():
    def failed_after(seconds: float) -> list[ExpectationOutcome]:
        return [ExpectationOutcome("fail", seconds)] * 20

    assert judged(real(NEVER), seeds=[NEVER] * 20).predicted is True
    assert judged(real(NEVER), seeds=failed_after(30)).predicted is False
    assert judged(real(NEVER), seeds=failed_after(70)).predicted is True
    assert judged(real(ExpectationOutcome("fail", 30.0)), seeds=[NEVER] * 20).predicted is False
    assert judged(real(ExpectationOutcome("fail", 70.0)), seeds=[NEVER] * 20).predicted is True


def test_a_pass_without_an_election_is_a_miss_if_every_seed_has_one():
    assert (
        judged(real(ExpectationOutcome("pass", None, "no election was needed"))).predicted is False
    )


def test_an_invariant_that_only_a_real_run_breaks_is_a_miss():
    hit = ExpectationOutcome("pass", 15.0)
    run = RealRun("live", "", sample(hit, leaders="two in term 3"), {"live": {}})
    found = evaluate(SCENARIO, [sample(seed) for seed in SEEDS], [run])
    assert (found.expectations[0].predicted, found.predicted) == (True, False)
    assert "two in term 3" in found.differences[0].text


def test_a_stack_that_only_a_real_swarm_refuses_is_a_miss():
    outcomes = {
        "x": ExpectationOutcome("pass", 15.0),
        "deployed": ExpectationOutcome("fail", None, "refused"),
    }
    run = RealRun("docker", "", Sample(outcomes, {}, NOTHING, ()), {"live": {}})
    found = evaluate_predictions(SCENARIO, [sample(seed) for seed in SEEDS], [run], {})
    assert [(one.name, one.predicted) for one in found] == [("x", True), ("deployed", False)]


@pytest.mark.parametrize(
    ("expectation", "unit", "tolerance"),
    [
        ("leader_elected: 25s", "s", TIMER),
        ("running: {service: web, exactly: 1, within: 9s}", "s", WORK),
        ("running: {service: web, exactly: 1}", "", EXACT),
        ("availability: {service: web, max_downtime: 1s}", "s", WORK),
        ("availability: {service: web, max_downtime: 1s, min: 50%}", "%", EXACT),
        ("availability: {service: web, failed_requests: 3}", "requests", Tolerance(10, 20, 0.1)),
        ("availability: {service: web, failed_requests: 1%}", "%", Tolerance(1, 2, 0.1)),
        ("availability: {service: web, failed_requests: 3, latency: {p50: 1s}}", "s", LATENCY),
    ],
)
def test_each_kind_of_value_has_its_unit_and_tolerance(expectation, unit, tolerance):
    scenario = load_scenario(f"{HEAD}traffic: [{{to: web, rate: 20/s}}]\nexpect: [{expectation}]")
    assert build_measure(scenario.expect[0].check, scenario, 50.0) == (unit, tolerance)
