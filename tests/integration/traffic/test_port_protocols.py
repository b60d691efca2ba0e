"""Requests use TCP, so a UDP port with the same number is a different port."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.scenario.loading.load import check
from simswarm.scenario.programs.inference import infer_applications
from simswarm.worlds.sim.traffic.requests import REFUSED
from tests.integration.traffic.harness import causes, failures, flow_of, on, run, scenario
from tests.oracles.runner import run_checked

WEB = on("w1", ports=["8080:80"])
DNS = on("w2", ports=["8080:53/udp"])


def udp_port(mode: str) -> dict[str, Any]:
    return {"published": 53, "target": 53, "protocol": "udp", "mode": mode}


@pytest.mark.slow
def test_two_services_share_a_port_number_with_different_protocols():
    done = run_checked(scenario({"web": WEB, "dns": DNS}))
    assert done.verdict == "pass"
    assert causes(done) == set()


def test_a_flow_uses_the_first_tcp_port():
    done = run({"web": on("w1", ports=[udp_port("ingress"), "8080:80"])}, until="2s")
    assert flow_of(done)["answered_by"].keys() == {"web"}
    assert causes(done) == set()


@pytest.mark.parametrize("mode", ["ingress", "host"])
def test_a_udp_port_refuses_requests(mode):
    done = run({"web": on("w1", ports=[udp_port(mode)])}, {"via": mode}, until="2s")
    assert {failure["error"] for failure in failures(done)} == {REFUSED}


def test_check_warns_of_a_flow_to_a_udp_port():
    (problem,) = check(
        "simswarm: 1\nuntil: 1m\ntraffic: [{to: dns, rate: 1/s}]\n"
        "stack: {services: {dns: {image: 'dns:1', ports: ['53:53/udp']}}}\n"
    )
    assert problem.message == "'dns' publishes no TCP port in ingress mode"


def test_a_udp_port_of_a_service_does_not_hide_its_proxy():
    services = {
        "proxy": {"image": "lucaslorentz/caddy-docker-proxy", "ports": ["80:80"]},
        "web": {
            "image": "nginx",
            "ports": ["53:53/udp"],
            "deploy": {"labels": {"caddy": "a.test"}},
        },
    }
    (flow,) = infer_applications(scenario(services)).flows
    assert flow.through == "proxy"
