"""A crash during `init`, `join`, `leave` or a promotion leaves a consistent disk."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.cluster import CommandFailed
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.credentials import IDENTITY_FILE
from simswarm.swarm.pki.datakeys import format_unlock_key
from simswarm.worlds.sim.driver import Host

pytestmark = pytest.mark.slow


def get_host(cluster: simswarm.Cluster, name: str) -> Host:
    return cluster._runner.world.host(name)


def reboot(cluster: simswarm.Cluster, name: str) -> str:
    """Cut a machine's power, boot it, and return its state in `docker info`."""
    cluster.crash(name)
    cluster._runner.world.boot(name)
    cluster.advance("40s")
    return cluster.docker(f"--host {name} info --format {{{{.Swarm.LocalNodeState}}}}")


@pytest.mark.parametrize("manager", ["m1", "m3"], ids=["leader", "follower"])
@pytest.mark.parametrize("seed", range(3))  # The seed decides which pending writes survive.
def test_an_interrupted_leave_keeps_a_complete_manager_or_none(manager, seed):
    cluster = simswarm.Cluster(3, 0, seed)
    node_id = get_host(cluster, manager).node.node_id
    cluster.act(disk={"target": manager, "slow": "1s"}, **{"for": "600ms"})
    cluster.act(docker=f"--host {manager} swarm leave --force", may_fail=True)
    cluster.advance("500ms")
    state = reboot(cluster, manager)
    node = get_host(cluster, manager).node
    outcome = (state, node.node_id, node.manager is not None)
    assert outcome in (("active", node_id, True), ("inactive", "", False))
    assert cluster.violations == []


def test_a_leave_is_acknowledged_only_after_the_identity_is_deleted():
    cluster = simswarm.Cluster(1, 1)
    host = get_host(cluster, "w1")
    cluster.act(disk={"target": "w1", "slow": "1s"}, **{"for": "100ms"})
    host.node.lifecycle.enrolment.adopt(host.node.credentials)  # The deletion waits for this write.
    cluster.docker("--host w1 info")
    cluster.advance("100ms")
    cluster.docker("--host w1 swarm leave")
    assert not host.disk.has_file(IDENTITY_FILE)
    assert reboot(cluster, "w1") == "inactive"


def test_a_manager_is_not_locked_if_a_crash_has_lost_the_autolock_option_of_init():
    cluster = simswarm.Cluster(1, 0, formed=False)
    cluster.act(disk={"target": "m1", "slow": "1s"}, **{"for": "1500ms"})
    cluster.act(docker="--host m1 swarm init --autolock", may_fail=True)
    cluster.advance("1500ms")
    key = format_unlock_key(get_host(cluster, "m1").node.lifecycle.enrolment.unlock)
    assert reboot(cluster, "m1") == "locked"
    cluster.docker("--host m1 swarm unlock", stdin=key)
    cluster.advance("5s")
    with pytest.raises(CommandFailed, match="no unlock key is set"):
        cluster.docker("--host m1 swarm unlock-key")
    assert reboot(cluster, "m1") == "active"


@pytest.mark.parametrize("is_joining", [True, False], ids=["join", "promotion"])
def test_a_new_manager_is_locked_from_its_first_write(is_joining):
    cluster = simswarm.Cluster(3, 1)
    cluster.docker("swarm update --autolock")
    key = cluster.docker("swarm unlock-key --rotate -q")
    host = get_host(cluster, "w1")
    if is_joining:
        cluster.docker("--host w1 swarm leave")
    cluster.act(disk={"target": "w1", "slow": "200ms"}, **{"for": "3s"})
    if is_joining:
        cluster.act(join={"node": "w1", "role": "manager"}, may_fail=True)
    else:
        cluster.docker("node promote w1")
    while host.node.credentials is None or host.node.role is not NodeRole.MANAGER:
        cluster.advance("100ms")
    assert reboot(cluster, "w1") == "locked"
    cluster.docker("--host w1 swarm unlock", stdin=key)
    cluster.advance("10s")
    assert "m1" in cluster.docker("--host w1 node ls")
