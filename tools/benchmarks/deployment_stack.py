"""Generates the stack of a deployment of any size, whose first scenario passes."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, count, islice

from simswarm.swarm.base.json_types import JsonObject

PROXY: JsonObject = {
    "image": "traefik:v3.6",
    "command": ["--providers.swarm", "--providers.swarm.exposedbydefault=false"],
    "ports": ["80:80"],
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
    "deploy": {"mode": "global", "placement": {"constraints": ["node.role == manager"]}},
}


def build_stack(size: int) -> JsonObject:
    """Return a stack of `size` services: Traefik, and applications of five services behind it."""
    applications = chain.from_iterable(map(_build_application, count(1)))
    services = {"proxy": PROXY, **dict(islice(applications, size - 1))}
    volumes = {name: None for name in services if name.startswith("db")}
    return {"services": services, "volumes": volumes}


def _build_application(number: int) -> Iterator[tuple[str, JsonObject]]:
    """Yield the services of an application, so that its first two already form a site."""
    database, cache, api, web = (f"{role}{number}" for role in ("db", "cache", "api", "web"))
    yield (
        database,
        {
            "image": "postgres:17",
            "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"},
            "volumes": [f"{database}:/var/lib/postgresql/data"],
            "deploy": {"placement": {"constraints": ["node.labels.data == true"]}},
        },
    )
    yield api, _build_site(api, {"DB_HOST": database})
    yield cache, {"image": "redis:7"}
    yield web, _build_site(web, {"API_URL": f"http://{api}:8080", "REDIS_HOST": cache})
    storage = {"DB_HOST": database, "REDIS_HOST": cache}
    yield f"worker{number}", {"image": "example/worker:1", "environment": storage}


def _build_site(name: str, environment: JsonObject) -> JsonObject:
    labels = [
        "traefik.enable=true",
        "traefik.swarm.lbswarm=true",
        f"traefik.http.routers.{name}.rule=Host(`{name}.example.com`)",
        f"traefik.http.services.{name}.loadbalancer.server.port=8080",
    ]
    return {
        "image": f"example/{name}:1",
        "environment": environment,
        "deploy": {"replicas": 2, "labels": labels},
    }
