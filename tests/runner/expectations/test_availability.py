"""The `availability` expectation: separate flows, downtime, and limits of measurement."""

from __future__ import annotations

from collections.abc import Callable

import pytest

import simswarm
from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.runner import ScenarioRunner
from simswarm.runner.state.requests import RequestLog
from simswarm.scenario.loading.load import check, load_locked, load_scenario
from simswarm.scenario.model.applications import Application
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.base.time import MILLISECOND, SECOND
from tests.runner.expectations.harness import Stage

Fails = Callable[[float], bool]


def never(time: float) -> bool:
    return False


def between(start: float, end: float) -> Fails:
    return lambda time: start <= time < end


def staged(limits: dict, **flows: dict) -> Stage:
    """Return a stage on which web runs, with these flows and one `availability`."""
    stage = Stage()
    stage.view.flows = {
        name: Flow.model_validate({"to": "web"} | flow) for name, flow in flows.items()
    }
    stage.expect(availability=limits if "flow" in limits else {"service": "web"} | limits)
    stage.deploy(1)
    stage.up(1)
    stage.look()
    return stage


def send(stage: Stage, name: str, fails: Fails, to: Callable = lambda time: ("web",)) -> None:
    """Send a flow's requests for 20 s; each takes 10 ms or fails."""
    for sent in range(0, 20 * SECOND, stage.view.flows[name].rate.interval):
        services, latency = to(sent / SECOND), None if fails(sent / SECOND) else 10 * MILLISECOND
        stage.view.requests.begin(name, services, sent)
        stage.view.requests.add(name, services, sent, latency)


def judged(limits: dict, rate: str, fails: Fails) -> ExpectationResult:
    stage = staged(limits, users={"rate": rate})
    send(stage, "users", fails)
    return stage.end(20)


@pytest.mark.parametrize(
    ("limits", "message"),
    [
        ({"max_downtime": "0s"}, "down for 4.5 s for 'few' (at most 0 s, margin -4.5 s)"),
        ({"failed_requests": "5%"}, "10 of 40 requests of 'few' failed (25%, at most 5%)"),
        ({"failed_requests": 9}, "10 failed requests of 'few' (at most 9)"),
        (
            {"latency": {"p90": "1s"}},
            "p90 of latencies of 'few' exceeds the limit, because 10 of 40",
        ),
    ],
)
def test_a_flow_that_works_does_not_hide_one_that_fails(limits, message):
    found = {}
    for flow in (None, "many", "few"):
        stage = staged(
            limits | ({"flow": flow} if flow else {}), many={"rate": "50/s"}, few={"rate": "2/s"}
        )
        send(stage, "many", never)
        send(stage, "few", between(5, 10))
        found[flow] = stage.end(20)
    assert [one.verdict for one in found.values()] == ["fail", "pass", "fail"]
    assert found[None].message.startswith(message)


@pytest.mark.parametrize(
    ("rate", "limit", "fails", "verdict"),
    [
        ("100/s", "100ms", between(5, 5.9), "fail"),
        ("100/s", "1s", between(5, 5.9), "pass"),
        ("100/s", "0s", between(5, 5.9), "fail"),
        ("100/s", "0s", lambda time: round(time * 100) % 6 != 0, "pass"),
        ("1/s", "0s", between(5, 7), "fail"),
        ("1/s", "0s", never, "pass"),
        ("1/s", "1s", between(5, 7), "undecided"),
        ("1/s", "3s", between(5, 7), "pass"),
        ("30/m", "0s", never, "undecided"),
        ("5/s", "100ms", never, "undecided"),
        ("6/m", "1s", between(5, 15), "undecided"),
        ("6/m", "1s", between(0, 15), "fail"),
    ],
)
def test_downtime_is_evaluated_as_finely_as_the_requests_allow(rate, limit, fails, verdict):
    assert judged({"max_downtime": limit}, rate, fails).verdict == verdict


@pytest.mark.parametrize(("limit", "verdict"), [("1%", "pass"), ("0.9%", "fail")])
def test_a_share_is_evaluated_over_the_whole_window(limit, verdict):
    found = judged({"failed_requests": limit}, "10/s", between(0, 0.2))
    assert (found.verdict, found.measured) == (verdict, 1)


def test_a_share_is_not_evaluated_on_a_part_of_its_window():
    found = judged({"failed_requests": "1%", "during": "0s..1h"}, "10/s", between(0, 10))
    assert (found.verdict, found.partial) == ("undecided", True)


