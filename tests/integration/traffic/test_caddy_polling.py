"""caddy-docker-proxy finds tasks at an interval, and after events of services or its own node."""

from __future__ import annotations

from typing import Any

import pytest

from simswarm.live.container_support import check_container_support
from simswarm.runner.runner import play
from simswarm.scenario.programs.inference import infer_applications
from simswarm.scenario.redaction import redact
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.base.time import SECOND
from tests.integration.traffic.caddy import EXIT, IMAGE, RATE, UPSTREAMS, build, on, web
from tests.integration.traffic.traefik import SOCKET, load
from tests.searches import sample

BY_NAME = UPSTREAMS | {"caddy.reverse_proxy": "web:80"}
INTERVAL = "CADDY_DOCKER_POLLING_INTERVAL"
TASKS = "CADDY_DOCKER_PROXY_SERVICE_TASKS"
THREE_MANAGERS = {"managers": 3, "workers": 1}
LOST_QUORUM = [{"at": "2s", "crash": ["m2", "m3"]}]


def count_failures(data: dict[str, Any], seed: int = 1) -> int:
    (flow,) = play(load(data | {"seed": seed})).result["traffic"]
    assert flow["requests"] > 0
    return int(flow["failed"])


def find_interval(data: dict[str, Any]) -> float | None:
    poller = infer_applications(load(data)).find_poller("caddy")
    return None if poller is None else poller.configure(poller.service.spec).interval / SECOND


@pytest.mark.parametrize(
    ("proxy", "interval"),
    [
        ({}, 30),
        ({"command": "docker-proxy --polling-interval 5s"}, 5),
        ({"command": ["sh", "-c", "caddy docker-proxy --polling-interval=1m30s"]}, 90),
        ({"command": "--polling-interval=5s", "environment": {INTERVAL: "2s"}}, 2),
        ({"command": "--polling-interval=5s", "environment": {INTERVAL: "2"}}, 5),
        ({"command": "docker-proxy --proxy-service-tasks"}, 30),
        ({"command": "docker-proxy --proxy-service-tasks=false"}, None),
        ({"command": "--proxy-service-tasks=false", "environment": {TASKS: "Yes"}}, 30),
        ({"environment": {TASKS: "off"}}, None),
        ({"environment": {TASKS: ""}}, 30),
        ({"image": "acme/caddy:1"}, 30),
        ({"image": "caddy:2", "volumes": []}, None),
    ],
)
def test_the_proxys_settings_decide_whether_and_how_often_it_polls(
    proxy: dict[str, Any], interval: float | None
) -> None:
    assert find_interval(build(web("w1"), proxy)) == interval


@pytest.mark.parametrize(
    ("labels", "interval"),
    [
        ({"caddy_1": "a.example", "caddy_1.handle.reverse_proxy": "{{ upstreams https }}"}, 30),
        (BY_NAME, None),
        (BY_NAME | {"note": "{{upstreams}}"}, None),
    ],
)
def test_only_upstreams_make_it_poll(labels: dict[str, str], interval: float | None) -> None:
    assert find_interval(build(web("w1", labels))) == interval


@pytest.mark.parametrize(
    ("name", "value"), [(INTERVAL, "1m30s"), (TASKS, "True"), ("CADDY_DOCKER_MODE", "server")]
)
def test_its_settings_stay_readable_in_an_env_file(name: str, value: str) -> None:
    assert redact(name, value.encode(), SecretKey()) == value


@pytest.mark.slow
@pytest.mark.parametrize("seconds", [6, 15, 30])
def test_a_dead_task_on_another_node_gets_requests_until_the_next_poll(seconds: int) -> None:
    # The event of another service fixes the time of the last poll before the exit.
    events = [{"at": "1s", "scale": {"idle": 0}}, EXIT]
    proxy = {"environment": {INTERVAL: f"{seconds}s"}}
    idle = {"image": "idle:1", **on("w1")}
    data = build(web("w1"), proxy, events=events, services={"idle": idle})
    assert count_failures(data) == pytest.approx((seconds - 1) * RATE / 2, abs=1.5)


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample(range(8)))
def test_a_container_on_its_own_node_prompts_a_poll(seed: int) -> None:
    one_node = {"cluster": {"managers": 1, "workers": 0}}
    assert count_failures(build(web("m1"), **one_node), seed) <= 1
    alone = build(web("m1", replicas=1), **one_node)
    by_name = build(web("m1", BY_NAME, replicas=1), **one_node)
    assert count_failures(alone, seed) <= count_failures(by_name, seed) + 2


@pytest.mark.slow
def test_a_successful_health_check_prompts_no_poll() -> None:
    backend = web("m1", replicas=1) | {"healthcheck": {"test": "check", "interval": "2s"}}
    assert count_failures(build(backend, until="60s")) > 30 * RATE


