"""`simswarm init` guesses only the likely calls, says so, and tests every way into a stack."""

from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from simswarm.scenario.programs.inference import format_call, infer_applications
from simswarm.scenario.programs.possible_needs import PossibleNeeds
from tests.cli.first_scenarios import init, list_flows
from tests.integration.traffic.deployments import (
    APP,
    CONFIGS,
    DB,
    HIDDEN,
    SHOP,
    build_proxy,
    build_traefik,
    calling,
)
from tests.searches import scale_examples

CACHE = {"image": "redis:7"}
TUNNEL = {"image": "cloudflare/cloudflared:2026.1.0", "command": "tunnel run"}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def list_calls(scenario):
    written = scenario.applications.items()
    return {
        name: list(map(format_call, app.calls)) for name, app in written if app.calls is not None
    }


def list_limits(scenario):
    return [expectation.name for expectation in scenario.expect if expectation.availability]


@pytest.mark.parametrize(
    ("services", "calls"),
    [
        ({"shop": SHOP, "db": DB}, {"shop": ["db"]}),
        ({"shop": SHOP, "db": DB, "cache": CACHE}, {"shop": ["db", "cache"]}),
        ({"shop": SHOP, "db": DB, "db-replica": DB}, {"shop": ["db"]}),
        ({"shop": SHOP, "db1": DB, "db2": DB}, {"shop": []}),
        ({"shop": SHOP, "broker": {"image": "rabbitmq:4"}}, {"shop": []}),
        ({"shop": SHOP | {"image": "nginx:1.27"}, "db": DB}, {"shop": []}),
        ({"shop": calling("db", ports=["80:80"]), "db": DB, "old": DB}, {"shop": ["db"]}),
        (
            {"shop": calling("api", ports=["80:80"]), "api": APP, "db": DB},
            {"shop": ["api"], "api": ["db"]},
        ),
        ({"shop": SHOP, "wiki": APP, "wiki-db": DB}, {"shop": []}),
    ],
    ids=lambda value: " ".join(value),
)
def test_a_store_is_guessed_only_for_an_application_without_one(services, calls, capsys):
    assert list_calls(init(services)) == calls
    warnings = capsys.readouterr().err
    uncalled = [name for name in services if services[name] == DB and name not in str(calls)]
    assert [name for name in uncalled if name not in warnings.partition("may need")[2]] == []


def test_an_accepted_guess_is_called_a_guess():
    scenario = init({"shop": SHOP, "db": DB})
    (limit,) = (expectation for expectation in scenario.expect if expectation.availability)
    assert (limit.name, limit.availability.unless_down) == (
        "shop is served (a guess: needs db)",
        ("db",),
    )


def test_a_worker_is_no_guessed_site():
    scenario = init({"edge": HIDDEN, "api": APP, "jobs": APP | {"command": "worker"}})
    assert list_limits(scenario) == ["api is served (a guess: route)"]
    assert list_calls(scenario) == {"edge": ["api"]}


@pytest.mark.parametrize(("name", "calls"), [("sso", ["sso", "wiki"]), ("gate", ["wiki"])])
def test_a_guard_is_guessed_only_if_it_suggests_sign_in(name, calls):
    scenario = init(build_traefik("sso@file") | {name: APP})
    assert (list_flows(scenario), list_calls(scenario)) == ([("wiki", "edge")], {"edge": calls})


def test_a_guard_that_is_a_site_too_is_called_by_the_other_sites():
    edge = build_proxy(Path(), ["wiki", "login"])
    edge["volumes"].append("/srv/more.conf:/etc/nginx/conf.d/more.conf")
    scenario = init({"edge": edge, "wiki": APP, "login": APP, "db": DB})
    assert list_calls(scenario) == {"wiki": ["login"], "login": ["db"]}


def test_the_dependencies_of_a_proxy_with_a_gap_are_further_sites():
    edge = build_proxy(Path(), ["wiki"]) | {"depends_on": ["wiki", "blog"]}
    edge["volumes"].append("/srv/more.conf:/etc/nginx/conf.d/more.conf")
    scenario = init({"edge": edge, "wiki": APP, "blog": APP, "worker": APP})
    assert list_flows(scenario) == [("wiki", "edge"), ("blog", "edge")]


@pytest.mark.parametrize("kind", ["hidden", "traefik", *CONFIGS])
def test_a_proxy_without_a_port_gets_its_flows(kind):
    services = build_traefik("zip")
    if kind != "traefik":
        services = {"edge": HIDDEN if kind == "hidden" else build_proxy(Path(), ["wiki"], kind)}
    scenario = init(
        {"wiki": APP, **services, "edge": services["edge"] | {"ports": []}, "t": TUNNEL}
    )
    assert [(flow.service, flow.through, flow.via) for flow in scenario.traffic] == [
        ("wiki", "edge", "vip")
    ]
    assert "t stays up" in list_limits(scenario)


def test_an_inner_proxy_gets_no_flow_and_a_sentinel_keeps_running():
    switch = build_proxy(Path(), [], "haproxy") | {"ports": []}
    Path("edge.conf").write_text("backend a\n server a main:1 check\n server b spare:1 check\n")
    sentinel = CACHE | {"command": "redis-sentinel /etc/watch"}
    sentinel["deploy"] = {"restart_policy": {"condition": "on-failure"}}
    shop = calling("switch", ports=["80:80"])
    scenario = init({"shop": shop, "switch": switch, "main": CACHE, "spare": CACHE, "w": sentinel})
    assert list_flows(scenario) == [("shop", None)]
    assert list_calls(scenario) == {"shop": ["switch"], "switch": ["{any_of: [main, spare]}"]}
    assert not scenario.one_shot


@st.composite
def deployments(draw):
    """Draw services with random kinds, networks, ports, gaps and references to each other."""
    names = ["shop", "api", "sso", "worker", "data", "backup"]
    kinds = [*CONFIGS, "acme/nginx:1", "app:1", "app:2", "postgres:16", "redis:7"]
    services = {}
    for index, name in enumerate(names):
        kind = draw(st.sampled_from(kinds))
        service = {"image": kind}
        if kind in CONFIGS:
            hosts = draw(st.lists(st.sampled_from(names), max_size=2, unique=True))
            service = build_proxy(Path(), hosts, kind, name)
            service["volumes"] += draw(st.sampled_from([[], ["/srv/a:/etc/nginx/conf.d/a.conf"]]))
        service["ports"] = [f"{8000 + index}:80"] if draw(st.booleans()) else []
        service["networks"] = draw(st.sampled_from([["x"], ["x"], ["y"], ["x", "y"]]))
        host = draw(st.sampled_from([None, None, None, *names]))
        service["environment"] = {} if host is None else {"API_HOST": host}
        services[name] = service
    return services


@pytest.mark.slow
@settings(max_examples=scale_examples(60), suppress_health_check=list(HealthCheck))
@given(deployments())
def test_no_limit_of_the_first_scenario_has_a_possible_need(services):
    scenario = init(services, networks={"x": {}, "y": {}})
    inferred = infer_applications(scenario)
    finder = PossibleNeeds(scenario, inferred)
    needs = [need for flow in inferred.flows for need in finder.list_for_flow(flow)]
    for limit in (expectation.availability for expectation in scenario.expect):
        if limit is not None and limit.service is not None:
            needs += finder.list_for_service(inferred.services.by_name[limit.service])
    assert [(need.caller.name, need.callee.name) for need in needs] == []
