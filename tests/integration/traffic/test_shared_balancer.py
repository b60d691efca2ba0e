"""Flows that enter through the same port of a proxy share its external load balancer."""

from __future__ import annotations

import pytest

from tests.integration.traffic.harness import WEB, on, run

SERVICES = {"proxy": on("w1", ports=["80:80", "81:81"]), "web": on("w1"), "api": on("w1")}


def find_drop_times(services, first, second):
    """Return the time at which the load balancer of each of two flows drops a crashed node."""
    flows = [{"name": "first", **first}, {"name": "second", **second}]
    done = run(
        services,
        traffic=[{"rate": "1/s", **flow} for flow in flows],
        events=[{"at": "1s", "crash": "w2"}],
        until="15s",
    )
    drops = (record for record in done.trace.records("traffic.balancer") if record.node == "w2")
    times = {record.get("flow"): record.t for record in drops if record.get("action") == "drop"}
    return times["first"], times["second"]


@pytest.mark.parametrize("keys", [{}, {"balancer": {"check": "2s", "failures": 3}}])
def test_the_sites_of_a_proxy_lose_an_entry_node_together(keys):
    first, second = find_drop_times(
        SERVICES, {"to": "web", "through": "proxy"}, {"to": "api", "through": "proxy", **keys}
    )
    assert first == second


@pytest.mark.parametrize(
    "keys", [{"port": 81}, {"entry": ["w1", "w2"]}, {"balancer": {"failures": 2}}]
)
def test_a_flow_with_other_settings_has_its_own_load_balancer(keys):
    first, second = find_drop_times(
        SERVICES, {"to": "web", "through": "proxy"}, {"to": "api", "through": "proxy", **keys}
    )
    assert first != second


def test_flows_without_a_proxy_share_no_load_balancer():
    services = {"web": WEB, "api": on("w1", ports=["81:81"])}
    first, second = find_drop_times(services, {"to": "web"}, {"to": "api"})
    assert first != second


def test_a_site_that_is_not_deployed_leaves_the_health_checks_to_another():
    missing = {"to": "labels.live==true", "through": "proxy"}
    first, second = find_drop_times(SERVICES, missing, {"to": "api", "through": "proxy"})
    assert first == second
