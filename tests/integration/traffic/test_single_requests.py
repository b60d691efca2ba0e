"""A `request` event sends one request to a published port or a name, and records its outcome."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.swarm.base.errors import SimswarmError

SCENARIO = """simswarm: 1
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: nginx, ports: ["8080:80"], deploy: {replicas: 2}}}}
until: 20s
events:
"""


def run_events(*events: str) -> simswarm.Run:
    return simswarm.run(SCENARIO + "".join(f"  - {event}\n" for event in events))


def test_requests_need_no_setting_and_rotate_over_the_tasks():
    run = run_events("{every: {period: 1s, start: 11s, times: 2}, request: {node: w1, port: 8080}}")
    tasks = [record.get("answerer") for record in run.trace.records("traffic.response")]
    assert sorted(tasks) == ["web.1", "web.2"]


def test_a_sender_retries_until_a_partition_heals_or_the_request_times_out():
    run = run_events(
        "{at: 10s, partition: [m1], for: 2s}",
        "{at: 10.1s, request: {node: w1, port: 8080, from: m1, timeout: 1s}}",
        "{at: 10.2s, request: {node: w1, port: 8080, from: m1}}",
    )
    early, late = run.trace.records("traffic.response")
    assert (early.get("error"), early.get("duration")) == ("timed out", 1.0)
    assert late.get("error") is None
    assert late.get("duration") > 1.8
    story = [line.text for line in run._story_lines()]
    assert any("the request to w1:8080 fails: timed out" in text for text in story)


def test_a_request_to_an_unknown_node_is_an_error():
    with pytest.raises(SimswarmError, match="there is no node 'w7'"):
        run_events("{at: 1s, request: {node: w7}}")


def test_a_task_sends_a_request_or_a_ping_to_a_name():
    run = run_events(
        "{at: 10s, request: {from: web.1, to: tasks.web}}",
        "{at: 11s, request: {from: web.1, to: web, port: 81}}",
        "{at: 12s, request: {from: web.1, to: web, port: ping}}",
        "{at: 13s, request: {from: web.1, to: db}}",
        "{at: 14s, request: {from: web.9, to: web}}",
    )
    errors = [record.get("error") for record in run.trace.records("traffic.response")]
    assert errors == [None, "connection refused", None, "unknown host"]
    story = "\n".join(line.text for line in run._story_lines())
    assert "responds to the ping from web.1 to web" in story
    assert "no task web.9 is running" in story


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ("port: 80", "either 'node' or 'to'"),
        ("node: w1, from: web.1, to: web", "either 'node' or 'to'"),
        ("from: w1, to: web", "needs a task in 'from'"),
        ("node: w1, port: ping", "only a task can send a ping"),
        ("node: w1, port: 0", "expected a port from 1 to 65535"),
    ],
)
def test_a_request_with_contradictory_or_missing_ends_is_an_error(fields, message):
    with pytest.raises(SimswarmError, match=message):
        run_events(f"{{at: 1s, request: {{{fields}}}}}")
