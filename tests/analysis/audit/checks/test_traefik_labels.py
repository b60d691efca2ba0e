"""Labels for which Traefik drops a service or a router don't pass the audit."""

from __future__ import annotations

import pytest

from simswarm.analysis.audit.checks import route_labels
from simswarm.analysis.audit.checks.causes import identify_causes
from simswarm.analysis.audit.checks.reachability import describe_doubtful_routes
from tests.analysis.audit.checks.test_reachability import (
    PRICES,
    ROUTE,
    URL,
    api,
    list_probes,
    traefik,
    web,
)
from tests.analysis.audit.probed import set_up

RULE = {"traefik.http.routers.web.rule": "Host(`shop.example`)"}
TCP_RULE = {"traefik.tcp.routers.ssh.rule": "HostSNI(`*`)"}
TCP_PORT = {"traefik.tcp.services.ssh.loadbalancer.server.port": "22"}
ZIP = {"traefik.http.middlewares.zip.compress": "true"}


def router(key, value):
    return {f"traefik.http.routers.web.{key}": value}


def describe(folder, labels, **services):
    setup = set_up(folder, {"web": web("front", labels=ROUTE | labels)} | services)
    return "\n".join(route_labels.describe_dropped_routers(setup, ()))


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


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        (router("entrypoint", "web"), "did you mean 'entrypoints'"),
        (router("tls.certresolvers", "le"), "'certresolvers'"),
        ({"traefik.http.router.web.priority": "1"}, "'router'"),
        ({"traefik.http.services.web.loadbalancer.servers.scheme": "h2c"}, "'servers'"),
        ({"traefik.http.middlewares.auth.basicaut.users": "a"}, "'basicaut'"),
        ({"traefik.http.services.w.weighted.services[0].name": "web"}, "only loadbalancer"),
        ({"traefik.http.services.web.loadbalancer.server.port": ""}, "is empty"),
        ({"traefik.http.services.web.loadbalancer.server.url": "http://a"}, "both"),
        ({"traefik.http.services.b.loadbalancer.server.port": "81"}, "routers.web.service"),
        (TCP_PORT | {"traefik.tcp.routers.ssh.entrypoints": "web"}, "no rule"),
        (router("service", "wbe"), "service 'wbe'"),
        (router("service", "Web"), "service 'Web'"),
        (router("middlewares", "zip"), "middleware 'zip'"),
        (ZIP | router("middlewares", "zip@docker"), "write 'zip@swarm'"),
        (router("middlewares", "zip@file"), "'zip@file'"),
        (router("entrypoints", "https"), "entry point"),
        (router("rule", "Host('a.example')"), "backticks"),
        (router("rule", "Host(`a`, `b`)"), "||"),
    ],
)
@pytest.mark.slow
def test_a_router_that_traefik_drops_is_not_checked(tmp_path, labels, expected):
    assert expected in describe(tmp_path, labels, proxy=traefik("--entrypoints.web.address=:80"))


@pytest.mark.parametrize(
    ("labels", "flag"),
    [
        (ZIP | router("middlewares", "zip, zip@swarm") | router("service", "web"), "--api"),
        (router("service", "api@internal") | router("TLS.domains[0].main", "a"), "--api"),
        (router("middlewares", "zip@file"), "--providers.file.directory=/conf"),
        (router("middlewares", "zip@docker"), "--providers.docker"),
        (router("entrypoints", "web,https"), "--entrypoints.web.address=:80"),
        (router("rule", "Host(`a`, `b`)"), "--core.defaultRuleSyntax=v2"),
        (router("rule", "Host(`a`) && PathRegexp(`/path(a|b)`)"), "--api"),
        (router("entrypoint", "web") | {"traefik.enable": "false"}, "--api"),
    ],
)
def test_valid_or_unused_labels_are_no_doubt(tmp_path, labels, flag):
    assert describe(tmp_path, labels, proxy=traefik(flag)) == ""


@pytest.mark.parametrize("has_port", [True, False])
def test_the_middlewares_of_a_service_without_a_port_do_not_exist(tmp_path, has_port):
    port = {"traefik.http.services.dummy.loadbalancer.server.port": "1"} if has_port else {}
    proxy = traefik(deploy={"labels": ZIP | port})
    text = describe(tmp_path, router("middlewares", "zip"), proxy=proxy)
    assert ("no port label" in text) != has_port


def test_a_traefik_outside_the_audit_may_define_middlewares(tmp_path):
    assert describe(tmp_path, router("middlewares", "zip,auth@docker")) == ""
    assert "'entrypoint'" in describe(tmp_path, router("entrypoint", "web"))


def test_a_misspelled_provider_label_is_not_checked(tmp_path):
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
    (probe,) = list_probes(set_up(tmp_path, {"proxy": proxy, "web": service}))
    assert probe.fix_description.startswith("set traefik.docker.network=")
    assert probe.fix_description.endswith("reads traefik.swarm.network only from version 3.2.2")
