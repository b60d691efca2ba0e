"""Builds scenarios with an application behind Traefik."""

from __future__ import annotations

import json
from typing import Any

from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Scenario

SOCKET = ["/var/run/docker.sock:/var/run/docker.sock"]
SWARM = "--providers.swarm"
NAMED = "traefik.swarm.network=front"
PORT = "traefik.http.services.app.loadbalancer.server.port=80"


def on(role: str) -> dict[str, Any]:
    return {"deploy": {"placement": {"constraints": [f"node.role == {role}"]}}}


def flags(*words: str) -> dict[str, Any]:
    return {"command": [SWARM, *words]}


def app(*labels: str, **deploy: Any) -> dict[str, Any]:
    return portless_app(PORT, *labels, **deploy)


def portless_app(*labels: str, **deploy: Any) -> dict[str, Any]:
    return {"deploy": {"replicas": 2, "labels": ["traefik.enable=true", *labels], **deploy}}


def build(proxy: dict[str, Any], backend: dict[str, Any], **keys: Any) -> dict[str, Any]:
    """Return a scenario in which Traefik is on `front`, and `app` on `back` and `front`."""
    traefik = {"image": "traefik:v3", "ports": ["80:80"], "networks": ["front"], "volumes": SOCKET}
    services = {
        "traefik": traefik | flags() | on("manager") | proxy,
        "app": {"image": "app:1", "networks": ["back", "front"], **backend},
        **keys.pop("services", {}),
    }
    networks = {"front": {"name": "front"}, "back": {}}
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 1},
        "stack": {"services": services, "networks": networks, **keys.pop("stack", {})},
        "applications": {"traefik": {"resolve": "1s"}},
        "traffic": [{"to": "app", "through": "traefik", "rate": "2/s", "timeout": "1s"}],
        "until": "12s",
        **keys,
    }


def load(data: dict[str, Any]) -> Scenario:
    return load_scenario(json.dumps(data), runnable=True)
