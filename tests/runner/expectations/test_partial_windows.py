"""A run covers the windows of its expectations, or says that it has measured only a part."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.job import Cell, Job, run_job
from simswarm.sweeps.sweep import build_summary_rows, summarise

BASE = """
simswarm: 1
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", ports: ["80:80"]}}}
"""
SLOW_UPDATE = f"""{BASE}
images: {{"web:2": {{listen: 30s}}}}
traffic: [{{to: web, rate: 2/s}}]
events: [{{id: up, at: 10s, update: {{service: web, image: "web:2"}}}}]
expect: [availability: {{service: web, failed_requests: 0, during: up..up + 40s}}]
"""
EVENTS = "events: [{id: calm, at: 10s, for: 20s, link: {from: m1, to: w1, latency: 1ms}}]\n"
IN_WINDOWS = [
    "running: {service: web, at_least: 1, during: WINDOW}",
    "spread: {service: web, by: node, max_difference: 1, during: WINDOW}",
    "placement: {service: web, only: [m1, w1], during: WINDOW}",
    "exposure: {secret: key, only: [m1], during: WINDOW}",
    "raft: {leader_changes: 0, during: WINDOW}",
    "availability: {service: web, max_downtime: 1s, during: WINDOW}",
    "{always: services.web.running == 1, during: WINDOW}",
    "{never: services.web.running == 0, during: WINDOW}",
]


def expecting(expectations: list[str], until: str | None) -> list[dict]:
    text = BASE.replace("workers: 1", "workers: 1, existing: {secrets: [key]}") + EVENTS
    done = simswarm.run(f"{text}expect: [{', '.join(expectations)}]", until=until)
    return done.result["expectations"]


def test_a_failing_run_lasts_to_the_end_of_the_window():
    (found,) = simswarm.run(SLOW_UPDATE).expectations
    (whole,) = simswarm.run(SLOW_UPDATE, until="70s").expectations
    assert found == whole
    assert found.measured > 60


def test_a_failure_in_a_part_of_the_window_is_a_failure_and_partial():
    (found,) = simswarm.run(SLOW_UPDATE, until="20s").result["expectations"]
    assert (found["verdict"], found["partial"]) == ("fail", True)
    assert found["message"].startswith("the run ended 30 s before the window did; partial result: ")


@pytest.mark.parametrize("window", ["calm", "10s..30s", "calm..calm + 20s"])
@pytest.mark.parametrize(
    ("until", "expected"),
    [
        ("5s", ("undecided", True)),
        ("29s", ("undecided", True)),
        ("30s", ("pass", None)),
        (None, ("pass", None)),
    ],
)
@pytest.mark.slow
def test_nothing_passes_on_a_part_of_its_window(window, until, expected):
    found = expecting([one.replace("WINDOW", window) for one in IN_WINDOWS], until)
    assert [(one["verdict"], one.get("partial")) for one in found] == [expected] * len(IN_WINDOWS)


@pytest.mark.parametrize("timing", ["after: calm + 30s", "after: calm + 30s, within: 5s"])
def test_a_check_that_has_not_begun_is_undecided(timing):
    checks = [
        f"leader_elected: {{{timing}}}",
        f"converged: {{{timing}}}",
        f"running: {{service: web, at_least: 1, {timing}}}",
        f"{{eventually: services.web.running == 1, {timing}}}",
    ]
    found = expecting(checks, "20s")
    assert {(one["verdict"], one.get("partial")) for one in found} == {("undecided", True)}
    assert {one["verdict"] for one in expecting(checks, None)} == {"pass"}


def test_the_window_of_a_nemesis_can_be_cut_short_too():
    nemesis = "nemesis: {between: 5s..40s, every: 10s, for: 2s}"
    text = f"{BASE}{nemesis}\nexpect: [raft: {{committed_lost: 0, during: nemesis}}]"
    (found,) = simswarm.run(text, until="20s").expectations
    assert (found.verdict, found.partial) == ("undecided", True)


def test_an_interrupted_run_has_partial_results_except_for_windows_that_were_over():
    checks = [
        f"running: {{service: web, at_least: 2, during: {one}}}"
        for one in ("1s..5s", "1s..9s", "1s..end")
    ]
    runner = ScenarioRunner(load_scenario(f"{BASE}expect: [{', '.join(checks)}]"))
    runner.form()
    runner.advance(6 * 10**9)
    runner.interrupt()
    found = runner.finish().expectations
    assert [(one.verdict, one.partial) for one in found] == [
        ("fail", False),
        ("fail", True),
        ("fail", True),
    ]
    assert found[2].message.startswith("the run was interrupted; partial result: ")


def test_a_percentile_is_not_evaluated_on_a_part():
    text = SLOW_UPDATE.replace("failed_requests: 0, during: up", "latency: {p99: 1us}, during: 5s")
    assert simswarm.run(text, until="11s").verdict == "undecided"
    assert simswarm.run(text).verdict == "fail"


def test_a_sweep_keeps_partial_values_out_of_its_quantiles():
    cells = [Cell((("until", until),)) for until in ("20s", "50s")]
    jobs = [Job(SLOW_UPDATE, cell, n, (1,), ("availability",)) for n, cell in enumerate(cells)]
    rows = [row for job in jobs for row in run_job(job)]
    assert [row["availability.partial"] for row in rows] == [True, False]
    part, whole = build_summary_rows(summarise(cells, rows, ["availability"]))
    assert (part["availability.partial"], part["availability.p50"]) == (1, None)
    assert (whole["availability.partial"], whole["availability.p50"]) == (
        0,
        rows[1]["availability"],
    )


def test_a_window_that_begins_after_the_run_says_so():
    scenario = (
        "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 2s\n"
        "expect: [{always: time > 0, during: 5s..end}]\n"
    )
    (result,) = simswarm.run(scenario).expectations
    assert result.verdict == "undecided"
    assert "before the window began, at 5.0 s" in result.message


def test_a_shortfall_that_deepens_later_names_its_beginning():
    scenario = (
        "simswarm: 1\ncluster: {managers: 1, workers: 0}\nbegin: converged\nuntil: 15s\n"
        "stack: {services: {web: {image: 'web:1', deploy: {replicas: 3}}}}\n"
        "events: [{at: 1s, scale: {web: 2}}, {at: 10s, scale: {web: 1}}]\n"
        "expect: [running: {service: web, at_least: 3, during: 0s..end}]\n"
    )
    (result,) = simswarm.run(scenario).expectations
    assert "1 at 13." in result.message
    assert "all violations from 4." in result.message


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_run_that_counts_failed_requests_continues_while_some_of_them_fail(seed):
    # The new task is running, so the swarm has converged, but it refuses its share for 30 s.
    scenario = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", ports: ["80:80"], deploy: {replicas: 3}}}}
images: {"web:1": {listen: 30s}}
traffic: [{to: web, rate: 5/s}]
events: [{at: 1s, scale: {web: 4}}]
expect: [availability: {service: web, failed_requests: 30}]
"""
    (found,) = simswarm.run(scenario, seed=seed).expectations
    (whole,) = simswarm.run(scenario, seed=seed, until="70s").expectations
    assert (found.verdict, found.measured) == ("fail", whole.measured)
