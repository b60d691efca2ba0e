"""Only a node that holds a manager's certificate can be locked."""

from __future__ import annotations

import pytest

import simswarm


@pytest.fixture
def cluster() -> simswarm.Cluster:
    cluster = simswarm.Cluster(managers=3, workers=0)
    cluster.docker("swarm update --autolock")
    cluster.advance("2s")
    return cluster


def reboot(cluster: simswarm.Cluster) -> str:
    """Reboot m3, and return its state in `docker info`."""
    cluster.crash("m3")
    cluster.advance("1s")
    cluster.restart("m3")
    cluster.advance("10s")
    return cluster.docker("--host m3 info --format {{.Swarm.LocalNodeState}}")


def change_role(cluster: simswarm.Cluster, command: str) -> None:
    cluster.docker(f"--host m1 node {command} m3")
    cluster.advance("20s")


def test_a_demoted_manager_is_not_locked(cluster):
    change_role(cluster, "demote")
    assert reboot(cluster) == "active"


def test_a_manager_that_was_demoted_while_down_needs_its_key_once(cluster):
    key = cluster.docker("swarm unlock-key -q")
    assert reboot(cluster) == "locked"
    change_role(cluster, "demote")
    assert reboot(cluster) == "locked"
    cluster.docker("--host m3 swarm unlock", stdin=key)
    cluster.advance("40s")
    assert reboot(cluster) == "active"


def test_a_node_that_is_promoted_again_is_locked_with_the_current_key(cluster):
    change_role(cluster, "demote")
    assert reboot(cluster) == "active"
    key = cluster.docker("--host m1 swarm unlock-key --rotate -q")
    change_role(cluster, "promote")
    assert reboot(cluster) == "locked"
    cluster.docker("--host m3 swarm unlock", stdin=key)
    cluster.advance("10s")
    assert "m3" in cluster.docker("--host m3 node ls")
