"""Verdicts and stories about leaders that are lost or step down, and about interrupted updates."""

from __future__ import annotations

import pytest

import simswarm

SWARM = """\
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 3}
stack:
  services:
    web:
      image: "web:1"
      ports: ["80:80"]
      deploy: {replicas: 3, update_config: {delay: 5s, failure_action: rollback}}
"""
pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("within", "verdict"), [("90s", "fail"), ("3m", "pass")])
def test_a_leader_that_steps_down_at_once_does_not_count(within, verdict):
    run = simswarm.run(
        f"{SWARM}events: [{{id: q, at: 5s, crash: majority, for: 60s}}]\n"
        f"expect: [{{leader_elected: {{after: q, within: {within}}}}}]\n",
        seed=3,  # The third manager reconnects just after the election, and deposes the winner.
    )
    brief, lasting = run.result["raft"]["leader_changes"][-2:]
    assert 5 < brief["at"] < 95 < lasting["at"]
    (elected,) = run.expectations
    assert elected.verdict == verdict
    assert elected.measured == pytest.approx(lasting["at"] - 5)
    assert f"won term {brief['term']}" in elected.message


@pytest.mark.parametrize(
    ("fault", "window", "verdicts"),
    [
        ("crash: [m2, m3]", "0s..end", ["fail", "pass"]),
        ("crash: [m1, m2]", "f..end", ["fail", "pass"]),
        ("crash: [m1, m2]", "10s..20s", ["fail", "pass"]),
        ("crash: m1", "0s..5s", ["fail", "pass"]),
        ("crash: m1", "0s..end", ["fail", "pass"]),
        ("crash: m1", "0s..f", ["pass", "pass"]),
        ("pause: [m1, m2]", "0s..end", ["undecided", "pass"]),
        ("partition: [[m1]]", "0s..5s", ["undecided", "pass"]),
        ("partition: [[m1]], for: 2s", "f", ["pass", "pass"]),
    ],
)
def test_a_lost_leader_is_one_change_with_or_without_a_successor(fault, window, verdicts):
    run = simswarm.run(
        "simswarm: 1\nuntil: 40s\ncluster: {managers: 3, workers: 0}\n"
        f"events: [{{id: f, at: 2s, {fault}}}]\nexpect:\n"
        f"- raft: {{leader_changes: 0, during: {window}}}\n"
        f"- raft: {{leader_changes: 1, during: {window}}}\n"
    )
    assert [result.verdict for result in run.expectations] == verdicts


def run_update_with_scale(at):
    return simswarm.run(
        f"{SWARM}events:\n"
        "- {id: rel, at: 5s, update: {service: web, image: 'web:2'}}\n"
        f"- {{at: {at}, scale: {{web: 4}}}}\n"
        "expect: [{update: {service: web, state: completed, after: rel, within: 2m}}]\n"
    )


def test_a_cleared_update_status_is_not_reported_as_no_update():
    run = run_update_with_scale("30s")
    (update,) = run.expectations
    assert update.verdict == "fail"
    assert "a change to web at 30.0 s cleared the update status 'updating'" in update.message
    assert sum("web is scaled from 3 to 4" in line for line in run.story()) == 1


def test_the_story_shows_a_scale_during_an_update():
    assert [line.split("s  ", 1)[1] for line in run_update_with_scale("10s").story()[1:]] == [
        "update of web begins",
        "web is scaled from 3 to 4 replicas",
        "update of web continues with the new spec",
        "update of web is complete",
    ]
