"""Requests that a live run can't measure never decide a verdict (tested in simulation)."""

from __future__ import annotations

import pytest

from simswarm.runner.runner import play
from simswarm.runner.traffic.flows import TrafficRunner
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND

SCENARIO = """
simswarm: 1
begin: converged
until: 10s
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: web, ports: [{target: 80, published: 80, mode: host}]}}}
traffic: [{name: f, to: web, via: host, rate: 10/s, port: PORT, balancer: perfect}]
events: [EVENTS]
expect: [EXPECTATION]
"""
OPEN, CLOSED = 80, 81


def judge(monkeypatch, expectation, port=OPEN, missed=(4, 6), events=""):
    """Judge 100 requests, of which those between two seconds are missed."""

    def why(traffic, state, request):
        return "it rained" if missed[0] <= traffic._world.t / SECOND < missed[1] else ""

    monkeypatch.setattr(TrafficRunner, "_explain_unmeasurable", why)
    text = SCENARIO.replace("EXPECTATION", expectation).replace("PORT", str(port))
    return play(load_scenario(text.replace("EVENTS", events)))


@pytest.mark.parametrize(
    ("limit", "port", "verdict"),
    [
        ("failed_requests: 19", OPEN, "undecided"),
        ("failed_requests: 20", OPEN, "pass"),
        ("failed_requests: 79", CLOSED, "fail"),
        ("failed_requests: 80", CLOSED, "undecided"),
        ("failed_requests: 19%", OPEN, "undecided"),
        ("failed_requests: 21%", OPEN, "pass"),
        ("failed_requests: 79%", CLOSED, "fail"),
        ("failed_requests: 81%", CLOSED, "undecided"),
        ("latency: {p50: 1s}", OPEN, "pass"),
        ("latency: {p99: 1s}", OPEN, "undecided"),
        ("latency: {p50: 1ms}", OPEN, "fail"),
        ("max_downtime: 0s", OPEN, "undecided"),
        ("max_downtime: 3s", OPEN, "pass"),
        ("max_downtime: 3s", CLOSED, "fail"),
        ("max_downtime: 5s", CLOSED, "undecided"),
        ("failed_requests: 0, during: 6s..9s", OPEN, "pass"),
    ],
)
@pytest.mark.slow
def test_a_verdict_holds_whatever_became_of_the_missed_requests(monkeypatch, limit, port, verdict):
    (result,) = judge(monkeypatch, f"{{availability: {{flow: f, {limit}}}}}", port).expectations
    assert result.verdict == verdict, result.message
    assert ("20 requests of 'f' went unmeasured: it rained" in result.message) == (
        verdict == "undecided"
    )


@pytest.mark.parametrize(("missed", "is_lower_bound"), [((0, 0), False), ((0, 11), True)])
def test_a_downtime_without_measured_requests_is_a_lower_bound(monkeypatch, missed, is_lower_bound):
    expectation = "{availability: {service: web, max_downtime: 0s}}"
    events = "{at: 1s, update: {service: web, force: true}}"
    (result,) = judge(monkeypatch, expectation, missed=missed, events=events).expectations
    assert result.verdict == "fail"
    assert (result.waited is not None) == is_lower_bound


def test_a_flow_that_was_never_sent_passes_no_limit(monkeypatch):
    expectation = "{availability: {service: web, failed_requests: 1000}}"
    run = judge(monkeypatch, expectation, missed=(0, 11))
    assert run.expectations[0].verdict == "undecided"
    assert "100 requests of 'f' went unmeasured: it rained" in run.result["warnings"]


@pytest.mark.parametrize(
    ("expectation", "verdict"),
    [
        ("never: flows.f.failed_requests > 0", "undecided"),
        ("at_end: flows.f.requests > 90", "undecided"),
        ("never: services.web.failed_requests > 0", "undecided"),
        ("at_end: flows.f.requests > 70", "pass"),
        ("at_end: flows.f.requests < 90", "undecided"),
        ("never: flows.f.requests > 70", "fail"),
        ("eventually: flows.f.requests == 10", "pass"),
        ("at_end: services.web.running == 1", "pass"),
    ],
)
def test_a_condition_is_undecided_once_it_counts_missed_requests(monkeypatch, expectation, verdict):
    (result,) = judge(monkeypatch, f"{{{expectation}}}").expectations
    assert result.verdict == verdict, result.message


def test_an_event_that_waits_for_missed_requests_leaves_the_run_undecided(monkeypatch):
    event = "{when: flows.f.requests > 90, remove: web}"
    (result,) = judge(monkeypatch, "{at_end: services.web.running == 1}", events=event).expectations
    assert result.verdict == "undecided"
    assert result.message.startswith("the condition of an event counts requests")
