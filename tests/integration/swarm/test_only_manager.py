"""The only manager of a swarm leads as soon as it has read its log; others wait for a timeout."""

from __future__ import annotations

import pytest

import simswarm

REBOOT = "{id: reboot, at: 40s, crash: m1, for: 5s}"


def seconds_to_lead(cluster: str, *events: str) -> float:
    """Return the time from the end of m1's boot at 50 s to the next election that is won."""
    done = simswarm.run(
        f"simswarm: 1\ncluster: {cluster}\nevents: [{', '.join(events)}]\nuntil: 80s"
    )
    assert done.verdict == "pass"
    return (
        min(change["at"] for change in done.result["raft"]["leader_changes"] if change["at"] >= 50)
        - 50
    )


@pytest.mark.parametrize(
    ("managers", "events"),
    [
        (1, []),
        (3, ["{at: 5s, demote: m3}", "{at: 10s, demote: m2}", "{at: 30s, drain: w1}"]),
        (
            3,
            [
                "{at: 5s, crash: [m2, m3]}",
                "{at: 10s, docker: -H m1 swarm init --force-new-cluster}",
            ],
        ),
    ],
    ids=["always", "demoted", "forced"],
)
@pytest.mark.parametrize("raft", ["{}", "{snapshot_interval: 3}"], ids=["log", "snapshots"])
def test_the_only_manager_leads_at_once_after_a_restart(managers, events, raft):
    cluster = f"{{managers: {managers}, workers: 1, raft: {raft}}}"
    assert seconds_to_lead(cluster, *events, REBOOT) < 0.1


def test_a_manager_that_was_the_only_one_waits_once_there_are_others():
    events = "{at: 5s, promote: w1}", "{at: 30s, drain: w1}", REBOOT.replace("m1", "[m1, w1]")
    assert seconds_to_lead("{managers: 1, workers: 1}", *events) > 5


def test_the_only_manager_leads_at_once_when_it_is_unlocked():
    cluster = simswarm.Cluster(managers=1, workers=0)
    cluster.docker("swarm update --autolock=true")
    key = cluster.docker("swarm unlock-key -q").strip()
    cluster.crash("m1")
    cluster.restart("m1")
    cluster.advance("30s")
    cluster.docker("-H m1 swarm unlock", stdin=key)
    cluster.advance("500ms")
    assert cluster.trace.records("raft.role")[-1].get("role") == "leader"
    assert cluster.trace.records("node.locked")
