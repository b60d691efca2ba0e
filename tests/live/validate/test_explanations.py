"""The numbers and the reasons that `validate` gives for a miss agree with the miss."""

from dataclasses import replace

import pytest

from simswarm.live.compare.history import History
from simswarm.live.compare.tolerances import EXACT, LATENCY, WORK
from simswarm.live.validate.formatting import format_validation_report
from simswarm.live.validate.prediction import Measure
from simswarm.live.validate.runs import ExpectationOutcome, RealRun, Sample, find_abandoned_services
from simswarm.live.validate.spans import Span, measure_spans
from simswarm.live.validate.validation import evaluate
from simswarm.scenario.loading.load import load_scenario
from tests.report.records import record

SCENARIO = load_scenario(
    "simswarm: 1\nstack: {services: {web: {image: 'x:1'}}}\n"
    "expect: [{name: x, converged: {within: 22s}}]"
)
NOTHING = History("", (), (), (), (), (), frozenset(), 25.0)
SEED = Sample({"x": ExpectationOutcome("pass", 5.0)}, {}, NOTHING, (Span("start", 0.6),))
NEVER = ExpectationOutcome("fail", None, "not converged (web 1/2) within 22 s", waited=18.0)
WEB = frozenset({"web"})


def report(outcome, abandoned=frozenset(), seed=SEED):
    sample = Sample({"x": outcome}, {}, NOTHING, (Span("start", 1.2),), abandoned)
    run = RealRun("docker", "", sample, {"live": {}}, load=3.0)
    found = evaluate(SCENARIO, [seed] * 20, [run])
    return "\n".join(format_validation_report(found, everything=False))


@pytest.mark.parametrize(("waited", "shown"), [(18.0, "fail > 22 s"), (40.0, "fail > 40 s")])
def test_the_lower_bound_of_a_failed_convergence_is_at_least_its_deadline(waited, shown):
    text = report(replace(NEVER, waited=waited))
    assert shown in text
    assert "> N s      still unknown when the run ended" in text


def test_an_undecided_convergence_keeps_its_lower_bound():
    assert "undecided > 18 s" in report(replace(NEVER, verdict="undecided"))


@pytest.mark.parametrize(
    "outcome", [NEVER, ExpectationOutcome("fail", None, "web runs 1 task at the end")]
)
def test_no_delay_is_blamed_for_a_replica_that_is_missing_for_good(outcome):
    text = report(outcome, WEB)
    assert "docker: Swarm didn't replace a task of web that had ended" in text
    assert "starting a container" not in text
    assert "overloaded" not in text


@pytest.mark.parametrize(
    ("outcome", "real", "simulated"),
    [
        (NEVER, frozenset(), frozenset()),
        (NEVER, WEB, WEB),
        (ExpectationOutcome("fail", 23.0), WEB, set()),
    ],
)
def test_a_delay_is_blamed_if_no_lost_replica_explains_the_miss(outcome, real, simulated):
    text = report(outcome, real, replace(SEED, abandoned=simulated))
    assert "starting a container took 1.2 s" in text
    assert "overloaded" in text
    assert ("didn't replace" in text) is (real != simulated)


def task(state, desired, error=""):
    return {"state": state, "desired_state": desired, "error": error}


@pytest.mark.parametrize(
    ("tasks", "is_abandoned"),
    [
        ([task("complete", "shutdown")], True),
        ([task("failed", "shutdown"), task("ready", "ready")], False),
        ([task("failed", "shutdown"), task("starting", "running")], False),
        ([task("failed", "shutdown", "dockerexec: unhealthy container")], False),
        ([], False),
    ],
)
def test_a_service_is_abandoned_if_an_ended_task_has_no_successor(tasks, is_abandoned):
    result = {"services": {"web": {"replicas": 1, "tasks": tasks}}}
    assert find_abandoned_services(result) == (WEB if is_abandoned else set())


@pytest.mark.parametrize(
    ("measure", "numbers", "text"),
    [
        (Measure("s", WORK), (3.9, 0.2, 2.9), "3.9 s is outside 0.2..2.9 s"),
        (Measure("s", WORK), (7.6004, 4.0, 7.6), "7.6004 s is outside 4.0000..7.6000 s"),
        (Measure("s", LATENCY), (0.1502, 0.0, 0.15), "0.1502 s is outside 0..0.15 s"),
        (Measure("%", EXACT), (99.97, 100.0, 100.0), "99.97% is outside 100%"),
        (Measure("requests", WORK), (21.0, 0.0, 20.96), "21 is outside 0..20.96"),
    ],
)
def test_a_value_outside_a_range_differs_from_its_ends(measure, numbers, text):
    assert measure.describe_outlier(*numbers) == text


