"""`docker network …` and related commands on a small swarm match docker 20.10.24."""

from __future__ import annotations

import json

import pytest

from simswarm.docker.client import UsageError, parse
from simswarm.docker.client.commands.network import CreateNetworkCommand
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.model.networks import Driver, IpamConfig, Subnet

OV2 = (
    "network create -d overlay --attachable --subnet 10.99.0.0/24 --gateway 10.99.0.1 "
    "--ip-range 10.99.0.128/25 --label l=1 --opt com.docker.network.driver.mtu=1400 ov2"
)


def test_flags_become_a_spec():
    command = parse(OV2).command
    assert isinstance(command, CreateNetworkCommand)
    spec = command.spec
    assert spec.driver == Driver("overlay", (("com.docker.network.driver.mtu", "1400"),))
    assert spec.labels == (("l", "1"),)
    assert spec.attachable
    subnet = Subnet("10.99.0.0/24", "10.99.0.128/25", "10.99.0.1")
    assert spec.addresses == IpamConfig(Driver("default"), (subnet,))


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("-d overlay", '"docker network create" requires exactly 1 argument.'),
        ("-d overlay --gateway 10.1.0.1 n", "every ip-range or gateway must have a corresponding"),
        ("-d overlay --subnet 10.0.0.0/24 --gateway 10.1.0.1 n", "no matching subnet for gateway"),
    ],
)
def test_the_client_refuses_invalid_network_arguments(line, text):
    with pytest.raises(UsageError, match=text):
        parse(f"network create {line}")


def test_a_network_of_one_node_is_unknown_to_others_and_of_no_use_to_services():
    swarm = Cluster(1, 1)
    swarm.docker("--host w1 network create theirs")
    swarm.docker("network create mine")
    assert (
        swarm.docker("network ls -f scope=local --format '{{.Name}} {{.Driver}}'") == "mine bridge"
    )
    with pytest.raises(SimswarmError, match="network mine not found"):
        swarm.docker("service create --network mine nginx")
    assert swarm.docker("--host w1 network rm theirs") == "theirs"
    assert swarm.docker("--host w1 network ls --format {{.Name}}") == "ingress"


@pytest.fixture(scope="module")
def swarm() -> Cluster:
    swarm = Cluster(1, 1)
    swarm.docker("network create -d overlay ov20")
    swarm.docker(OV2)
    swarm.docker("network create -d overlay --subnet 10.99.0.0/24 ov3")
    swarm.docker("service create --name web --replicas 2 --network ov2 -p 8090:90 nginx")
    swarm.advance(10)
    return swarm


def test_a_network_whose_subnet_is_taken_is_listed_without_a_driver(swarm):
    lines = swarm.docker("network ls").splitlines()
    assert [line[15:].rstrip() for line in lines] == [
        "NAME      DRIVER    SCOPE",
        "ingress   overlay   swarm",
        "ov2       overlay   swarm",
        "ov3                 swarm",
        "ov20      overlay   swarm",
    ]
    assert len(swarm.docker("network ls --filter name=ov2 -q --no-trunc").splitlines()[0]) == 25


def test_a_network_shows_its_addresses(swarm):
    (shown,) = json.loads(swarm.docker("network inspect ov2"))
    assert shown["IPAM"] == {
        "Driver": "default",
        "Options": None,
        "Config": [{"Subnet": "10.99.0.0/24", "IPRange": "10.99.0.128/25", "Gateway": "10.99.0.1"}],
    }
    assert shown["Options"] == {
        "com.docker.network.driver.mtu": "1400",
        "com.docker.network.driver.overlay.vxlanid_list": "4098",
    }


def test_a_service_shows_its_own_addresses_and_ports(swarm):
    (shown,) = json.loads(swarm.docker("service inspect web"))
    addresses = [one["Addr"] for one in shown["Endpoint"]["VirtualIPs"]]
    assert addresses == ["10.0.0.4/24", "10.99.0.128/24"]
    assert shown["Endpoint"]["Ports"][0]["PublishedPort"] == 8090
    assert "Networks: ov2" in swarm.docker("service inspect --pretty web")


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("network create -d overlay ov2", "network with name ov2 already exists"),
        ("network create -d overlay --subnet bogus x", "invalid subnet bogus: invalid CIDR block"),
        ("network create -d nosuch x", 'plugin "nosuch" not found'),
        ("network create -d overlay --ingress x", "code = AlreadyExists desc = ingress network"),
        ("network rm ov2", "code = FailedPrecondition desc = network .{25} is in use by service"),
        ("network rm nosuch", "network nosuch not found"),
        ("service create --name x --network nosuch img", "network nosuch not found"),
        ("service create --name x --network ingress img", "cannot be explicitly attached to the i"),
    ],
)
def test_api21_the_swarm_refuses_invalid_network_requests(swarm, line, text):
    with pytest.raises(CommandFailed, match=text):
        swarm.docker(line)


def test_networks_that_nobody_uses_are_pruned():
    swarm = Cluster(1, 1)
    for name, label in (("used", "a"), ("one", "a"), ("two", "b")):
        swarm.docker(f"network create -d overlay --label team={label} {name}")
    swarm.docker("service create --name web --network used -p 80:80 nginx")
    swarm.advance(5)
    assert swarm.docker("network prune -f --filter label=team=b") == "Deleted Networks:\ntwo\n"
    assert swarm.docker("network prune --force") == "Deleted Networks:\none\n"
    assert swarm.docker("network prune -f") == ""
    assert swarm.docker("network ls --format '{{.Name}}'").split() == ["ingress", "used"]
    with pytest.raises(CommandFailed, match="invalid filter 'name'"):
        swarm.docker("network prune -f --filter name=used")
    with pytest.raises(UsageError, match="cannot prompt for confirmation"):
        parse("network prune")


def test_services_change_their_networks(swarm):
    swarm.docker("service update --network-add name=ov20,alias=shop --network-rm ov2 web")
    swarm.advance(30)
    (shown,) = json.loads(swarm.docker("service inspect web"))
    (network,) = shown["Spec"]["TaskTemplate"]["Networks"]
    assert network["Aliases"] == ["shop"]
    with pytest.raises(CommandFailed, match="service is already attached to network ov20"):
        swarm.docker("service update --network-add ov20 web")
    assert swarm.docker("network rm ov2") == "ov2"


def test_a_service_that_went_back_to_a_removed_network_takes_no_update(swarm):
    network = swarm.docker("network create --driver overlay gone")
    swarm.docker("service create --detach --name back --network gone nginx")
    swarm.docker("service update --detach --network-rm gone back")
    swarm.docker("network rm gone")
    swarm.docker("service rollback --detach back")
    with pytest.raises(CommandFailed) as refused:
        swarm.docker("service scale --detach back=2")
    assert str(refused.value) == f"back: Error response from daemon: network {network} not found"
