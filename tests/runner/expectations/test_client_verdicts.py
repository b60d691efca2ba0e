"""A scenario's verdict reflects the availability that its clients experience."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_data, load_scenario
from tests.paths import DATA

EXAMPLES = DATA / "applications"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "settings", "verdicts"),
    [
        ("database-dies", {}, ["fail", "fail"]),
        ("graceful-update", {}, ["pass"]),
        ("graceful-update", {'images["reports:1"].sigterm': "drop"}, ["fail"]),
        ("graceful-update", {"stack.services.reports.stop_grace_period": "1s"}, ["fail"]),
        ("graceful-update", {"stack.services.reports.healthcheck": {"disable": True}}, ["fail"]),
        ("patch-night", {}, ["pass"]),
        ("patch-night", {"traffic.0.retries": 0, "traffic.0.balancer": "dns"}, ["fail"]),
    ],
)
def test_an_example_gets_the_verdict_of_its_first_line(name, settings, verdicts):
    done = play(load_scenario(EXAMPLES / f"{name}.yaml", settings, runnable=True))
    assert [expectation.verdict for expectation in done.expectations] == verdicts
    assert done.verdict == verdicts[0]


def service(constraint: str, replicas: int = 1, **keys: Any) -> dict[str, Any]:
    deploy = {"replicas": replicas, "placement": {"constraints": [constraint]}}
    return {"image": "web:1", "deploy": deploy | keys.pop("deploy", {}), **keys}


def web(role: str, replicas: int = 1, **keys: Any) -> dict[str, Any]:
    return {"web": service(f"node.role == {role}", replicas, ports=["80:8080"], **keys)}


def judged(
    services: dict[str, Any], event: dict[str, Any], limits: dict[str, Any], **keys: Any
) -> ExpectationResult:
    """Return the availability of `web` in the 12 s after an event."""
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": services},
        "events": [{"at": "1s", **event}],
        "expect": [{"availability": {"service": "web", "during": "1s..13s", **limits}}],
    }
    (found,) = play(load_data(scenario | keys)).expectations
    return found


FLOW = {"to": "web", "rate": "5/s"}
NOTHING = {"note": "nothing happens"}
UPDATE = {"update": {"service": "web", "image": "web:2"}}


def test_requests_from_inside_do_not_hide_a_closed_port():
    traffic = [FLOW | {"name": "outside", "port": 80}, FLOW | {"via": "vip"}]
    close = {"docker": "service update --publish-rm 8080 web"}
    limits = {"max_downtime": "0s", "during": "1s..30s"}
    found = judged(web("worker"), close, limits, traffic=traffic)
    assert found.verdict == "fail"
    assert "for 'outside'" in found.message


@pytest.mark.parametrize(("loss", "verdict"), [("100%", "fail"), ("0%", "pass")])
@pytest.mark.parametrize("limits", [{"latency": {"p99": "1s"}}, {"failed_requests": "0.1%"}])
def test_requests_that_stay_on_their_node_do_not_hide_timeouts(limits, loss, verdict):
    event = {"link": {"loss": loss, "only": "overlay"}}
    assert judged(web("worker", 2), event, limits, traffic=[FLOW]).verdict == verdict


@pytest.mark.parametrize(
    ("action", "flow", "verdict"),
    [("crash", {}, "fail"), ("pause", {}, "pass"), ("crash", {"balancer": "perfect"}, "pass")],
)
def test_clients_notice_an_entry_node_without_power_but_not_its_hung_daemon(action, flow, verdict):
    traffic = [FLOW | {"entry": ["w1", "w2"]} | flow]
    found = judged(web("manager"), {action: "w1"}, {"failed_requests": 0}, traffic=traffic)
    assert found.verdict == verdict


@pytest.mark.parametrize(("event", "verdict"), [(UPDATE, "fail"), (NOTHING, "pass")])
def test_an_update_ends_a_download(event, verdict):
    cluster = {"managers": 1, "workers": 1, "network": {"latency": "1ms", "bandwidth": "100mbit"}}
    traffic = [FLOW | {"rate": "1/s", "size": "200m", "timeout": "5m", "entry": "managers"}]
    limits = {"failed_requests": 0, "during": "0s..1s"}
    found = judged(web("worker"), event, limits, traffic=traffic, cluster=cluster)
    assert found.verdict == verdict


@pytest.mark.parametrize(
    ("lost", "name", "verdict"),
    [("w1", "web", "fail"), ("w1", "db", "undecided"), ("", "web", "pass"), ("", "db", "pass")],
)
@pytest.mark.slow
def test_the_middle_of_a_chain_dies(lost, name, verdict):
    behind = {"api": service("node.hostname == w1"), "db": service("node.hostname == w2")}
    traffic = [
        FLOW | {"entry": "managers"},
        FLOW | {"from": "web", "to": "api", "via": "vip"},
        FLOW | {"from": "api", "to": "db", "via": "vip"},
    ]
    event = {"crash": lost} if lost else NOTHING
    limits = {"service": name, "failed_requests": 0, "during": "2s..8s"}
    assert judged(web("manager") | behind, event, limits, traffic=traffic).verdict == verdict


@pytest.mark.parametrize(("rate", "verdict"), [("6/m", "undecided"), ("5/s", "fail")])
def test_rare_requests_can_miss_an_outage(rate, verdict):
    event = {"link": {"loss": "100%", "only": "overlay"}, "for": "10s"}
    traffic = [FLOW | {"rate": rate, "entry": "managers"}]
    limits = {"max_downtime": "1s", "during": "1s..11s"}
    assert judged(web("worker"), event, limits, traffic=traffic).verdict == verdict


@pytest.mark.parametrize(("listen", "verdict"), [("30s", "fail"), ("0s", "pass")])
def test_a_server_that_listens_late_is_down_without_any_request(listen, verdict):
    services = web("worker", deploy={"update_config": {"order": "start-first"}})
    found = judged(services, UPDATE, {"max_downtime": "0s"}, images={"web:2": {"listen": listen}})
    assert found.verdict == verdict


@pytest.mark.parametrize(("network", "verdict"), [("front", "pass"), ("back", "fail")])
def test_a_database_on_another_network_fails_the_clients(network, verdict):
    services = web("worker", networks=["front"], environment={"DB_HOST": "db"})
    services["db"] = service("node.role == worker", networks=[network])
    stack = {"services": services, "networks": {"front": {}, "back": {}}}
    found = judged(services, NOTHING, {"failed_requests": 0}, traffic=[FLOW], stack=stack)
    assert found.verdict == verdict


@pytest.mark.parametrize(("listen", "verdict"), [("2s", "pass"), ("30s", "fail")])
@pytest.mark.slow
def test_a_host_port_responds_before_the_first_health_check(listen, verdict):
    port = {"target": 80, "published": 80, "mode": "host"}
    check = {"test": ["CMD", "curl", "http://localhost/"], "interval": "30s"}
    services = {"web": service("node.hostname == w1", ports=[port], healthcheck=check)}
    traffic = [FLOW | {"via": "host", "entry": "w1", "balancer": "dns"}]
    limits = {"failed_requests": 0, "during": "15s..20s"}
    found = judged(services, UPDATE, limits, traffic=traffic, images={"web:2": {"listen": listen}})
    assert found.verdict == verdict


LIVE = {"labels": {"live": "true"}}
CANARY = [{"at": "2s", "update": {"service": "green", **LIVE}}]
SWITCH = [*CANARY, {"at": "2s", "update": {"service": "blue", "labels": {"live": "false"}}}]


def judge_colours(
    events: list[Any], limits: dict[str, Any], flow: dict[str, Any], **applications: Any
) -> list[ExpectationResult]:
    """Return the availability of a healthy `blue` and a failing `green` behind a proxy."""
    services = {
        "proxy": {"image": "edge:1", "ports": ["80:80"]},
        "blue": {"image": "web:1", "deploy": LIVE},
        "green": {"image": "web:2", "environment": {"DB_HOST": "db"}},
        "db": {"image": "db:1", "deploy": {"replicas": 0}},
    }
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 0},
        "stack": {"services": services},
        "applications": applications,
        "traffic": [{"to": "labels.live==true", "through": "proxy", "rate": "2/s", **flow}],
        "events": events,
        "expect": [{"availability": {"service": name, **limits}} for name in ("blue", "green")],
        "until": "8s",
    }
    return list(play(load_data(scenario)).expectations)


@pytest.mark.slow
@pytest.mark.parametrize("limits", [{"failed_requests": 0}, {"latency": {"p99": "5s"}}], ids=str)
@pytest.mark.parametrize("takes", ["1ms", "700ms"])
def test_a_request_counts_for_the_canary_that_got_it(limits, takes):
    blue, green = judge_colours(CANARY, limits, {}, proxy={"takes": takes})
    assert (blue.verdict, green.verdict) == ("pass", "fail")


@pytest.mark.slow
@pytest.mark.parametrize("during", ["0s..end", "3s..5s"])
def test_a_service_to_which_the_proxy_sends_nothing_does_not_pass(during):
    limits = {"failed_requests": 0, "during": during}
    blue, green = judge_colours(SWITCH, limits, {}, proxy={"resolve": "once"}, blue={"takes": "2s"})
    assert (blue.verdict, green.verdict) == ("pass", "undecided")


@pytest.mark.slow
def test_a_broken_connection_to_a_proxy_counts_for_every_service_behind_it():
    events = [*CANARY, {"at": "4s", "container": {"target": "proxy.1", "exit": 1}}]
    results = judge_colours(events, {"broken_connections": 0}, {"connections": "kept"})
    assert [result.verdict for result in results] == ["fail", "fail"]
