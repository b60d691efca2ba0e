"""The ingress network is identified by its flag, and can have any name."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.live.compare.networks import extract_network_observations
from simswarm.scenario.programs.polling import list_task_networks
from simswarm.scenario.programs.services import Services

SCENARIO = """
simswarm: 1
cluster: {managers: 1, workers: 0, gossip: true}
until: 15s
events:
  - {at: 0s, docker: network rm ingress}
  - {at: 3s, docker: network create --driver overlay --ingress mesh}
  - at: 4s
    deploy:
      services:
        web: {image: nginx, ports: ["8080:80"], networks: [own]}
      networks:
        own: {name: NAME}
traffic:
  - {to: web, rate: 2/s}
expect:
  - availability: {service: web, failed_requests: 0, during: 10s..14s}
"""


@pytest.fixture(params=["front", "ingress"])
def name(request) -> str:
    """The name of an ordinary network."""
    return request.param


@pytest.fixture
def scenario(name):
    return simswarm.load_scenario(SCENARIO.replace("NAME", name))


def test_a_renamed_ingress_network_routes_published_ports(scenario):
    run = simswarm.run(scenario)
    assert run.verdict == "pass", run.why_undecided


def test_only_ordinary_networks_count_as_dns_observations(scenario, name):
    records = list(simswarm.run(scenario).trace)
    for network, is_observed in (("mesh", False), (name, True)):
        own = [record for record in records if getattr(record, "network", "") == network]
        assert own
        assert bool(extract_network_observations(own, {}).listed) is is_observed


def test_the_loader_knows_the_name_of_the_ingress_network(scenario, name):
    assert list_task_networks(Services(scenario).by_name["web"]) == [name, "mesh"]
