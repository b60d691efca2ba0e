"""A restart during a change of the unlock key or a forced new cluster does no lasting harm."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.cluster import CommandFailed

ROTATE = "swarm unlock-key --rotate -q"


def read_state(cluster: simswarm.Cluster, node: str) -> str:
    return cluster.docker(f"--host {node} info --format {{{{.Swarm.LocalNodeState}}}}")


def reboot(cluster: simswarm.Cluster, keys: list[str]) -> str | None:
    """Cut m1's power, start m1, and return the key that unlocks it; None if it needs no key."""
    cluster.act(crash="m1", may_fail=True)
    cluster.restart("m1")
    cluster.advance("2s")
    if read_state(cluster, "m1") != "locked":
        return None
    for key in keys:
        try:
            cluster.docker("--host m1 swarm unlock", stdin=key)
        except CommandFailed:  # Without a quorum, the command also fails for the right key.
            if read_state(cluster, "m1") == "locked":
                continue
        return key
    pytest.fail("no key unlocks m1")


def create_locked_cluster(managers: int, seed: int = 1) -> tuple[simswarm.Cluster, str]:
    cluster = simswarm.Cluster(managers, 0, seed, node={"boot": "1s"})
    cluster.docker("swarm update --autolock")
    cluster.advance("5s")
    return cluster, cluster.docker("swarm unlock-key -q")


@pytest.mark.parametrize("command", [ROTATE, "swarm update --autolock=false"])
def test_a_replayed_log_does_not_bring_back_an_old_unlock_key(command):
    cluster, old = create_locked_cluster(3)
    output = cluster.docker(command)
    new = output if command == ROTATE else None
    cluster.advance("5s")
    cluster.crash(["m2", "m3"])
    for _ in range(2):
        assert reboot(cluster, [old, output]) == new
        cluster.advance("1s")


@pytest.mark.slow
@pytest.mark.parametrize("managers", [1, 3])
def test_one_key_opens_a_manager_that_crashes_during_two_rotations(managers):
    for step in range(12):
        cluster, old = create_locked_cluster(managers, seed=step)
        cluster.act(disk={"target": "m1", "slow": "100ms"}, **{"for": "2s"})
        via = f"--host m{managers}"
        keys = [old, cluster.docker(f"{via} {ROTATE}"), cluster.docker(f"{via} {ROTATE}")]
        cluster.advance(0.001 + 0.04 * step)
        cluster.crash("managers")
        first = keys.index(reboot(cluster, keys))
        assert keys.index(reboot(cluster, keys)) >= first
        assert cluster.violations == []


def begin_force(seed: int = 1) -> simswarm.Cluster:
    """Begin to force a new cluster on m2, where one container takes ten seconds to stop."""
    images = {"slow:1": {"sigterm": "ignore"}, "late:1": {"pull": "3s"}}
    stack = {"services": {"slow": {"image": "slow:1", "deploy": {"mode": "global"}}}}
    cluster = simswarm.Cluster(3, 0, seed, stack=stack, images=images, begin="converged")
    # This task starts without a quorum, so its start is never committed.
    cluster.docker("service create -d --name late --constraint node.hostname==m2 late:1")
    cluster.advance("1s")
    cluster.crash(["m1", "m3"])
    cluster.advance("30s")
    cluster.act(docker="--host m2 swarm init --force-new-cluster", may_fail=True)
    return cluster


def test_a_force_that_is_interrupted_before_its_write_does_not_count():
    cluster = begin_force()
    cluster.advance("5s")
    cluster.crash("m2")
    cluster.restart("all")
    cluster.advance("90s")
    assert cluster.violations == []
    assert not cluster.trace.records("raft.alone")
    assert not any(invariant.stopped for invariant in cluster.finish().invariants)


@pytest.mark.slow
def test_the_invariants_stop_if_the_write_of_a_force_is_lost():
    reasons = set()
    for seed in range(6):  # The seed decides whether the pending write survives.
        cluster = begin_force(seed)
        cluster.act(disk={"target": "m2", "slow": "20s"}, **{"for": "16s"})
        cluster.advance("16s")
        cluster.crash("m2")
        cluster.restart("m2")
        cluster.advance("20s")
        assert cluster.violations == []
        reasons |= {invariant.stopped for invariant in cluster.finish().invariants}
    assert reasons == {"", "m2 crashed before its forced new cluster was durable"}


@pytest.mark.parametrize("survivor", ["m1", "m2"], ids=["leader", "follower"])
def test_a_force_after_a_clean_stop_keeps_the_last_change(survivor):
    cluster = simswarm.Cluster(3, 0)
    cluster.advance("10s")
    cluster.docker("secret create last -", stdin="x")
    cluster.advance("5s")
    cluster.act(crash={"target": "managers", "graceful": True})
    cluster.advance("5s")
    cluster.restart(survivor)
    cluster.advance("10s")
    cluster.docker(f"--host {survivor} swarm init --force-new-cluster")
    assert "last" in cluster.docker(f"--host {survivor} secret ls")
    assert cluster.violations == []
