"""The story says "no leader" whenever no leader can commit."""

from __future__ import annotations

import pytest

import simswarm

pytestmark = pytest.mark.slow


def list_leaderless_lines(event):
    run = simswarm.run(
        "simswarm: 1\ncluster: {managers: 3, workers: 1}\n"
        f"events: [{{at: 5s, {event}}}]\nuntil: 80s"
    )
    return [line for line in run._story_lines() if line.text.startswith("no leader")]


@pytest.mark.parametrize(
    ("event", "text"),
    [
        ("pause: m1, for: 3s", "no leader for 3.0 s (m1 is paused): "),
        ("freeze: m1", " s (m1 is frozen): "),
        ("pause: [m2, m3], for: 3s", "no leader for 3.0 s (m1 has no quorum): "),
        ("partition: [[m1]], for: 3s", "no leader for 3.0 s (m1 has no quorum): "),
        ("partition: [[m1]]", " s (m1 has no quorum): "),
        ("link: {from: m1, to: [m2, m3], loss: 100%, oneway: true}", " s (m1 has no quorum): "),
        ("crash: [m2, m3], for: 30s", " s (m1 has no quorum): "),
        ("crash: [m2, m3]", "no leader from here on (m1 has no quorum): "),
        ("crash: [m3, m2, m1]", "no leader from here on: "),
    ],
)
def test_a_leaderless_period_begins_with_the_fault(event, text):
    line, *later = list_leaderless_lines(event)
    assert all(other.t > line.outcome_at for other in later)
    assert line.time.strip() == "5.0s"
    assert text in line.text


@pytest.mark.parametrize(
    "event",
    [
        "pause: m2",
        "partition: [[m2, w1]]",
        "link: {from: m1, to: [m2, m3], loss: 100%, only: gossip}",
    ],
)
def test_a_leader_with_a_quorum_is_not_reported(event):
    assert list_leaderless_lines(event) == []


def test_a_loss_of_the_quorum_that_the_trace_cannot_date_is_mentioned():
    line = list_leaderless_lines("link: {from: [m2, m3], to: m1, loss: 99.99%, oneway: true}")[0]
    assert "plus the time that m1 had no quorum" in line.text


def test_the_moment_in_which_a_replaced_manager_joins_is_not_reported():
    run = simswarm.run(
        "simswarm: 1\ncluster: {managers: 2, workers: 0}\nuntil: 15s\nevents:\n"
        "  - {at: 1s, demote: m2}\n"
        "  - {at: 8s, crash: {target: m2, lose: disk}}\n"
        "  - {at: 9s, join: {node: m2, role: manager}}\n"
    )
    assert not [line for line in run._story_lines() if line.text.startswith("no leader")]
