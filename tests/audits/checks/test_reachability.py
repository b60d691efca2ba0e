"""A service that can't reach another, or that its proxy can't reach, is an outage."""

from __future__ import annotations

from dataclasses import replace

import pytest

from simswarm.audits.checks.findings import build_findings
from simswarm.audits.checks.reachability import (
    describe_doubtful_routes,
    list_reachability_probes,
)
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from simswarm.audits.experiments.setup import build_setup
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.versions import read_versions
from simswarm.scenario.loading.load import check
from simswarm.scenario.loading.stack_arguments import StackArgument
from simswarm.scenario.programs.services import Services
from tests.audits.probed import SOCKET, TWO_NODES, run_experiments, set_up

PRICES = {"image": "prices:1", "networks": ["back"]}
URL = {"PRICES_URL": "http://prices:8080"}
ROUTE = {
    "traefik.http.routers.web.rule": "Host(`shop.example`)",
    "traefik.http.services.web.loadbalancer.server.port": "80",
}


def api(environment=None, **keys):
    return {"image": "api:1", "networks": ["front"], "environment": environment or {}} | keys


def traefik(*flags, **keys):
    return {
        "image": "traefik:v3.7",
        "command": ["--providers.swarm", *flags],
        "ports": ["80:80"],
        "volumes": [SOCKET],
        "networks": ["front"],
        "deploy": {"placement": {"constraints": ["node.role == manager"]}},
    } | keys


def web(*networks, labels=ROUTE):
    return {"image": "web:1", "networks": list(networks), "deploy": {"labels": labels}}


def list_probes(setup):
    return list(list_reachability_probes(setup, Services(setup.audit_input.scenario)))


@pytest.mark.parametrize(
    "services",
    [
        {"api": api(URL)},
        {"api": api({"PRICES_HOST": "prices"})},
        {"api": api({"DATABASE_URL": "postgres://shop:secret@prices/shop"})},
        {"api": api({"PEERS": "tasks.prices"})},
        {"api": api(command="serve --price-host prices")},
        {"api": api(URL), "other": api(URL, image="other:1", networks=["back"])},
        {"api": api(URL), "prices": PRICES | {"ports": ["8080:8080"]}},
        {"api": api(URL), "prices": PRICES | {"networks": ["outside"]}},
        {
            "api": api({"RATES_URL": "http://rates"}),
            "prices": PRICES | {"networks": {"front": {}, "back": {"aliases": ["rates"]}}},
        },
    ],
)
def test_a_needed_name_that_does_not_resolve_is_probed(tmp_path, services):
    setup = set_up(tmp_path, {"prices": PRICES} | services)
    assert [probe.service for probe in list_probes(setup)] == ["api"]


@pytest.mark.parametrize(
    "services",
    [
        {"api": api(URL, networks=["front", "back"])},
        {"api": api({"POSTGRES_USER": "prices", "POSTGRES_DB": "prices", "DATABASE": "prices"})},
        {"api": api({"CACHE_BACKEND": "prices"}, command="serve --backend prices")},
        {"api": api({"PRICES_URL": "https://prices.example.com"})},
        {"api": api({"PRICES_URL": "http://host.docker.internal:8080"})},
        {"api": api({"NEXT_PUBLIC_URL": "http://prices", "VITE_API_URL": "http://prices"})},
        {"api": api({"OTEL_EXPORTER_OTLP_ENDPOINT": "http://prices:4317"})},
        {"api": api(URL, networks=["outside"])},
        {"api": api(URL, extra_hosts=["prices:10.0.0.5"])},
        {"api": api(URL), "cache": api(networks={"front": {"aliases": ["prices"]}})},
        {"api": api({"PEERS": "prices:80,near:80"}), "near": api()},
        {
            "api": api(URL | {"MODE": "live"}),
            "other": api(URL | {"MODE": "live"}, image="other:1", networks=["back"]),
        },
    ],
)
def test_a_name_that_resolves_or_is_not_called_is_no_finding(tmp_path, services):
    assert list_probes(set_up(tmp_path, {"prices": PRICES} | services)) == []


@pytest.mark.parametrize(
    ("calls", "count"), [([], 0), ([{"to": "prices", "optional": True}], 0), (["prices"], 1)]
)
def test_declared_calls_replace_the_inferred_ones(tmp_path, calls, count):
    services = {"api": api(URL), "prices": PRICES}
    setup = set_up(tmp_path, services, applications={"api": {"calls": calls}})
    assert len(list_probes(setup)) == count


def test_check_warns_about_a_stack_file_with_an_unreachable_name(tmp_path):
    set_up(tmp_path, {"api": api(URL), "prices": PRICES})
    assert "W230" in [problem.code for problem in check(tmp_path / "stack.yml")]


@pytest.mark.parametrize(
    "services",
    [
        {"proxy": traefik(), "web": web("front")},
        {"proxy": traefik("--providers.swarm.network=a_front"), "web": web("front", "back")},
        {"proxy": traefik(), "web": web("back", labels={"traefik.enable": "false"})},
        {"proxy": traefik(command=[]), "web": web("front", "back")},
        {"proxy": traefik(), "inner": traefik(networks=["back"], ports=[]), "web": web("back")},
        {"web": web("back")},
    ],
)
def test_a_route_that_may_work_is_no_finding(tmp_path, services):
    assert list_probes(set_up(tmp_path, services)) == []


