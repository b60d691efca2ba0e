"""`simswarm init` writes the routes and calls without which its first run would be undecided."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import simswarm
from tests.cli.first_scenarios import SCENARIO, init, list_flows
from tests.integration.traffic.deployments import CONFIGS, build_proxy
from tests.searches import scale_examples

APP = {"image": "app:1"}


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(
    ("program", "resolve"), [("nginx", "once"), ("haproxy", "once"), ("caddy", None)]
)
def test_each_site_gets_a_flow(program, resolve):
    scenario = init({"edge": build_proxy(Path(), ["api", "web"], program), "api": APP, "web": APP})
    assert list_flows(scenario) == [("api", "edge"), ("web", "edge")]
    application = scenario.applications.get("edge")
    assert (application and application.resolve.every) == resolve
    assert "guess" not in SCENARIO.read_text()


def test_an_nginx_with_a_resolver_and_a_variable_looks_names_up_again():
    edge = build_proxy(Path(), [])
    Path("edge.conf").write_text(
        "server { resolver 127.0.0.11; location / { set $to api; proxy_pass http://$to; } }"
    )
    scenario = init({"edge": edge, "api": APP})
    assert list_flows(scenario) == [("api", "edge")]
    assert "edge" not in scenario.applications


def test_a_pool_gets_a_flow_to_the_proxy_that_no_site_depends_on():
    edge = build_proxy(Path(), ["api", "pool"])
    with Path("edge.conf").open("a") as file:
        file.write("upstream pool { server web1; server web2; }")
    scenario = init({"edge": edge, "api": APP, "web1": APP, "web2": APP})
    assert list_flows(scenario) == [("api", "edge"), ("edge", None)]
    assert scenario.applications["edge"].calls is None


def test_invisible_routes_are_written_as_guesses():
    api = APP | {"environment": {"SEARCH_URL": "http://search"}}
    edge = {"image": "acme/gateway:1", "ports": ["80:80"]}
    scenario = init({"edge": edge, "api": api, "search": APP, "db": {"image": "postgres:16"}})
    assert list_flows(scenario) == [("api", "edge")]
    assert "through: edge, rate: 1/s}  # a guess" in SCENARIO.read_text()


def test_a_misspelled_upstream_is_a_warning(capsys):
    init({"edge": build_proxy(Path(), ["apy"]), "api": APP})
    assert "edge names apy in its configuration, but no service" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "callee"),
    [("DATABASE_URL", "pg"), ("REDIS_URL", "cache"), ("SEARCH_HOST", "search")],
)
def test_an_empty_address_is_named_and_its_call_is_guessed(name, callee, capsys):
    services = {
        "web": APP | {"ports": ["80:80"], "environment": {name: f"${{{name}}}", "A": "${THEME}"}},
        "pg": {"image": "postgres:16"},
        "cache": {"image": "redis:7"},
        "search": APP,
    }
    scenario = init(services)
    calls = [call.to for call in scenario.applications["web"].calls]
    assert calls[0] == callee
    assert set(calls[1:]) <= {"pg", "cache"}, "further guesses are stores that nothing calls"
    assert f"# a guess: ${{{name}}} has no value" in SCENARIO.read_text()
    assert f"no value, so empty: {name}, THEME" in capsys.readouterr().err


@st.composite
def deployments(draw):
    """Draw services with random kinds, networks, ports, labels and references to each other."""
    names = list("abcde")
    services = {}
    for index, name in enumerate(names):
        others = st.lists(st.sampled_from([*names, "absent"]), max_size=2, unique=True)
        kind = draw(st.sampled_from([*CONFIGS, "acme/nginx:1", "app:1", "app:2", "postgres:16"]))
        service = build_proxy(Path(), draw(others), kind, name) if kind in CONFIGS else {}
        service = {"image": kind} | service
        service["ports"] = [f"{8000 + index}:80"] if draw(st.booleans()) else []
        service["networks"] = draw(st.sampled_from([["x"], ["x"], ["y"], ["x", "y"]]))
        host = draw(st.sampled_from([None, None, "${API_URL}", *names]))
        service["environment"] = {} if host is None else {"API_URL": host}
        services[name] = service
    return services


@pytest.mark.slow
@settings(max_examples=scale_examples(40), deadline=None, suppress_health_check=list(HealthCheck))
@given(deployments())
def test_the_first_run_is_never_undecided_because_of_a_route_or_a_variable(services):
    init(services, networks={"x": {}, "y": {}})
    expect = [{"availability": {"service": name, "max_downtime": "1s"}} for name in services]
    result = simswarm.run(SCENARIO, seed=1, set={"events": [], "until": "9s", "expect": expect})
    doubts = [remark.message for remark in result.remarks if remark.effect == "undecided"]
    # No guess can make up for a name without which the real proxy exits.
    assert all(" can't start without absent," in doubt for doubt in doubts)
    assert doubts or result.verdict in ("pass", "fail")
