"""A node's tables become commands for its kernel, and responses to DNS queries."""

from __future__ import annotations

from typing import Any

import docker
import pytest
from dnslib import EDNS0, RCODE, DNSRecord

import simswarm
from simswarm.swarm.base.engine import ContainerOptions
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.discovery import Endpoint, ServiceDiscovery
from simswarm.swarm.model.networks import Attachment
from simswarm.swarm.model.objects import Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import ContainerSpec, TaskSpec
from simswarm.worlds.live.overlay import scripts
from simswarm.worlds.live.overlay.engine_networks import ContainerNetworks
from simswarm.worlds.live.overlay.forwarding import (
    Forwarding,
    Overlay,
    RemoteAddress,
    VirtualIP,
    compute_forwarding,
    list_attached_overlays,
)
from simswarm.worlds.live.overlay.resolver import build_response

HOSTS = {"m1": ("198.19.0.1", 2377), "w1": ("198.19.0.2", 2377)}
LAN = "198.19.0.1"
FRONT = Overlay("f", "front", "10.0.1.9/24")
TASK = Task(
    "t",
    TaskSpec(ContainerSpec("app")),
    "s",
    "app",
    TaskStatus(TaskState.RUNNING),
    TaskState.RUNNING,
    networks=(Attachment("f", "front", "overlay", ("10.0.1.7/24",)),),
)


def tables(swarm: simswarm.Cluster, name: str) -> Any:
    return swarm._runner.world.host(name).node.lifecycle.networks


def forwarding(swarm: simswarm.Cluster) -> Forwarding:
    return compute_forwarding(
        tables(swarm, "m1"), list_attached_overlays(tables(swarm, "m1")), HOSTS
    )


@pytest.fixture
def swarm() -> simswarm.Cluster:
    swarm = simswarm.Cluster(managers=1, workers=1, seed=1, gossip=True)
    swarm.docker("network create -d overlay front")
    swarm.docker("service create --name web --mode global --network front -p 53:54/udp nginx")
    swarm.advance("3s")
    return swarm


def test_a_lost_node_gets_packets_until_gossip_declares_it_dead(swarm):
    before = forwarding(swarm)
    (virtual,), (port,) = before.virtual_ips, before.ports
    assert port[:3] == ("udp", 53, 54)
    assert len(virtual.servers) == len(port.servers) == 2
    assert [one.host for one in before.remote] == ["198.19.0.2"] * 4, "a task and a gateway on each"
    swarm.crash("w1", lose="unsynced")
    swarm.advance("1s")
    assert forwarding(swarm) == before
    swarm.advance("15s")
    after = forwarding(swarm)
    assert not after.remote
    assert before.backends - after.backends == before.backends & {
        one.address for one in before.remote
    }
    assert [len(one.servers) for one in (*after.virtual_ips, *after.ports)] == [1, 1]


def test_a_stopping_task_keeps_its_connections_but_gets_no_new_ones(swarm):
    for node in HOSTS:
        swarm.docker(f"node update --availability drain {node}")
    swarm.advance("2s")
    stopping = forwarding(swarm)
    assert [one.servers for one in stopping.virtual_ips] == [()]
    assert (stopping.ports, len(stopping.backends)) == (frozenset(), 4)
    assert f":{scripts.CLOSED_PORT}\n" in scripts.build_nft_script(Forwarding(), stopping, LAN)


@pytest.mark.parametrize("announces", [False, True])
def test_peers_can_answer_a_task_that_is_not_healthy_yet(swarm, announces):
    tables(swarm, "w1").announces_starting = announces
    before = forwarding(swarm)
    options = "--constraint node.role==worker --health-cmd true --health-interval 10s"
    swarm.docker(f"service create --detach --name db --network front {options} nginx")
    swarm.advance("7s")
    starting = forwarding(swarm)
    assert len(starting.remote - before.remote) == announces
    assert starting.virtual_ips == before.virtual_ips
    swarm.advance("10s")
    healthy = forwarding(swarm)
    assert len(healthy.remote - before.remote) == len(healthy.virtual_ips - before.virtual_ips) == 1
    swarm.docker("service rm db")
    swarm.advance("15s")
    assert forwarding(swarm) == before


def test_a_change_restarts_only_the_round_robin_of_its_own_service():
    web, db = (VirtualIP(FRONT, f"10.0.1.{n}", ("10.0.1.4", "10.0.1.5")) for n in (2, 3))
    old = Forwarding(frozenset([FRONT]), virtual_ips=frozenset([web, db]))
    assert scripts.build_nft_script(old, old, LAN) == scripts.build_ip_script(old, old, LAN) == ""
    scaled = old._replace(virtual_ips=frozenset([web, db._replace(servers=("10.0.1.4",))]))
    flush, rule = scripts.build_nft_script(old, scaled, LAN).splitlines()
    assert flush == "flush chain ip simswarm vip_10_0_1_3"
    assert rule.endswith("numgen inc mod 1 map { 0 : 10.0.1.4 }")
    removed = old._replace(virtual_ips=frozenset([web]))
    text = scripts.build_nft_script(old, removed, LAN)
    assert "numgen" not in text
    assert text.endswith("delete chain ip simswarm vip_10_0_1_3\n")
    assert scripts.build_ip_script(old, removed, LAN) == "address delete 10.0.1.3/32 dev lo\n"


