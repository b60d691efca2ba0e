"""`docker volume ls` shows the volumes that tasks have created on a node."""

from __future__ import annotations

import json

import pytest

from simswarm.runner.cluster import Cluster, CommandFailed


@pytest.fixture
def cluster() -> Cluster:
    cluster = Cluster(managers=1, workers=1)
    cluster.docker(
        "service create -d --name db --constraint node.role==worker "
        "--mount src=data,dst=/data,volume-label=a=b --mount dst=/scratch redis"
    )
    cluster.advance(10)
    return cluster


def list_volumes(cluster: Cluster, node: str) -> list[str]:
    return sorted(cluster.docker(f"--host {node} volume ls -q").split(), key=len)


def test_volumes_are_listed_only_on_the_node_of_their_task(cluster):
    named, anonymous = list_volumes(cluster, "w1")
    assert (named, len(anonymous)) == ("data", 64)
    assert "local     data" in cluster.docker("--host w1 volume ls").splitlines()
    assert list_volumes(cluster, "m1") == []
    assert cluster.docker("--host w1 volume ls -q --cluster") == ""


def test_a_local_volume_can_be_inspected(cluster):
    (volume,) = json.loads(cluster.docker("--host w1 volume inspect data"))
    assert (volume["Scope"], volume["Labels"]) == ("local", {"a": "b"})


def test_only_a_named_volume_outlives_its_service(cluster):
    cluster.docker("service rm db")
    cluster.advance(20)
    assert list_volumes(cluster, "w1") == ["data"]


@pytest.mark.parametrize(("lose", "volumes"), [("unsynced", ["data"]), ("disk", [])])
def test_only_a_lost_disk_removes_volumes(cluster, lose, volumes):
    cluster.docker("service rm db")
    cluster.advance(20)
    cluster.crash("w1", lose=lose)
    with pytest.raises(CommandFailed, match="Cannot connect to the Docker daemon"):
        list_volumes(cluster, "w1")
    cluster.restart("w1")
    cluster.advance(5)
    assert list_volumes(cluster, "w1") == volumes
