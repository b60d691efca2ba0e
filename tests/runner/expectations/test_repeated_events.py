"""An expectation judges every occurrence of an event with `every`."""

import pytest

import simswarm
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND

MANAGERS = "simswarm: 1\ncluster: {managers: 3, workers: 0}\n"
WEB = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
images: {"web:1": {pull: 0s, start: 500ms}}
stack:
  services:
    web:
      image: "web:1"
      volumes: ["data:/data"]
      deploy: {placement: {constraints: [node.role == worker]}, update_config: {monitor: 1s}}
  volumes: {data: {}}
"""
TICK = "{id: tick, every: {period: 10s, times: 3}, note: tick}"


def run(head: str, events: str, expectation: str, until: str = ""):
    end = f"until: {until}\n" if until else ""
    return simswarm.run(f"{head}events: [{events}]\nexpect: [{expectation}]\n{end}")


def judge(head: str, events: str, expectation: str, until: str = ""):
    (result,) = run(head, events, expectation, until).expectations
    return result


def test_a_second_crash_that_ends_the_quorum_fails_and_is_named():
    loss = "{id: loss, every: {period: 1m, times: 2}, crash: leader}"
    done = run(MANAGERS, loss, "leader_elected: {after: loss, within: 45s}")
    (result,) = done.expectations
    failure = "occurrence 2 of 'loss', at 120.0 s: no leader within 45 s"
    assert (result.verdict, result.message) == ("fail", f"{failure}; 1 of 2 occurrences failed")
    assert [record.get("message") for record in done.trace.records("expect")] == [failure]
    assert done.result["marks"] == {"loss": 60}


@pytest.mark.parametrize("within", [", within: 35s", ""])
@pytest.mark.slow
def test_the_measured_value_is_the_worst_of_separate_events(within):
    crash = "crash: leader, for: 25s"
    separate = run(
        MANAGERS,
        ", ".join(f"{{id: e{n}, at: {40 * n}s, {crash}}}" for n in (1, 2, 3)),
        ", ".join(f"leader_elected: {{after: e{n}{within}}}" for n in (1, 2, 3)),
    )
    times = [result.measured for result in separate.expectations]
    repeated = f"{{id: loss, every: {{period: 40s, times: 3}}, {crash}}}"
    result = judge(MANAGERS, repeated, f"leader_elected: {{after: loss{within}}}")
    assert (result.verdict, result.measured) == ("pass", max(times))
    assert max(times) > times[0]


@pytest.mark.parametrize(
    ("window", "times_outside", "times_inside"),
    [
        ("nap", (15, 25), (11, 21)),
        ("tick..tick + 2s", (25,), (31,)),
        ("tick + 4s..tick + 6s", (21,), (25,)),
        ("tick..tock", (27,), (23, 33)),
        ("tock..tick", (23,), (27,)),
        ("tick..25s", (26,), (24,)),
        ("12s..tick", (21,), (19,)),
    ],
)
@pytest.mark.slow
def test_each_occurrence_has_its_own_window(window, times_outside, times_inside):
    events = (
        f"{TICK}, {{id: nap, every: {{period: 10s, times: 3}}, pause: m3, for: 2s}}, "
        "{id: tock, every: {period: 10s, start: 15s, times: 3}, note: tock}"
    )
    for verdict, times in (("pass", times_outside), ("fail", times_inside)):
        for time in times:
            never = f"{{never: 'time >= {time} && time < {time + 1}', during: {window}}}"
            assert judge(MANAGERS, events, never, "40s").verdict == verdict, time


@pytest.mark.parametrize(
    "expectation",
    [
        "converged: {after: tick, within: 2s, stable: 1s}",
        "running: {service: web, at_least: 1, seen_by: engines, after: tick, within: 2s}",
        "running: {service: web, at_least: 1, seen_by: engines, during: tick..tick + 3s}",
        "availability: {service: web, max_downtime: 1s, during: tick..tick + 3s}",
        "{eventually: services.web.healthy == 1, after: tick + 1s, within: 1s}",
        "{always: services.web.healthy == 1, during: tick..tick + 3s}",
    ],
)
@pytest.mark.slow
def test_only_the_last_occurrence_fails(expectation):
    assert judge(WEB, TICK, expectation, "40s").message.endswith("3 of 3 occurrences passed")
    result = judge(WEB, f"{TICK}, {{at: 29s, crash: workers}}", expectation, "40s")
    assert result.verdict == "fail"
    assert result.message.startswith("occurrence 3 of 'tick', at 30.0 s: ")


def test_a_later_window_knows_who_wrote_the_data_before_the_previous_occurrence():
    events = f"{TICK}, {{at: 5s, drain: workers}}, {{at: 21s, activate: NODE}}"
    kept = "data_kept: {service: web, during: tick..tick + 8s}"
    results = [judge(WEB, events.replace("NODE", node), kept, "40s") for node in ("w1", "w2")]
    (failure,) = [result for result in results if result.verdict == "fail"]
    assert failure.message.endswith("2 of 3 occurrences failed")  # The task is missing in both.


@pytest.mark.parametrize("may_fail", ["", ", may_fail: true"])
@pytest.mark.parametrize(
    ("action", "expectation"),
    [
        (
            "update: {service: web, env: {A: b}}",
            "update: {service: web, state: completed, after: e}",
        ),
        ("crash: w1", "{always: time < 25, during: e..e + 5s}"),
        ("docker: network create -d overlay n", "{always: time < 25, during: e..e + 5s}"),
    ],
)
@pytest.mark.slow
def test_an_occurrence_that_did_nothing_is_skipped(action, expectation, may_fail):
    event = f"{{id: e, every: {{period: 15s, times: 2}}, {action}{may_fail}}}"
    done = run(WEB, event, expectation)
    assert done.expectations[0].message.endswith("1 of 2 occurrences passed, 1 skipped")
    assert [record.get("verdict") for record in done.trace.records("expect")] == ["pass"]


def test_an_idle_first_occurrence_does_not_hide_the_second():
    events = "{at: 1s, crash: m3, for: 15s}, {id: e, every: {period: 10s, times: 2}, crash: m3}"
    result = judge(MANAGERS, events, "{eventually: nodes.m3.up, after: e, within: 8s}")
    assert result.verdict == "fail"
    assert result.message.endswith("1 of 2 occurrences failed, 1 skipped")


def test_a_refused_command_is_judged_if_the_expectation_reads_its_response():
    event = "{id: e, every: {period: 5s, times: 2}, docker: network create -d overlay n}"
    succeeded = """{eventually: "events.e.error == ''", after: e + 1s, within: 1s}"""
    assert judge(MANAGERS, event, succeeded).message.startswith("occurrence 2 ")
    assert judge(MANAGERS, event, succeeded).verdict == "fail"


@pytest.mark.parametrize(
    ("expectation", "verdict", "ending"),
    [
        ("{eventually: time < 30, after: tick, within: 8s}", "pass", "1 skipped"),
        ("{always: time < 35, during: tick..tick + 8s}", "pass", "1 skipped"),
        ("{always: time < 31, during: tick..tick + 8s}", "fail", "1 of 3 occurrences failed"),
        ("{always: time < 35, during: tick..tick + 1m}", "undecided", "before the window did"),
    ],
)
def test_an_occurrence_that_outlasts_the_run_counts_only_if_decided(expectation, verdict, ending):
    result = judge(MANAGERS, TICK, expectation, "32s")
    assert result.verdict == verdict
    assert result.message.endswith(ending)


def test_a_crash_at_the_last_instant_is_skipped():
    loss = "{id: loss, every: 30s, crash: leader, for: 20s}"
    result = judge(MANAGERS, loss, "leader_elected: {after: loss}", "60s")
    assert result.message.endswith("1 of 2 occurrences passed, 1 skipped")


def test_a_doubtful_occurrence_prevents_a_pass():
    head = WEB.replace("managers: 1", "managers: 3")
    events = f"{TICK}, {{at: 29s, crash: all}}"
    result = judge(head, events, "{eventually: services.web.running >= 1, after: tick, within: 5s}")
    assert result.verdict == "undecided"
    assert result.message.startswith("occurrence 3 ")


def test_an_endless_event_lets_the_run_end():
    always = "{always: 'time >= 0', during: tick..tick + 5s}"
    done = run(MANAGERS, "{id: tick, every: 2s, note: tick}", always)
    assert done.expectations[0].verdict == "pass"
    assert done.result["simulated_seconds"] < 20


def test_each_patch_is_judged_from_its_own_completion():
    patch = "{id: p, every: {period: 1m, times: 2}, patch: {target: w1, down: 5s}}"
    assert judge(WEB, patch, "{eventually: time < 110, after: p, within: 1s}").verdict == "fail"
    unfinished = judge(WEB, patch, "{always: 'time > 0', during: p}", "122s")
    assert unfinished.message.endswith("1 of 2 occurrences passed, 1 skipped")


def test_an_interrupted_run_does_not_pass_on_its_first_occurrences():
    text = f"{MANAGERS}events: [{TICK}]\nexpect: [{{eventually: time > 0, after: tick}}]"
    runner = ScenarioRunner(load_scenario(text))
    runner.form()
    runner.advance(15 * SECOND)
    runner.interrupt()
    assert runner.finish().expectations[0].verdict == "undecided"