def test_the_report_shows_a_narrow_miss_with_enough_digits():
    assert "3.97 s is outside 4.00..7.50 s" in report(ExpectationOutcome("pass", 3.97))


def find_reasons(simulated, in_docker, seconds, load=0.0):
    """Return the reasons for a Docker run that took `seconds`, where 5 s were simulated."""
    seed = replace(SEED, spans=simulated)
    sample = Sample({"x": ExpectationOutcome("pass", seconds)}, {}, NOTHING, in_docker)
    stubs = frozenset({"x:1"})
    runs = [
        RealRun("live", "", seed, {"live": {}}, stub_images=stubs),
        RealRun("docker", "", sample, {"live": {}}, stub_images=stubs, load=load),
    ]
    return evaluate(SCENARIO, [seed] * 20, runs).reasons


@pytest.mark.parametrize(
    ("quantity", "real", "cause"),
    [
        ("healthy", 1.7, "its health check ran earlier"),
        ("listen", 1.7, "it was faster"),
        ("stop", 1.7, "it was faster"),
        ("healthy", 9.0, "the machine was too busy"),
        ("exit", 9.0, "the machine was too busy"),
    ],
)
def test_a_busy_machine_is_blamed_only_for_a_stub_that_was_slower(quantity, real, cause):
    reasons = find_reasons((Span(quantity, 5.0, "x:1"),), (Span(quantity, real, "x:1"),), 12.0)
    (reason,) = [reason for reason in reasons if reason.startswith("the stub")]
    assert cause in reason
    assert ("too busy" in reason) is (real > 5.0)


@pytest.mark.parametrize(
    ("starts", "seconds", "is_explained"),
    [
        ([7.0], 10.5, True),
        ([5.5, 5.5, 5.5], 10.5, True),
        ([5.5], 10.5, False),
        ([4.0], 10.5, False),
        ([0.5], 10.5, False),
        ([0.5], 2.0, True),
        ([7.0], 2.0, False),
    ],
)
def test_calibration_comes_before_a_bug_report_if_measured_times_cover_the_miss(
    starts, seconds, is_explained
):
    real = tuple(Span("start", start) for start in starts)
    last = find_reasons((Span("start", 3.5),), real, seconds)[-1]
    assert ("calibrate first" in last) is is_explained
    assert ("model of Swarm differs" in last) is not is_explained


def test_the_times_of_an_overloaded_machine_are_no_reason_to_calibrate():
    reasons = find_reasons((Span("start", 3.5),), (Span("start", 7.0),), 10.5, load=2.0)
    assert "measure again without the overload" in reasons[-1]
    assert not any("calibrate" in reason for reason in reasons)


def test_a_slow_stub_is_no_reason_to_calibrate():
    reasons = find_reasons((Span("listen", 1.0, "x:1"),), (Span("listen", 9.0, "x:1"),), 10.5)
    assert "calibrate first" not in reasons[-1]


def assigned(t, desired):
    task = {"task": "t", "service": "web", "image": "x:1"}
    return record(t, "m1", "task.state", **task, assigned="w1", to="assigned", desired=desired)


@pytest.mark.parametrize(
    ("other", "exits"),
    [
        (assigned(4.1, "shutdown"), [3.0]),
        (assigned(3.0, "shutdown"), []),
        (record(3.0, "w1", "engine.health", task="t", healthy=False), []),
        (record(3.0, "", "event"), []),
    ],
)
def test_an_exit_is_timed_only_if_the_container_ended_by_itself(other, exits):
    container = [
        record(t, "w1", "engine.container", task="t", action=action)
        for t, action in ((0.5, "create"), (1.0, "start"), (4.0, "die"))
    ]
    spans = measure_spans(
        sorted([assigned(0.0, "running"), other, *container], key=lambda entry: entry.t_ns)
    )
    assert [span.seconds for span in spans if span.quantity == "exit"] == exits


def test_the_report_names_the_value_of_an_availability_expectation():
    scenario = load_scenario(
        "simswarm: 1\nstack: {services: {web: {image: 'x:1'}}}\n"
        "expect: [{name: x, availability: {service: web, max_downtime: 9s}}]"
    )
    found = evaluate(scenario, [SEED] * 20, [RealRun("docker", "", SEED, {"live": {}})])
    assert "value      x: the longest downtime" in format_validation_report(found, everything=False)