def test_failed_requests_are_slower_than_any_limit():
    assert judged({"latency": {"p50": "1h"}}, "10/s", between(0, 10)).verdict == "pass"
    found = judged({"latency": {"p50": "1h"}}, "10/s", between(0, 10.1))
    assert (found.verdict, found.measured, found.waited) == ("fail", None, 5)


@pytest.mark.parametrize(("limited", "is_said"), [("other", True), ("web", False)])
def test_a_verdict_on_latency_says_if_no_capacity_is_set(limited, is_said):
    stage = staged({"latency": {"p99": "1s"}}, users={"rate": "1/s"})
    stage.view.applications = {limited: Application(capacity=1)}
    send(stage, "users", never)
    assert ("no capacity is set" in stage.end(20).message) is is_said


@pytest.mark.parametrize(
    ("limits", "failed"), [({}, 20), ({"flow": "live"}, 140), ({"service": "green"}, 120)]
)
def test_requests_to_a_selector_count_for_the_service_that_it_chose(limits, failed):
    stage = staged(
        {"failed_requests": 0} | limits, live={"to": "labels.live==true", "rate": "10/s"}
    )
    send(stage, "live", between(3, 17), lambda time: ("green" if 4 <= time < 16 else "web",))
    assert stage.end(20).measured == failed


def test_the_time_in_which_a_selector_chose_another_service_is_no_downtime():
    stage = staged({"max_downtime": "2s"}, live={"to": "labels.live==true", "rate": "10/s"})
    send(stage, "live", between(3, 17), lambda time: ("green" if 4 <= time < 16 else "web",))
    assert stage.end(20).measured == pytest.approx(0.9)


@pytest.mark.parametrize(
    ("limits", "fails", "verdict"),
    [
        ({"failed_requests": 0}, never, "undecided"),
        ({"failed_requests": 0}, between(1, 2), "fail"),
        ({"failed_requests": 0, "during": "0s..5s"}, never, "pass"),
        ({"latency": {"p99": "1s"}}, never, "undecided"),
        ({"max_downtime": "2s"}, never, "undecided"),
        ({"max_downtime": "10s"}, never, "pass"),
    ],
)
def test_requests_that_were_not_sent_confirm_nothing(limits, fails, verdict):
    stage = staged(limits, users={"rate": "1/s"})
    send(stage, "users", fails)
    for second in range(5, 9):
        stage.view.requests.skip("users", ("web",), second * SECOND, "its client api didn't run")
    found = stage.end(20)
    reason = "requests of 'users' were not sent from 5.0 s to 8.0 s: its client api didn't run"
    assert (found.verdict, found.message == reason) == (verdict, verdict == "undecided")


def test_skipped_requests_take_no_memory_each():
    log = RequestLog()
    for time in range(0, 1000, 2):
        log.skip(time, "overload")
        log.begin(time + 1)
    assert log.skipped(0, SECOND) == [(0, 998, "overload")]


def test_a_request_that_ends_late_counts_when_it_was_sent():
    stage = staged({"max_downtime": "1s", "during": "0s..5s"}, users={"rate": "1/s"})
    log = stage.view.requests.log("users", "web")
    for second in range(1, 8):
        log.begin(second * SECOND)
    for second, latency in ((1, 5), (6, 7), (7, None), (2, None), (4, None), (5, None), (3, None)):
        log.add(second * SECOND, latency)
        stage.look()
    assert stage.end(20).measured == 2


# ── whole runs ───────────────────────────────────────────────────────────────────────────────

WEB = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: "web:1"
      ports: ["80:80"]
      deploy: {placement: {constraints: [node.role == worker]}, update_config: {order: start-first}}
