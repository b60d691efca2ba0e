"""Generates small stacks, each with a release or an outage of the service `web`."""

from __future__ import annotations

from copy import deepcopy
from random import Random
from typing import Any, TypeAlias

Scenario: TypeAlias = dict[str, Any]

TRAITS = ("data", "host port", "limit per node", "reservation", "sticky sessions", "dnsrr")
"""The traits of `web` that make some change unsafe."""


def generate_stateless_release(random: Random) -> Scenario:
    """Return a good release of a service that has none of the `TRAITS`."""
    return build_scenario(random, traits=[], event="release")


def generate_any_scenario(random: Random) -> Scenario:
    """Return a good release, a broken release or an outage of a service with up to two traits."""
    traits = random.sample(TRAITS, random.choice([0, 1, 1, 1, 2, 2]))
    event = random.choice(["release", "release", "broken release", "outage"])
    return build_scenario(random, traits, event)


def generate_lasting_failure(random: Random) -> Scenario:
    """Return an outage after which `web` lacks its data, or has used up its restart attempts."""
    has_data = random.random() < 0.5
    scenario = build_scenario(random, ["data"] if has_data else [], "outage")
    if has_data:
        return scenario
    policy = {"max_attempts": random.randint(1, 4), **random.choice([{}, {"window": "2m"}])}
    scenario["stack"]["services"]["web"]["deploy"]["restart_policy"] = policy
    scenario["cluster"]["workers"] = 4  # The replacement goes to a node that must pull the image.
    scenario["events"].insert(0, {"at": "1s", "registry": {"down": True}, "for": "1m"})
    scenario["expect"] = [{"converged": {"after": "16s", "within": "90s"}}]
    return scenario


def build_scenario(random: Random, traits: list[str], event: str) -> Scenario:
    """Return a scenario with random settings around the given traits and kind of event."""
    behavior = {
        "listen": random.choice(["1s", "3s", "6s"]),
        "sigterm": random.choice(["drop", "drop", "finish", "ignore"]),
    }
    takes = random.choice(["10ms", "10ms", "100ms..4s", "1s..15s"])
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": random.choice([2, 3]), "node": {"memory": "4g"}},
        "stack": {"services": {"web": _generate_service(random)}, "volumes": {"data": {}}},
        "images": {"shop/web:1": dict(behavior), "shop/web:2": dict(behavior)},
        "applications": {"web": {"takes": takes}},
        "traffic": [{"name": "users", "to": "web", "rate": "2/s", "timeout": "20s"}],
        "expect": [{"availability": {"flow": "users", "failed_requests": 0}}],
    }
    if "sticky sessions" in traits or "dnsrr" in traits or random.random() < 0.3:
        _add_traefik(scenario, random)
    for trait in traits:
        _add_trait(scenario, trait, random)
    _add_event(scenario, event, random)
    return scenario


def add_further_release(scenario: Scenario) -> Scenario:
    """Return a copy of a scenario in which a good release follows the first event."""
    further = deepcopy(scenario)
    release = {"service": "web", "image": "shop/web:1", "force": True}
    further["events"].append({"at": "80s", "update": release})
    return further


def _generate_service(random: Random) -> dict[str, Any]:
    update = {
        "order": random.choice(["stop-first", "stop-first", "start-first"]),
        "parallelism": random.choice([1, 1, 1, 2, 0]),
    }
    deploy = {
        "replicas": random.choice([1, 1, 2, 3]),
        "update_config": update,
        "placement": {"constraints": ["node.role == worker"]},
        "labels": {},
    }
    service = {"image": "shop/web:1", "ports": ["80:8080"], "deploy": deploy}
    if random.random() < 0.3:
        test = "curl -f http://localhost:8080/"
        service["healthcheck"] = {"test": test, "interval": "2s", "start_period": "10s"}
    return service


def _add_traefik(scenario: Scenario, random: Random) -> None:
    image, provider = random.choice([("v3.6", "swarm"), ("v2.11", "docker.swarmMode")])
    services = scenario["stack"]["services"]
    services["proxy"] = {
        "image": f"traefik:{image}",
        "command": [f"--providers.{provider}=true"],
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
        "deploy": {"placement": {"constraints": ["node.role == manager"]}},
    }
    web = services["web"]
    web["ports"] = []
    web["deploy"]["labels"]["traefik.http.services.web.loadbalancer.server.port"] = "8080"
    scenario["traffic"][0]["through"] = "proxy"


def _add_trait(scenario: Scenario, trait: str, random: Random) -> None:
    web = scenario["stack"]["services"]["web"]
    deploy = web["deploy"]
    match trait:
        case "data":
            for behavior in scenario["images"].values():
                behavior |= {"data": ["/data"], "exclusive": True}
            scenario["applications"]["web"]["state"] = "volume"
            scenario["expect"].append({"data_kept": "web"})
            deploy["replicas"] = 1
            web["volumes"] = random.choice([["data:/data"], ["data:/data"], []])
            if random.random() < 0.5:
                deploy["placement"]["constraints"] = ["node.hostname == w1"]
        case "host port":
            if web["ports"]:
                scenario["traffic"][0] |= {"via": "host", "entry": "running(web)"}
            web["ports"] = [{"published": 8080, "target": 8080, "mode": "host"}]
        case "limit per node":
            deploy["placement"]["max_replicas_per_node"] = 1
        case "reservation":
            deploy["resources"] = {"reservations": {"memory": random.choice(["256m", "3g"])}}
        case "sticky sessions":
            deploy["labels"]["traefik.http.services.web.loadbalancer.sticky.cookie"] = "true"
        case "dnsrr":
            deploy["endpoint_mode"] = "dnsrr"
    if trait in ("host port", "limit per node", "reservation"):
        # Without a spare node, a further task finds no room.
        deploy["replicas"] = min(deploy["replicas"], 2)
        scenario["cluster"]["workers"] = deploy["replicas"] + random.choice([0, 1, 2])


def _add_event(scenario: Scenario, event: str, random: Random) -> None:
    at = f"{random.randint(5, 15)}s"
    if event == "outage":
        scenario["events"] = [{"at": at, "crash": "random(running(web))", "for": "30s"}]
        scenario["expect"][0] = {"availability": {"service": "web", "min": 1}}
        del scenario["traffic"]
        return
    scenario["events"] = [{"at": at, "update": {"service": "web", "image": "shop/web:2"}}]
    if event == "broken release":
        broken = {"listen": "never", "exit": {"after": random.choice(["2s", "12s"]), "code": 1}}
        scenario["images"]["shop/web:2"] |= broken
        rolled_back = {"service": "web", "state": "rollback_completed", "within": "70s"}
        scenario["expect"].append({"update": rolled_back})
