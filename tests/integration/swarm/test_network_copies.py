"""A node's own copy of a network, as seen on Docker 20.10.24 and 28.5.2."""

from __future__ import annotations

import pytest

from simswarm.runner.cluster import Cluster, CommandFailed

STACK = """
version: "3.8"
services: {web: {image: "web:1", deploy: {placement: {constraints: [node.hostname == %s]}}}}
networks: {default: {ipam: {config: [{subnet: 10.77.0.0/24}]}}}
"""
DEPLOY = "stack deploy -c shop.yml shop"


@pytest.fixture
def removed_from(tmp_path, monkeypatch):
    """Return a function that runs a stack on one node, and removes it."""
    monkeypatch.chdir(tmp_path)

    def remove(node, engine="28"):
        (tmp_path / "shop.yml").write_text(STACK % node)
        swarm = Cluster(1, 2, engine=engine)
        swarm.docker(DEPLOY)
        swarm.advance(until="converged")
        swarm.docker("stack rm shop")
        return swarm

    return remove


def refused(swarm, line):
    with pytest.raises(CommandFailed) as raised:
        swarm.docker(line)
    return raised.value.message


def listed(swarm, node):
    return swarm.docker(f"-H {node} network ls --format '{{{{.Name}}}}'").split()


def tasks(swarm, service):
    return swarm.docker(
        f"service ps --no-trunc --format '{{{{.CurrentState}}}} {{{{.Error}}}}' {service}"
    )


def test_a_copy_on_the_manager_is_in_the_way_until_its_container_has_stopped(removed_from):
    swarm = removed_from("m1")
    id = swarm.docker("network inspect -f '{{.Id}}' shop_default")
    assert refused(swarm, DEPLOY).endswith("daemon: network shop_default not found")
    assert "already exists" in refused(swarm, "network create -d overlay shop_default")
    assert "already exists" in refused(swarm, "network create shop_default")
    for line in (
        "network rm shop_default",
        "stack rm shop",
        "service create --network shop_default a",
    ):
        assert f"network {id} not found" in refused(swarm, line)
    swarm.advance("4s")
    assert listed(swarm, "m1") == ["ingress"]
    assert "Creating network shop_default" in swarm.docker(DEPLOY)


def test_a_worker_lists_only_the_networks_that_it_has(removed_from):
    swarm = removed_from("w1")
    assert listed(swarm, "w1") == ["ingress", "shop_default"]
    assert listed(swarm, "w2") == listed(swarm, "m1") == ["ingress"]
    assert "not a swarm manager" in refused(swarm, "-H w1 network rm shop_default")


def test_a_task_waits_for_the_name_of_its_network(removed_from):
    swarm = removed_from("w1")
    swarm.docker(DEPLOY)
    swarm.advance("1500ms")
    assert tasks(swarm, "shop_web").startswith("Starting")
    swarm.advance("4s")
    assert tasks(swarm, "shop_web").startswith("Running")


@pytest.mark.parametrize(("engine", "prefix"), [("20.10", ""), ("28", "invalid pool request: ")])
def test_a_task_is_rejected_while_a_copy_has_its_subnet(removed_from, engine, prefix):
    swarm = removed_from("w1", engine)
    swarm.docker("stack deploy -c shop.yml other")
    swarm.advance("1s")
    assert f'"{prefix}Pool overlaps with other one' in tasks(swarm, "other_web")
    swarm.advance("15s")
    assert tasks(swarm, "other_web").startswith("Running")