def test_a_network_name_without_the_stacks_prefix_is_a_finding(tmp_path):
    services = {"proxy": traefik("--providers.swarm.network=front"), "web": web("front", "back")}
    (probe,) = list_probes(set_up(tmp_path, services))
    assert probe.weakness.check == "unreachable"


def labelled(network, *networks):
    return web(*networks, labels=ROUTE | {"traefik.swarm.network": network})


def set_up_as_shop(folder, services, **scenario):
    set_up(folder, services, **scenario)
    options = InputOptions(on=folder / "on.yaml" if scenario else None)
    arguments = [StackArgument((folder / "stack.yml",), "shop")]
    return build_setup(read_versions(arguments, None, options).current)


@pytest.mark.parametrize(
    "label", ["shop_frnt", "frontt", "front", "back", "blog_front", "shop_back"]
)
def test_a_label_that_names_no_shared_network_is_a_finding_with_the_full_name(tmp_path, label):
    services = {"proxy": traefik(), "web": labelled(label, "front", "back")}
    (probe,) = list_probes(set_up_as_shop(tmp_path, services))
    assert probe.weakness.check == "unreachable"
    assert "shop_front" in probe.fix_description


def test_a_label_with_the_given_stack_name_is_correct(tmp_path):
    services = {"proxy": traefik(), "web": labelled("shop_front", "front", "back")}
    setup = set_up_as_shop(tmp_path, services)
    assert list_probes(setup) == []
    assert list(describe_doubtful_routes(setup, ())) == []


@pytest.mark.slow
def test_the_run_confirms_that_another_stacks_default_network_is_not_found(tmp_path):
    proxy = traefik("--providers.swarm.network=blog_default", networks=["default"])
    services = {"proxy": proxy, "web": web("default", "back")}
    setup = set_up_as_shop(tmp_path, services, cluster=TWO_NODES)
    (finding,) = run_experiments(setup, list_probes(setup))
    assert finding.check == "unreachable"


def test_a_scenario_may_still_use_the_short_name_of_a_misaddressed_network(tmp_path):
    services = {"proxy": traefik(), "web": labelled("blog_front", "front", "back")}
    applications = {"proxy": {"resolve": {"every": "5s", "network": "front"}}}
    assert list_probes(set_up_as_shop(tmp_path, services, applications=applications))


@pytest.mark.parametrize(
    "services",
    [
        {"web": labelled("shop_frnt", "front", "back")},
        {"proxy": traefik(), "web": labelled("shop_frnt", "front") | {"ports": ["81:80"]}},
    ],
)
def test_a_doubtful_route_without_a_finding_gets_a_note(tmp_path, services):
    setup = set_up(tmp_path, services)
    (line,) = describe_doubtful_routes(setup, ())
    assert line.startswith("assumed that the proxy reaches web, but 'web' is on no network named")
    assert list(describe_doubtful_routes(setup, ["web"])) == []


CADDY = traefik(image="lucaslorentz/caddy-docker-proxy:2.9", command=[])
CADDY_ROUTE = {"caddy": "shop.example", "caddy.reverse_proxy": "{{upstreams 80}}"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("services", "affected"),
    [
        ({"api": api(URL), "prices": PRICES}, "api"),
        ({"proxy": traefik(), "web": web("back")}, "web"),
        ({"proxy": traefik(ports=[]), "web": web("back")}, "web"),
        ({"proxy": traefik(), "web": web("front", "back")}, "web"),
        ({"proxy": traefik("--providers.swarm.network=back"), "web": web("front", "back")}, "web"),
        (
            {"proxy": traefik("--providers.swarm.exposedByDefault=false"), "web": web("front")},
            "web",
        ),
        ({"proxy": traefik(), "web": web("front", labels={}) | {"labels": ROUTE}}, "web"),
        ({"proxy": traefik(volumes=[]), "web": web("front")}, "proxy"),
        ({"proxy": traefik(image="traefik:v2.11"), "web": web("front")}, "proxy"),
        ({"proxy": CADDY, "web": web("back", labels=CADDY_ROUTE)}, "web"),
    ],
)
def test_the_run_confirms_the_outage(tmp_path, services, affected):
    setup = set_up(tmp_path, services, cluster=TWO_NODES)
    (finding,) = run_experiments(setup, list_probes(setup))
    assert (finding.severity, finding.check, finding.service) == ("outage", "unreachable", affected)


@pytest.mark.slow
def test_a_suspicion_that_the_run_does_not_confirm_is_dropped(tmp_path):
    setup = set_up(tmp_path, {"api": api(URL), "prices": PRICES}, cluster=TWO_NODES)
    (probe,) = list_probes(setup)
    observation = observe(build_job(setup, replace(probe, applications={})))
    assert not observation.incomplete_reason
    assert build_findings(setup, {probe: observation}) == []
