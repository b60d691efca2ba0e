"""The story and the viewer date outages by the send times of requests."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.facts.outage_times import OutageDater
from simswarm.report.viewer.calls import build_call_graph
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import MILLISECOND, SECOND
from tests.records import make_record

SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], deploy: {placement: {constraints: [node.hostname==w1]}}}
"""


@pytest.mark.slow
def test_a_long_timeout_does_not_delay_the_recovery():
    rest = "traffic: [{to: web, rate: 5/s, timeout: 30s}]\nevents: [{at: 5s, crash: w2}]\n"
    run = simswarm.run(SCENARIO + rest + "until: 50s")
    failed = run.trace.records("request.failed")
    last_sent = max(record.t_ns - round(record.get("duration") * SECOND) for record in failed)
    (line,) = [line for line in run._story_lines() if "succeed again" in line.text]
    assert line.t == last_sent + 200 * MILLISECOND
    (track,) = build_call_graph(run.scenario, run.trace)["breaks"]
    assert track[-1] == [pytest.approx(line.t / MILLISECOND, abs=1), None]


def record(seconds: int, kind: str, **fields):
    return make_record(seconds * SECOND, "", kind, (("flow", "users"), *fields.items()))


def date_outage(*earlier, error="timed out", client="", recovered=16) -> list[float]:
    """Date an outage of one request, which is sent at 10 s, gets stuck at 13 s and ends at 15 s."""
    flow = f"traffic: [{{name: users, to: web, rate: 1/s, {client}}}]"
    dater = OutageDater(load_scenario(SCENARIO + flow))
    records = [
        *earlier,
        record(15, "traffic.state", state="failing", message=error, age=2),
        record(15, "request.failed", duration=5),
        record(60, "traffic.state", state="ok", age=60 - recovered),
    ]
    return [change.at / SECOND for change in map(dater.on_record, records) if change]


def test_a_timeout_is_dated_by_the_send_time():
    assert date_outage(make_record(9 * SECOND, "", "event", ())) == [10, 11]


def test_an_open_request_does_not_fail_or_recover_before_its_cause():
    assert date_outage(make_record(12 * SECOND, "", "event", ())) == [13, 13]
    assert date_outage(error="connection reset") == [13, 13]


def test_requests_do_not_succeed_while_their_client_is_down():
    assert date_outage(client="from: w2, via: vip") == [10, 11]
    assert date_outage(client="from: w2, via: vip", recovered=50) == [10, 50]
