"""Builds scenarios with caddy-docker-proxy."""

from typing import Any

from tests.integration.traffic.traefik import SOCKET

IMAGE = "lucaslorentz/caddy-docker-proxy:2.10"
UPSTREAMS = {"caddy": "shop.example", "caddy.reverse_proxy": "{{upstreams 80}}"}
EXIT = {"at": "2s", "container": {"target": "web.1", "exit": 1}}
RATE = 4


def on(node: str, **deploy: Any) -> dict[str, Any]:
    return {"deploy": {"placement": {"constraints": [f"node.hostname == {node}"]}, **deploy}}


def web(node: str, labels: dict[str, str] = UPSTREAMS, replicas: int = 2) -> dict[str, Any]:
    return {"image": "web:1", **on(node, labels=labels, replicas=replicas)}


def build(
    backend: dict[str, Any], proxy: dict[str, Any] | None = None, **keys: Any
) -> dict[str, Any]:
    """Return a scenario with Caddy on m1, in which a task of `web` exits after 2 s."""
    caddy = {"image": IMAGE, "ports": ["80:80"], "volumes": SOCKET, **on("m1"), **(proxy or {})}
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 1},
        "stack": {"services": {"caddy": caddy, "web": backend, **keys.pop("services", {})}},
        "images": {"web:1": {"listen": "0s"}},
        "traffic": [{"name": "users", "to": "web", "through": "caddy", "rate": f"{RATE}/s"}],
        "events": [EXIT],
        "until": "40s",
        "expect": [{"availability": {"flow": "users", "failed_requests": 0}}],
        **keys,
    }