"""
NO_FAILURE = "expect: [availability: {service: web, failed_requests: 0}, at_end: time == 4.0]\n"


def test_requests_that_are_in_flight_at_the_end_are_waited_for_and_no_event_fires():
    run = simswarm.run(
        f"{WEB}{NO_FAILURE}until: 4s\nevents: [{{at: 5s, crash: w1}}]\n"
        "applications: {web: {takes: 70s}}\ntraffic: [{to: web, rate: 1/s, timeout: 2m}]"
    )
    assert [(expectation.verdict, expectation.partial) for expectation in run.expectations] == [
        ("pass", False)
    ] * 2
    assert 73 < run.result["simulated_seconds"] < 75


def test_an_outage_just_before_the_end_fails_and_replays():
    run = simswarm.run(
        f"{WEB}{NO_FAILURE}until: 4s\nevents: [{{at: 3s, crash: w1}}]\n"
        "traffic: [{to: web, rate: 5/s, entry: m1}]"
    )
    assert (run.expectations[0].verdict, run.expectations[0].measured) == ("fail", 5)
    assert ScenarioRunner(load_locked(run.lock())).run().digest == run.digest


@pytest.mark.parametrize(("limit", "verdict"), [("20s", "fail"), ("40s", "pass")])
def test_a_run_continues_while_no_container_listens(limit, verdict):
    (found,) = simswarm.run(
        f'{WEB}images: {{"web:2": {{listen: 30s}}}}\n'
        'events: [{at: 1s, update: {service: web, image: "web:2"}}]\n'
        f"expect: [availability: {{service: web, max_downtime: {limit}}}]"
    ).expectations
    assert found.verdict == verdict
    assert 25 < found.measured < 30
    assert "because no container listens" in found.message


def test_a_run_continues_while_requests_hang():
    (found,) = simswarm.run(
        f"{WEB}traffic: [{{to: web, rate: 1/s, entry: m1, timeout: 20s}}]\n"
        "events: [{at: 2s, link: {loss: 100%, only: overlay}}]\n"
        "expect: [availability: {service: web, max_downtime: 65s}]"
    ).expectations
    assert found.verdict == "fail"


CHAIN = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 3}
stack:
  services:
    web: {image: "web:1", deploy: {placement: {constraints: [node.role == manager]}}}
    api: {image: "api:1", deploy: {placement: {constraints: [node.role == manager]}}}
    db: {image: "db:1", deploy: {mode: global, placement: {constraints: [node.role == worker]}}}
    cache: {image: "db:1", deploy: {placement: {constraints: [node.role == manager]}}}
applications: {web: {calls: [api]}, api: {calls: [%s]}, db: {state: %s}}
events: [{at: 1s, %s}]
expect: [availability: {service: web, max_downtime: 0s}]
until: 6s
"""


@pytest.mark.parametrize(
    ("call", "state", "event", "cause"),
    [
        ("db", "none", "crash: workers", "db is down"),
        ("{to: db, optional: true}", "none", "crash: workers", ""),
        ("{any_of: [db, cache]}", "none", "crash: workers", ""),
        ("{any_of: [db, tasks.db]}", "none", "crash: workers", "db is down"),
        ("tasks.db", "none", "crash: [w1, w2]", ""),
        ("db", "quorum", "crash: w1", ""),
        ("db", "quorum", "crash: [w1, w2]", "db has no quorum"),
        ("db", "quorum", "drain: [w1, w2]", "db has no quorum"),
        ("db", "quorum", "partition: [[m1, w1], [w2], [w3]]", "db has no quorum"),
        ("db", "quorum", "link: {loss: 100%, only: overlay}", "api can't reach db"),
    ],
)
@pytest.mark.slow
def test_without_traffic_a_service_is_down_with_what_it_must_call(call, state, event, cause):
    (found,) = simswarm.run(CHAIN % (call, state, event)).expectations
    assert found.verdict == ("fail" if cause else "pass")
    assert cause in found.message


def test_a_flow_to_an_alias_counts_for_its_service():
    text = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: "web:1", networks: {front: {aliases: [www]}}}}, networks: {front: }}
traffic: [{to: www, rate: 2/s, via: vip, from: m1}]
expect: [availability: {service: web, failed_requests: 0%}]
until: 2s
"""
    assert simswarm.run(text).expectations[0].message == "0 of 4 requests failed (0%, at most 0%)"


@pytest.mark.parametrize(
    ("limits", "message"),
    [
        ("max_downtime: 0s", "an 'availability' expectation requires 'service' or 'flow'"),
        ("service: web, failed_requests: 0.1", "a percentage needs a % sign, such as 5% or 0.1%"),
        ("service: web, failed_requests: -1", "expected at least 0, found -1"),
    ],
)
def test_wrong_limits_are_refused(limits, message):
    text = f"{WEB}traffic: [{{to: web, rate: 1/s}}]\nexpect: [availability: {{{limits}}}]"
    assert [one.message for one in check(text) if one.code.startswith("E")] == [message]
    load_scenario(text.replace(limits, "service: web, failed_requests: 0.1%"), runnable=True)
