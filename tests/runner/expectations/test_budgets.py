"""A budget's `during: EVENT` includes the recovery, and rows say what they have measured."""

from __future__ import annotations

import pytest

import simswarm

pytestmark = pytest.mark.slow

REBOOT = "{id: it, at: 10s, crash: running(web), for: 15s}"
ON_W1 = "node.hostname == w1"


def check(expectation, *events, constraint="node.role == worker", rest="", ports='["80:80"]'):
    """Check an expectation about a server that takes 30 s to get healthy, and has a volume."""
    (result,) = simswarm.run(f"""
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 2, zones: [a, b]}}
stack:
  services:
    web:
      image: web:1
      ports: {ports}
      volumes: ["data:/data"]
      healthcheck: {{test: check, interval: 10s, start_period: 1m}}
      deploy: {{placement: {{constraints: [{constraint}]}}}}
  volumes: {{data: {{}}}}
images: {{"web:1": {{healthy: 30s}}}}
events: [{", ".join(events)}]
expect: [{{{expectation}}}]
{rest}
""").expectations
    return result


def test_an_outage_counts_beyond_the_end_of_its_fault():
    result = check("availability: {service: web, max_downtime: 20s, during: it}", REBOOT)
    assert (result.verdict, round(result.measured)) == ("fail", 45)
    assert result.message.endswith("; the recovery after the event's end at 25.0 s counts too")


@pytest.mark.parametrize(
    ("between", "verdict"),
    [
        ("label: {w1: {unused: 'yes'}}", "pass"),
        ("note: hello", "fail"),
        ("docker: service ls", "fail"),
    ],
)
def test_the_next_event_ends_the_window_unless_it_only_observes(between, verdict):
    # The task is stopped when its node reconnects, some time after the partition.
    events = "{id: it, at: 1s, partition: [[w1]], for: 1m}", f"{{at: 61s, {between}}}"
    # Without clients, the task counts while its node is cut off.
    limit = "availability: {service: web, min: 1, during: it}"
    assert check(limit, *events, constraint=ON_W1, ports="[]").verdict == verdict


def test_an_instant_reboot_does_not_end_its_own_window():
    reboot = REBOOT.replace("15s", "0s")
    assert check("availability: {service: web, min: 1, during: it}", reboot).verdict == "fail"


@pytest.mark.parametrize("during", ["it", "it..it + 1s"])
def test_data_is_lost_in_the_window_of_the_cause_whenever_the_successor_starts(during):
    result = check(f"data_kept: {{service: web, during: {during}}}", REBOOT)
    assert (result.verdict, result.cause) == ("fail", "left behind")


@pytest.mark.parametrize(
    ("during", "rest", "advice"),
    [("it..it + 20s", "", "end it later, as with `..end`"), ("it", "until: 30s", "later `until`")],
)
@pytest.mark.parametrize("limit", ["max_downtime: 30s", "failed_requests: 100"])
def test_a_window_that_ends_in_an_outage_does_not_pass(limit, during, rest, advice):
    rest += "\ntraffic: [{to: web, rate: 2/s}]"
    result = check(f"availability: {{service: web, {limit}, during: {during}}}", REBOOT, rest=rest)
    assert result.verdict == "undecided"
    assert result.message.endswith(advice)


@pytest.mark.parametrize("limit", ["failed_requests: 50%", "latency: {p50: 1s}"])
def test_a_quiet_recovery_does_not_dilute_a_share(limit):
    rest = "traffic: [{to: web, rate: 1/s}]\nuntil: 5m"
    result = check(f"availability: {{service: web, {limit}, during: it}}", REBOOT, rest=rest)
    assert result.verdict == "fail"
    assert "while the event lasted" in result.message
    assert "recovery" not in result.message
    whole = check(f"availability: {{service: web, {limit}, during: it..end}}", REBOOT, rest=rest)
    assert whole.verdict == "pass"


@pytest.mark.parametrize("rest", ["", "traffic: [{to: web, rate: 2/s}]"])
def test_a_downtime_says_that_it_is_the_longest_of_several(rest):
    exits = (f"{{at: {minute}m, container: {{target: web.1, exit: 1}}}}" for minute in (1, 2, 3))
    result = check("availability: {service: web, max_downtime: 1m}", *exits, rest=rest)
    assert ", the longest of 3 outages (at most 60 s" in result.message


def test_a_failure_names_the_requests_that_were_open_at_the_end_of_the_window():
    rest = "traffic: [{to: web, rate: 10/s}]\napplications: {web: {takes: 300ms}}"
    result = check(
        "availability: {service: web, failed_requests: 0, during: 0s..it}", REBOOT, rest=rest
    )
    assert result.message.endswith(
        f"; the failures include {result.measured:.0f} requests still open when the window ended"
    )


@pytest.mark.parametrize("timing", ["during: end", "within: 1s"])
@pytest.mark.parametrize(
    ("expectation", "words"),
    [
        ("placement: {service: web, never: w1", "1 task on forbidden nodes"),
        ("spread: {service: web, by: node, max_difference: 0", "of 1 task (1 on w1, 0 on "),
        ("spread: {service: web, by: zone, max_difference: 0", "(1 on zone a, 0 on zone b)"),
    ],
)
def test_a_distribution_says_what_it_counts(expectation, words, timing):
    assert words in check(f"{expectation}, {timing}}}", constraint=ON_W1).message


def test_an_update_that_completed_before_the_event_says_that_none_began():
    events = "{at: 1s, update: {service: web, force: true}}", "{id: it, at: 2m, note: later}"
    result = check("update: {service: web, state: completed, after: it, within: 10s}", *events)
    assert result.message == (
        "an earlier update of web was completed before 120.0 s, and no update began within 10 s"
    )
