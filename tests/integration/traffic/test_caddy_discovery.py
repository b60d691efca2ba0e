"""A run doesn't pass on labels that the real caddy-docker-proxy wouldn't turn into a route."""

import pytest

import simswarm
from simswarm.scenario.loading.load import check
from simswarm.scenario.loading.write import format_scenario_data
from tests.integration.traffic.caddy import UPSTREAMS, build, on, web

ON_CONTAINERS = {"image": "web:1", "labels": UPSTREAMS}


def ingress(networks):
    return {"environment": {"CADDY_INGRESS_NETWORKS": networks}}


@pytest.mark.parametrize(
    ("backend", "proxy", "problem"),
    [
        (web("w1"), {}, None),
        (ON_CONTAINERS | on("m1"), {}, None),
        (ON_CONTAINERS | on("w1"), {}, "sees the containers of only one node"),
        (web("w1"), {"volumes": []}, "mounts no Docker socket"),
        (web("w1"), {"image": "caddy:2"}, "official image of Caddy ignores"),
        (web("w1"), {"image": "acme/caddy:2"}, None),
        (web("w1"), ingress("other,shop_default"), None),
        (web("w1"), ingress("default"), "full name, STACK_default"),
        (web("w1"), {"command": "docker-proxy --ingress-networks front"}, "on the network front"),
    ],
)
def test_a_route_that_caddy_lacks_leaves_a_run_undecided(backend, proxy, problem):
    expect = [{"availability": {"flow": "users", "failed_requests": 0}}]
    text = format_scenario_data(build(backend, proxy, events=[], until="1s", expect=expect))
    result = simswarm.run(text, seed=1)
    assert result.verdict == ("pass" if problem is None else "undecided")
    warnings = [f"{found.message}; {found.hint}" for found in check(text) if found.code == "W243"]
    assert [premise.message for premise in result.unmet_premises] == warnings
    assert all(problem in warning for warning in warnings)
