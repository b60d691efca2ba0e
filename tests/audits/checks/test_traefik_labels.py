"""Labels for which Traefik drops a service don't pass the audit."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.causes import identify_causes
from simswarm.audits.checks.reachability import describe_doubtful_routes
from simswarm.audits.experiments.interactions import Interactions
from tests.audits.checks.test_reachability import (
    PRICES,
    ROUTE,
    URL,
    api,
    list_probes,
    traefik,
    web,
)
from tests.audits.probed import TWO_NODES, run_experiments, set_up

RULE = {"traefik.http.routers.web.rule": "Host(`shop.example`)"}
TCP_RULE = {"traefik.tcp.routers.ssh.rule": "HostSNI(`*`)"}
TCP_PORT = {"traefik.tcp.services.ssh.loadbalancer.server.port": "22"}
ZIP = {"traefik.http.middlewares.zip.compress": "true"}


@pytest.mark.parametrize(
    ("labels", "missing"),
    [
        (RULE | TCP_RULE | TCP_PORT, "http.services.NAME"),
        (ZIP | TCP_RULE | TCP_PORT, "http.services.NAME"),
        (ROUTE | TCP_RULE, "tcp.services.NAME"),
        (ROUTE | {"traefik.udp.routers.dns.entrypoints": "dns"}, "udp.services.NAME"),
        (ROUTE | {"traefik.http.services.b.loadbalancer.sticky.cookie": "true"}, "http.services.b"),
        (ROUTE | TCP_RULE | TCP_PORT, None),
        (TCP_RULE | TCP_PORT, None),
    ],
)
def test_each_protocol_and_traefik_service_needs_a_port(tmp_path, labels, missing):
    setup = set_up(tmp_path, {"proxy": traefik(), "web": web("front", labels=labels)})
    advice = [f"add traefik.{missing}.loadbalancer.server.port to deploy.labels"] if missing else []
    assert [probe.fix_description for probe in list_probes(setup)] == advice


def test_a_misspelled_provider_label_gets_a_note(tmp_path):
    service = web("front", labels=ROUTE | {"traefik.swarm.networks": "front"})
    (line,) = describe_doubtful_routes(set_up(tmp_path, {"proxy": traefik(), "web": service}), ())
    assert "traefik.swarm.networks" in line


@pytest.mark.parametrize(
    ("networks", "expected"),
    [(["back"], "the network 'back' to"), (["back", "front"], "networks 'back', 'front' to")],
)
def test_advice_quotes_every_network_that_would_do(tmp_path, networks, expected):
    services = {"api": api(URL, networks=["default"]), "prices": PRICES | {"networks": networks}}
    setup = set_up(tmp_path, services)
    assert expected in list_probes(setup)[0].fix_description


def test_routes_that_fail_for_different_reasons_have_different_causes(tmp_path):
    causes = []
    for labels in (RULE, ROUTE | TCP_RULE):
        setup = set_up(tmp_path, {"proxy": traefik(), "web": web("front", labels=labels)})
        (probe,) = list_probes(setup)
        causes.append(identify_causes(probe.weakness, setup.profiles["web"], probe))
    assert causes[0].isdisjoint(causes[1])


def test_the_advice_says_that_an_older_traefik_ignores_the_swarm_label(tmp_path):
    service = web("front", "back", labels=ROUTE | {"traefik.swarm.network": "front"})
    proxy = traefik() | {"image": "traefik:v3.1"}
    (probe,) = list_probes(
        set_up(tmp_path, {"proxy": proxy, "web": service}, cluster={"engine": "28"})
    )
    assert probe.fix_description.startswith("set traefik.docker.network=")
    assert probe.fix_description.endswith("reads traefik.swarm.network only from version 3.2.2")


def test_the_probe_of_a_router_runs_the_service_that_defines_it_differently(tmp_path):
    blog = web("front", labels=ROUTE | {"traefik.http.routers.web.rule": "Host(`blog.example`)"})
    setup = set_up(
        tmp_path, {"proxy": traefik(), "web": web("front"), "blog": blog}, cluster=TWO_NODES
    )
    findings = run_experiments(setup, list_probes(setup))
    assert ["blog and web define the router" in found.cause for found in findings] == [True, True]


def test_requests_run_with_the_service_that_defines_their_middleware(tmp_path):
    shop = web("front", labels=ROUTE | {"traefik.http.routers.web.middlewares": "zip"})
    port = "traefik.http.services.{}.loadbalancer.server.port"
    services = {
        "proxy": traefik(),
        "web": shop,
        "tools": web("front", labels=ZIP | {port.format("tools"): "80"}),
        "blog": web("front", labels={port.format("blog"): "80"}),
    }
    setup = set_up(tmp_path, services)
    interactions = Interactions(setup.audit_input.scenario, setup.services, setup.profiles)
    assert not list_probes(setup)
    assert interactions.find_involved("web", setup.profiles["web"].route) == {*services} - {"blog"}


def test_an_unknown_middleware_is_a_finding_unless_traefik_is_elsewhere(tmp_path):
    shop = web("front", labels=ROUTE | {"traefik.http.routers.web.middlewares": "sso"})
    (probe,) = list_probes(set_up(tmp_path, {"proxy": traefik(), "web": shop}))
    assert "no other stack defines 'sso' for proxy" in probe.weakness.assumptions
    notes = describe_doubtful_routes(set_up(tmp_path, {"web": shop}), ())
    assert not any("middleware" in note for note in notes)