def test_an_address_that_moves_ends_up_at_its_new_host():
    old, new = (
        Forwarding(frozenset([FRONT]), frozenset([RemoteAddress(FRONT, "10.0.1.4", host)]))
        for host in ("198.19.0.2", "198.19.0.3")
    )
    assert scripts.build_ip_script(old, new, LAN).splitlines()[-1].startswith("neighbour replace")
    assert "dst 198.19.0.3" in scripts.build_bridge_script(old, new).rpartition("delete")[2]
    assert scripts.build_bridge_script(old, Forwarding()) == "", "its tunnel is gone by then"


def ask(request: DNSRecord, task: Task = TASK, tasks: int = 2, *, is_datagram: bool = True) -> Any:
    discovery = ServiceDiscovery()
    for n in range(tasks):
        address = f"10.0.1.{10 + n}"
        discovery.add(
            Endpoint(f"w{n}", "f", f"web.{n}.x", address, "web", "w", "10.0.1.2", (), ("www",))
        )
    discovery.add(Endpoint("d", "b", "db.1.x", "10.0.2.3", "db", "d"))
    return DNSRecord.parse(build_response(request.pack(), discovery, task, is_datagram=is_datagram))


@pytest.mark.parametrize(
    ("name", "kind", "values"),
    [
        ("Web", "A", ["10.0.1.2"]),
        ("www", "A", ["10.0.1.2"]),
        ("web.front", "A", ["10.0.1.2"]),
        ("tasks.web", "A", ["10.0.1.10", "10.0.1.11"]),
        ("web.1.x", "A", ["10.0.1.11"]),
        ("11.1.0.10.in-addr.arpa", "PTR", ["web.1.x.front."]),
        ("web", "AAAA", []),
        ("db", "A", None),
        ("3.2.0.10.in-addr.arpa", "PTR", None),
    ],
)
def test_a_container_gets_the_names_of_its_own_networks(name, kind, values):
    reply = ask(DNSRecord.question(name, kind))
    assert reply.header.rcode == (RCODE.NXDOMAIN if values is None else RCODE.NOERROR)
    assert sorted(str(one.rdata) for one in reply.rr) == (values or [])


def test_an_unknown_name_is_left_to_the_dns_servers_of_the_service():
    spec = TaskSpec(ContainerSpec("app", options=ContainerOptions(nameservers=("10.0.1.53",))))
    assert ask(DNSRecord.question("db"), replace(TASK, spec=spec)).header.rcode == RCODE.REFUSED


def test_a_long_response_is_cut_only_to_what_the_client_takes():
    request = DNSRecord.question("tasks.web")
    cut = ask(request, tasks=60)
    assert cut.header.tc
    assert len(cut.pack()) <= 512
    assert len(ask(request, tasks=60, is_datagram=False).rr) == 60
    request.add_ar(EDNS0(udp_len=4096))
    assert len(ask(request, tasks=60).rr) == 60


@pytest.mark.parametrize(
    "query", [b"", b"x" * 40, bytes(5) + b"\1" + bytes(6) + b"\xc0\x0c\0\1\0\1"]
)
def test_garbage_gets_no_response(query):
    assert build_response(query, ServiceDiscovery(), TASK, is_datagram=True) == b""


@pytest.mark.parametrize(("version", "count"), [("1.41", 1), ("1.51", 2)])
def test_a_new_engine_gets_all_mac_addresses_when_it_creates_a_container(version, count):
    networks = ContainerNetworks("front", (("front", "10.0.1.7"), ("back", "10.0.2.7")))
    with docker.APIClient(version=version) as client:
        given = networks.build_create_arguments(client)["networking_config"]["EndpointsConfig"]
    addresses = [one["MacAddress"] for one in given.values()]
    assert addresses == ["02:42:0a:00:01:07", "02:42:0a:00:02:07"][:count]


def test_a_container_is_on_the_networks_of_its_task_or_else_on_the_default_bridge():
    assert ContainerNetworks.of(TASK) == ("front", (("front", "10.0.1.7"),), ())
    assert ContainerNetworks.of(replace(TASK, networks=())).mode == "bridge"
    with pytest.raises(Unsupported, match="macvlan"):
        ContainerNetworks.of(replace(TASK, networks=(Attachment("l", "lan", "macvlan"),)))
