"""Cluster volumes in a full swarm are created, published, moved with their tasks, and released."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from tests.explained import explain_task

SERVICE = "service create --name web --mount type=cluster,source=data,target=/data nginx"


@pytest.fixture
def shop() -> Iterator[Cluster]:
    """One manager that takes no tasks, two workers, and a plugin; nothing may be violated."""
    found = Cluster(1, 2, engine="23", volume_plugins={"ebs": {}})
    found.docker("node update --availability drain m1")
    yield found
    assert found.violations == []


def create(of: Cluster, *flags: str) -> None:
    of.docker(f"volume create --driver ebs --type mount {' '.join(flags)} data")


def where(of: Cluster) -> list[str]:
    """Nodes on which tasks run, as far as the managers know."""
    lines = of.docker("service ps --format '{{.Node}} {{.CurrentState}}' web").splitlines()
    return [line.split()[0] for line in lines if " Running " in line]


def published(of: Cluster) -> list[str]:
    """Nodes that have the volume, or are to have it, or are letting go, with how far that is."""
    (shown,) = json.loads(of.docker("volume inspect data"))
    names = dict(
        line.split() for line in of.docker("node ls --format '{{.ID}} {{.Hostname}}'").splitlines()
    )
    found = shown["ClusterVolume"].get("PublishStatus", ())
    return [f"{names[one['NodeID']]} {one['State']}" for one in found]


def status(of: Cluster) -> str:
    return of.docker("volume ls --format '{{.Name}} {{.Availability}}, {{.Status}}'")


def test_api23_a_volume_is_made_used_drained_and_removed(shop):
    create(shop)
    assert status(shop) == "data active, pending creation"
    shop.docker(SERVICE)
    shop.advance(15)
    (node,) = where(shop)
    assert published(shop) == [f"{node} published"]
    with pytest.raises(CommandFailed, match="volume is still in use"):
        shop.docker("volume rm data")
    shop.docker("volume update --availability drain data")
    shop.advance(15)
    assert (where(shop), status(shop)) == ([], "data drain, created")
    assert shop.docker("volume rm data") == "data"
    shop.advance(5)
    assert status(shop) == ""


def test_a_node_fails_and_task_and_volume_move(shop):
    create(shop, "--scope multi --sharing all")
    shop.docker(SERVICE)
    shop.advance(15)
    (old,) = where(shop)
    shop.crash(old)
    shop.advance(40)
    (new,) = set(where(shop)) - {old}
    assert published(shop) == [f"{old} published", f"{new} published"]
    shop.restart(old)
    shop.advance(30)
    assert (where(shop), published(shop)) == ([new], [f"{new} published"])


def test_a_volume_for_one_node_moves_only_when_the_failed_node_is_orphaned(shop):
    """As in Swarm: as long as the old task may still run, nobody else gets the volume."""
    create(shop)
    shop.docker(SERVICE)
    shop.advance(15)
    (old,) = where(shop)
    shop.crash(old)
    shop.advance(60)
    said = shop.docker("service ps --no-trunc --format '{{.CurrentState}} {{.Error}}' web")
    assert "cannot fulfill requested CSI volume mounts on 1 node" in said.splitlines()[0]
    shop.docker(f"node rm --force {old}")
    shop.advance(30)
    (new,) = where(shop)
    assert new != old


def test_a_new_leader_continues_the_volume_requests_of_the_old_one():
    shop = Cluster(3, 0, engine="23", volume_plugins={"ebs": {"time": "3s"}})
    create(shop)
    shop.docker(SERVICE)
    shop.advance(1)
    shop.crash(shop.leader)
    shop.advance(60)
    (node,) = where(shop)
    assert published(shop) == [f"{node} published"]
    assert shop.violations == []


def test_plugin_failures_are_reported():
    shop = Cluster(1, 1, engine="23", volume_plugins={"ebs": {"fails": "mount"}})
    shop.docker("volume create --driver nfs --type mount other")
    create(shop)
    shop.docker(SERVICE)
    shop.advance(20)
    told = [line.text for line in Story().tell(shop.trace)]
    assert 'm1 can\'t create volume other: plugin "nfs" not found' in told
    assert any("can't mount volume data: rpc error" in line for line in told)
    assert any(line.startswith("a task of web waits on") for line in told)
    assert where(shop) == []


WAITING = """
simswarm: 1
name: waiting
until: 60s
cluster: {managers: 1, workers: 0, engine: "23", volume_plugins: {ebs: {time: 1s}}}
events:
  - {at: 0s, docker: volume create --driver ebs --type mount data}
  - {at: 5s, docker: "service create --name old --mount type=cluster,src=data,dst=/d nginx"}
  - {at: 20s, docker: service rm old}
  - {at: 22s, docker: "service create --name new --mount type=cluster,src=data,dst=/d nginx"}
"""


def test_a_task_whose_node_is_releasing_its_volume_stays_pending_with_an_explanation():
    """As in Swarm: the volume has a publication there, so nobody asks for another."""
    scenario = load_scenario(WAITING, runnable=True)
    found = explain_task(scenario, "new.1", 50 * SECOND)
    assert (found.state, found.error) == ("preparing", "waits for volume data")
    old = explain_task(scenario, "old.1", 15 * SECOND)
    assert (old.state, old.error) == ("running", "")


def test_a_swarm_with_volumes_runs_alike_again():
    first, second = (simswarm.run(WAITING).result["digest"] for _ in range(2))
    assert first == second


def test_cluster_volumes_do_not_exist_before_docker_23():
    shop = Cluster(1, 0, engine="20.10")
    with pytest.raises(CommandFailed, match="need Docker Engine 23"):
        create(shop)
    with pytest.raises(CommandFailed, match='invalid MountType: "cluster"'):
        shop.docker(SERVICE)