@pytest.mark.slow
def test_the_end_of_an_update_prompts_a_poll() -> None:
    update = {"at": "2s", "update": {"service": "web", "force": True}}
    proxy = {"environment": {INTERVAL: "1m"}}
    data = build(web("w1", replicas=1), proxy, events=[update])
    assert 5 * RATE < count_failures(data) < 10 * RATE


@pytest.mark.slow
def test_a_site_without_upstreams_keeps_its_virtual_ip() -> None:
    data = build(web("w1", BY_NAME), services={"other": web("w1")})
    data["traffic"].append({"to": "other", "through": "caddy", "rate": "1/s"})
    assert find_interval(data) == 30
    assert play(load(data)).result["traffic"][0]["failed"] <= 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("environment", "remote"),
    [
        ({"CADDY_DOCKER_MODE": "server"}, {"image": IMAGE, "command": "--mode controller"}),
        ({"DOCKER_HOST": "tcp://remote:2375"}, {"image": "tecnativa/docker-socket-proxy"}),
    ],
)
def test_events_come_from_the_node_of_the_socket(
    environment: dict[str, str], remote: dict[str, Any]
) -> None:
    proxy = {"environment": environment, "volumes": [], **on("w1")}
    services = {"remote": remote | {"volumes": SOCKET, **on("m1")}}
    near, far = (
        count_failures(build(web(node), proxy, services=services)) for node in ("m1", "w1")
    )
    assert near <= 1
    assert far > 2 * RATE


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample(range(3)))
def test_a_lost_quorum_removes_the_routes_from_labels_until_it_returns(seed: int) -> None:
    events = [*LOST_QUORUM, {"at": "60s", "restart": ["m2", "m3"]}]
    services = {"named": web("w1", BY_NAME), "unlabelled": web("w1", {})}
    data = build(web("w1"), cluster=THREE_MANAGERS, events=events, services=services, until="150s")
    flow = data["traffic"][0] | {"entry": "m1"}
    data["traffic"] = [flow, *(flow | {"name": name, "to": name} for name in services)]
    flows = play(load(data | {"seed": seed})).result["traffic"]
    polled, named, unlabelled = (flow["failed"] / RATE for flow in flows)
    assert 25 < polled < 110
    assert named == pytest.approx(polled, abs=1)
    assert unlabelled == 0


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
def test_an_election_removes_no_route(seed: int) -> None:
    proxy = {"environment": {INTERVAL: "1s"}}
    cluster = THREE_MANAGERS | {"leader": "m2"}
    data = build(web("w1"), proxy, cluster=cluster, events=[{"at": "2s", "crash": "leader"}])
    data["traffic"][0]["entry"] = "m1"
    assert count_failures(data, seed) == 0


@pytest.mark.slow
def test_a_server_keeps_its_routes_without_a_quorum() -> None:
    proxy = {"command": "docker-proxy --mode server", "volumes": []}
    services = {"controller": {"image": IMAGE, "volumes": SOCKET, **on("m1")}}
    data = build(web("w1"), proxy, cluster=THREE_MANAGERS, events=LOST_QUORUM, services=services)
    data["traffic"][0]["entry"] = "m1"
    assert count_failures(data) == 0


def test_a_server_has_the_settings_of_its_controller() -> None:
    controller = {"image": IMAGE, "volumes": SOCKET, "environment": {INTERVAL: "4s"}}
    proxy = {"command": "docker-proxy --mode server", "volumes": []}
    assert find_interval(build(web("w1"), proxy, services={"controller": controller})) == 4


@pytest.mark.slow
def test_the_hint_names_the_stale_list_and_virtual_ips_help() -> None:
    hints = str(play(load(build(web("w1")))).result)
    assert "Caddy uses a stopped or lost task" in hints
    assert "simswarm audit" in hints
    assert "lbswarm" not in hints
    assert count_failures(build(web("w1"), {"environment": {TASKS: "false"}})) <= 1


@pytest.mark.parametrize(
    ("replaced", "resolve", "is_refused"),
    [([IMAGE], None, True), ([IMAGE], "5s", True), ([IMAGE], "always", False), ([], None, False)],
)
def test_a_live_run_refuses_a_stub_that_would_have_to_follow_events(
    replaced: list[str], resolve: str | None, is_refused: bool
) -> None:
    applications = {"caddy": {"resolve": resolve}} if resolve else {}
    scenario = load(build(web("w1"), applications=applications, events=[], images={}))
    codes = [code for code, *_ in check_container_support(scenario, replaced)]
    assert ("E402" in codes) == is_refused
