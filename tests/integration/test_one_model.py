"""A stack behaves as in Docker, whatever else its file contains and whichever command runs it."""

from __future__ import annotations

from typing import Any

import pytest

import simswarm
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_flow_style
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND

CONVERGED = [{"converged": {"within": "20s"}}]
SERVED = {
    "traffic": [{"to": "web", "rate": "2/s"}],
    "expect": [{"availability": {"service": "web", "failed_requests": 0}}],
}


def load(services: dict[str, Any], **keys: Any) -> simswarm.Scenario:
    data = {"simswarm": 1, "cluster": {"managers": 1, "workers": 0}, **keys}
    return load_scenario(f"{format_flow_style({**data, 'stack': {'services': services}})}\n")


def run(web: dict[str, Any], **keys: Any) -> simswarm.Run:
    return simswarm.run(load({"web": web}, **keys))


@pytest.mark.parametrize(
    ("web", "image", "verdict"),
    [
        ({"image": "app:1", "command": "sh -c 'exit 1'"}, {}, "fail"),
        ({"image": "app:1", "command": "sh -c 'exit 1'"}, {"listen": "1s"}, "fail"),
        ({"image": "app:1", "command": "./serve --port 80"}, {}, "pass"),
        ({"image": "app:1", "command": "sleep 1000"}, {}, "pass"),
        ({"image": "app:1", "command": "sleep 1000"}, {"exit": {"after": "1s", "code": 1}}, "fail"),
        ({"image": "app:1", "command": "bash"}, {}, "fail"),
        ({"image": "hello-world"}, {}, "fail"),
        ({"image": "alpine:3"}, {}, "fail"),
        ({"image": "alpine:3"}, {"pull": "1s", "job": "5s"}, "fail"),
        ({"image": "alpine:3"}, {"listen": "1s"}, "pass"),
        ({"image": "alpine:3"}, {"exit": "never"}, "pass"),
        ({"image": "alpine:3", "tty": True}, {}, "pass"),
        ({"image": "alpine:3", "stdin_open": True}, {}, "pass"),
        ({"image": "shop/alpine:3"}, {}, "pass"),
    ],
)
@pytest.mark.slow
def test_a_service_converges_only_if_its_command_keeps_running(web, image, verdict):
    assert run(web, images={web["image"]: image}, expect=CONVERGED).verdict == verdict


@pytest.mark.parametrize(
    ("web", "images", "cause"),
    [
        ({"image": "nginx", "ports": ["80:80"]}, {}, ""),
        ({"image": "nginx", "ports": ["80:81"]}, {}, "web.1 listens on port 80, not on 81"),
        (
            {"image": "httpd:2.4", "ports": [{"target": 81, "published": 80, "mode": "host"}]},
            {"httpd:2.4": {"listen": "1s"}},
            "web.1 listens on port 80, not on 81",
        ),
        ({"image": "nginx", "ports": ["80:81"], "environment": ["PORT=81"]}, {}, ""),
        ({"image": "nginx", "ports": ["80:81"], "volumes": ["/etc/nginx"]}, {}, ""),
        ({"image": "registry.example/nginx", "ports": ["80:81"]}, {}, ""),
        ({"image": "shop/nginx", "ports": ["80:81"]}, {}, ""),
        ({"image": "a", "ports": ["80:80"], "command": "sleep 99"}, {}, "web is down"),
        ({"image": "a", "ports": ["80:80"], "command": "sleep 99"}, {"a": {"listen": "1s"}}, ""),
        ({"image": "a", "ports": ["80:80"], "command": "sh -c 'sleep 9 && ./serve'"}, {}, ""),
    ],
)
def test_a_container_responds_only_on_the_ports_of_its_server(web, images, cause):
    via = "ingress" if isinstance(web["ports"][0], str) else "host"
    traffic = [{"to": "web", "rate": "2/s", "via": via, "balancer": "perfect"}]
    done = run(web, **SERVED | {"traffic": traffic}, images=images, begin="converged", until="5s")
    assert done.verdict == ("fail" if cause else "pass")
    assert cause in "\n".join(done.story())


def test_a_wrong_target_port_is_named_although_the_load_balancer_drops_all_nodes():
    done = run({"image": "nginx", "ports": ["80:81"]}, **SERVED, begin="converged", until="5s")
    assert done.verdict == "fail"
    assert "'web' listens on port 80, not on 81" in done.story()[-1]


@pytest.mark.parametrize(("port", "verdict"), [(80, "pass"), (8080, "fail")])
def test_traefik_connects_to_the_port_in_a_services_labels(port, verdict):
    labels = [
        "traefik.http.routers.web.rule=Host(`web`)",
        f"traefik.http.services.web.loadbalancer.server.port={port}",
    ]
    proxy = {
        "image": "traefik:v3",
        "command": ["--providers.swarm"],
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock"],
    }
    services = {"proxy": proxy, "web": {"image": "nginx", "deploy": {"labels": labels}}}
    traffic = [{"to": "web", "through": "proxy", "rate": "2/s"}]
    scenario = load(services, **SERVED | {"traffic": traffic}, begin="converged", until="5s")
    assert simswarm.run(scenario).verdict == verdict


def test_a_script_that_sleeps_first_delays_its_server():
    done = run({"image": "a", "command": "sh -c 'sleep 9; ./serve'"}, until="20s")
    times = {(record.kind, record.get("action", None)): record.t_ns for record in done.trace}
    assert times["engine.listen", None] - times["engine.container", "start"] == 11 * SECOND


@pytest.mark.parametrize(("check", "running"), [("curl -f localhost", 0), ("pgrep sleep", 1)])
def test_a_health_check_that_sends_a_request_needs_a_server(check, running):
    web = {"image": "a", "command": "sleep 99", "healthcheck": {"test": check, "interval": "2s"}}
    expect = [{"at_end": f"services.web.running == {running}"}]
    assert run(web, until="8s", expect=expect).verdict == "pass"


@pytest.mark.slow
def test_time_zero_waits_for_a_job_that_sleeps_and_not_for_a_server_that_never_comes():
    services = {
        "job": {"image": "alpine", "command": "sleep 900", "deploy": {"mode": "replicated-job"}},
        "idle": {"image": "alpine", "command": "tail -f /dev/null"},
        "once": {"image": "hello-world", "deploy": {"restart_policy": {"condition": "none"}}},
    }
    scenario = load(services, begin="converged", expect=[{"at_end": "services.idle.running == 1"}])
    assert simswarm.run(scenario).verdict == "pass"


def test_an_update_takes_as_long_with_and_without_a_description_of_applications():
    services = {
        "web": {"image": "web:1", "depends_on": ["api"]},
        "api": {"image": "api:1", "deploy": {"replicas": 4}},
    }
    keys = {
        "events": [{"id": "new", "at": "10s", "update": {"service": "api", "image": "api:2"}}],
        "expect": [{"converged": {"after": "new", "within": "60s"}}],
    }
    plain, described = (
        simswarm.run(load(services, **keys, **more)).expectations[-1].measured
        for more in ({}, {"applications": {"web": {"takes": "1ms"}}})
    )
    assert plain == pytest.approx(described, abs=0.2)


@pytest.mark.parametrize("key", ["commands", "shells_exit"])
def test_the_former_switches_are_unknown_keys(key):
    with pytest.raises(ScenarioError, match=f"unknown key '{key}'"):
        load_scenario(f"simswarm: 1\ncluster: {{{key}: on}}\n")
