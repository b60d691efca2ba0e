"""Raft's messages on slow links: each has 2 s, and waits for the one before it."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.manager import replica
from simswarm.swarm.raftmember.group import GroupSettings


def promotion(engine: str, bandwidth: str):
    """Promote a worker that needs a snapshot of over 100 kB (moby/swarmkit#3113), and write."""
    ballast = "x" * 120_000
    return simswarm.run(f"""
simswarm: 1
cluster:
  {{managers: 1, workers: 1, engine: "{engine}",
    raft: {{snapshot_interval: 5, log_entries_for_slow_followers: 1}}}}
events:
  - {{at: 1s, docker: "service create --name m --replicas 0 --env A={ballast} web:1"}}
  - {{every: {{period: 1s, start: 6s, times: 8}}, docker: node update --label-add n=1 m1}}
  - {{at: 20s, link: {{from: m1, to: w1, oneway: true, bandwidth: {bandwidth}}}}}
  - {{at: 21s, promote: w1}}
  - {{at: 40s, docker: --host m1 node update --label-add a=c m1}}
expect:
  - {{at_end: "nodes.m1.last_command.error == ''"}}
until: 65s
""")


def timeouts(done, *, snapshot: bool) -> int:
    return sum(record.get("snapshot") is snapshot for record in done.trace.records("raft.timeout"))


@pytest.mark.parametrize(
    ("engine", "bandwidth", "arrives"),
    [("20.10", "150kbit", False), ("28", "150kbit", False), ("20.10", "1500kbit", True)],
)
@pytest.mark.slow
def test_a_snapshot_of_one_piece_must_arrive_within_two_seconds(engine, bandwidth, arrives):
    done = promotion(engine, bandwidth)
    assert done.verdict == ("pass" if arrives else "fail")
    assert timeouts(done, snapshot=True) == 0 if arrives else timeouts(done, snapshot=True) > 10


@pytest.mark.parametrize(("engine", "verdict"), [("24.0.2", "fail"), ("24.0.3", "pass")])
def test_each_piece_of_a_snapshot_has_two_seconds_since_24_0_3(monkeypatch, engine, verdict):
    def with_small_pieces(*args, **keys):
        return GroupSettings(*args, **keys, chunk_bytes=30_000)

    monkeypatch.setattr(replica, "GroupSettings", with_small_pieces)
    assert promotion(engine, "150kbit").verdict == verdict


def test_an_entry_that_needs_more_than_two_seconds_never_arrives():
    cluster = simswarm.Cluster(managers=2, workers=0)
    cluster.act(link={"from": "m1", "to": "m2", "bandwidth": "400kbit"})
    cluster.docker("-H m1 config create small -", stdin="x" * 50_000)
    with pytest.raises(SimswarmError, match="deadline exceeded"):
        cluster.docker("-H m1 config create large -", stdin="x" * 200_000)


@pytest.mark.parametrize(("latency", "status"), [("900ms", "Reachable"), ("1100ms", "Unreachable")])
def test_a_manager_is_unreachable_while_a_round_trip_takes_over_two_seconds(latency, status):
    cluster = simswarm.Cluster(managers=3, workers=0)
    show = "-H m1 node ls --filter name=m2 --format {{.ManagerStatus}}"
    cluster.act(link={"from": "m1", "to": "m2", "latency": latency})
    cluster.advance("10s")
    for _ in range(10):
        cluster.advance("700ms")
        assert cluster.docker(show).strip() == status
    cluster.heal()
    cluster.advance("8s")
    assert cluster.docker(show).strip() == "Reachable"


@pytest.mark.parametrize(("latency", "works"), [("400ms", True), ("900ms", False)])
def test_writes_wait_behind_heartbeats_if_a_round_trip_takes_longer_than_a_tick(latency, works):
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 2, workers: 0}}
events:
  - {{at: 1s, link: {{from: m1, to: m2, latency: {latency}}}}}
  - {{at: 60s, docker: --host m1 node update --label-add a=b m1}}
expect:
  - {{at_end: "nodes.m1.last_command.error == ''"}}
until: 85s
""")
    assert done.verdict == ("pass" if works else "fail")


@pytest.mark.parametrize("latency", ["9ms", "40ms", "200ms"])
def test_an_ample_bandwidth_does_not_change_how_long_writes_take(latency):
    def measure(**bandwidth: str) -> float:
        cluster = simswarm.Cluster(managers=2, workers=0)
        cluster.act(link={"from": "m1", "to": "m2", "latency": latency, **bandwidth})
        start = cluster.now
        for number in range(5):
            cluster.docker(f"-H m1 node update --label-add n={number} m1")
        return cluster.now - start

    assert measure() == pytest.approx(measure(bandwidth="100gbit"), abs=0.1)
