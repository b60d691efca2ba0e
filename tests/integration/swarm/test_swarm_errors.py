"""Errors of the swarm that dockerd survives, and the recovery from them; seen on 28.5.2."""

from __future__ import annotations

import pytest

from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import Unsupported

STATE = "info -f '{{.Swarm.LocalNodeState}} {{.Swarm.Error}}'"


def refused(swarm, line, **given):
    with pytest.raises(CommandFailed) as raised:
        swarm.docker(line, **given)
    return raised.value.message


def damage(swarm):
    swarm.act(disk={"target": "m1", "corrupt": "50%"})
    swarm.crash("m1")
    swarm.restart("m1")
    swarm.advance("10s")


def test_a_manager_with_a_damaged_log_responds_until_it_has_left():
    swarm = Cluster(1, 0)
    damage(swarm)
    assert swarm.docker(STATE).startswith(
        "error manager stopped: can't initialize raft node: irreparable WAL error: "
    )
    assert 'not a swarm manager. Use "docker swarm init"' in refused(swarm, "node ls")
    assert "already part of a swarm" in refused(swarm, "swarm init")
    assert "Worker nodes can't" in refused(swarm, "swarm init --force-new-cluster")
    assert refused(swarm, "swarm unlock") == "Error: swarm is not locked"
    assert swarm.docker("swarm leave") == "Node left the swarm."
    assert swarm.docker("info") == "Server:\n Swarm: inactive"
    assert swarm.docker("swarm init --force-new-cluster").startswith("Swarm initialized")
    assert swarm.docker("info").endswith(
        "Is Manager: true\n  Managers: 1\n  Nodes: 1\n"
        "  Node Address: 10.20.0.11\n  Manager Addresses:\n   10.20.0.11:2377"
    )


def test_the_damage_of_a_locked_manager_shows_when_it_is_unlocked():
    swarm = Cluster(1, 0)
    swarm.docker("swarm update --autolock")
    key = swarm.docker("swarm unlock-key -q")
    swarm.advance("2s")
    damage(swarm)
    assert swarm.docker(STATE).startswith("locked Swarm is encrypted")
    assert "daemon: swarm component could not be started: manager stopped" in refused(
        swarm, "swarm unlock", stdin=key
    )
    assert swarm.docker(STATE).startswith("error ")


def test_a_node_is_pending_until_it_has_reached_a_manager():
    swarm = Cluster(1, 1)
    swarm.crash("m1")
    swarm.crash("w1")
    swarm.restart("w1")
    swarm.advance("10s")
    assert swarm.docker(f"-H w1 {STATE}").strip() == "pending"


def test_a_certificate_that_expired_while_the_node_was_off_is_its_error():
    swarm = Cluster(1, 1)
    swarm.crash("w1")
    swarm.act(clock={"target": "w1", "skew": "2400h"})
    swarm.restart("w1")
    swarm.advance("10s")
    said = swarm.docker(f"-H w1 {STATE}")
    assert said.startswith("error error while loading TLS certificate in ")
    assert "x509: certificate has expired" in said


def test_info_refuses_fields_that_it_lacks():
    with pytest.raises(Unsupported, match="supports only"):
        Cluster(1, 0).docker("info -f '{{.ServerVersion}}'")


def test_a_forced_new_cluster_takes_its_options_but_keeps_its_pool():
    swarm = Cluster(1, 0)
    swarm.docker("swarm ca --rotate -d")
    swarm.advance("5s")
    root = swarm.docker("swarm ca")
    options = "--autolock --default-addr-pool 10.99.0.0/16"
    assert "SWMKEY-1-" in swarm.docker(f"swarm init --force-new-cluster {options}")
    swarm.advance("5s")
    assert swarm.docker("swarm ca") != root
    swarm.docker("network create -d overlay front")
    swarm.advance("1s")
    assert '"Subnet": "10.0.' in swarm.docker("network inspect front")
