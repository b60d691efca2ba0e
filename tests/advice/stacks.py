"""Generates ordinary stacks: an application with a database, a cache, a worker or a proxy."""

from __future__ import annotations

from random import Random
from typing import Any, NamedTuple, TypeAlias

Service: TypeAlias = dict[str, Any]

MAX_SERVICES = 5
_FREQUENCIES = {"db": 0.8, "proxy": 0.6, "cache": 0.4, "api": 0.3, "worker": 0.3}
"""The probability that a stack has each service. Every stack also has `web`."""
_DATABASES = (
    ("postgres:16", "postgres://db:5432/shop", "/var/lib/postgresql/data"),
    ("mariadb:11", "mysql://db:3306/shop", "/var/lib/mysql"),
    ("mongo:7", "mongodb://db:27017/shop", "/data/db"),
)
_NGINX_CONFIG = "server {\n  listen 80;\n  location / {\n    proxy_pass ${BACKEND_URL};\n  }\n}\n"


class Stack(NamedTuple):
    """A stack with the files that it needs."""

    compose: dict[str, Any]
    other_files: dict[str, str]
    """The text of each file to which the stack file refers, by its name."""


def generate_stack(random: Random) -> Stack:
    """Return a stack with two to five services."""
    names: list[str] = []
    while not 2 <= len(names) <= MAX_SERVICES:
        names = ["web", *(name for name, share in _FREQUENCIES.items() if random.random() < share)]
    data_node = random.choice(["w1", "w2", "w3", "m1"])
    services = {name: _generate_app(name, random) for name in names if name in ("web", "api")}
    if "worker" in names:
        services["worker"] = {"image": "shop/worker:1", "deploy": {"replicas": 1}}
    urls = {}
    if "db" in names:
        services["db"], urls["DATABASE_URL"] = _generate_database(data_node, random)
    if "cache" in names:
        services["cache"], urls["CACHE_URL"] = _generate_cache(random)
    for name in ("api" if "api" in names else "web", "worker"):
        if name in services and urls:
            services[name]["environment"] = dict(urls)
    if "api" in names:
        services["web"]["environment"] = {"API_URL": "http://api:8080"}

    volumes = [
        mount.split(":")[0] for name in services for mount in services[name].get("volumes", ())
    ]
    compose: dict[str, Any] = {"version": "3.9", "services": services}
    compose["volumes"] = {name: {} for name in volumes if not name.startswith("/")}
    other_files = {}
    if "proxy" not in names:
        services["web"]["ports"] = ["80:8080"]
    elif random.random() < 0.6:
        _add_traefik(services, random)
    else:
        services["proxy"] = _generate_nginx(random)
        compose["configs"] = {"site": {"file": "./site.conf"}}
        other_files["site.conf"] = _NGINX_CONFIG
    return Stack(compose, other_files)


def _generate_app(name: str, random: Random) -> Service:
    service: Service = {"image": f"shop/{name}:1", "deploy": {"replicas": random.choice([1, 2])}}
    if random.random() < 0.25:
        service["deploy"]["placement"] = {"constraints": ["node.role == worker"]}
    if random.random() < 0.3:
        test = "curl -f http://localhost:8080/"
        service["healthcheck"] = {"test": test, "interval": random.choice(["5s", "10s", "30s"])}
    return service


def _generate_database(data_node: str, random: Random) -> tuple[Service, str]:
    """Return a database and its URL."""
    image, url, directory = random.choice(_DATABASES)
    service: Service = {"image": image}
    if source := random.choice(["db-data"] * 5 + ["/srv/db", None]):
        service["volumes"] = [f"{source}:{directory}"]
    pin = f"node.hostname == {data_node}"
    role = "node.role == " + ("manager" if data_node.startswith("m") else "worker")
    if constraint := random.choice([None, None, role, pin, pin]):
        service["deploy"] = {"placement": {"constraints": [constraint]}}
    return service, url


def _generate_cache(random: Random) -> tuple[Service, str]:
    """Return a cache and its URL."""
    if random.random() < 0.25:
        return {"image": "memcached:1.6"}, "memcached://cache:11211"
    service: Service = {"image": "redis:7"}
    if random.random() < 0.3:
        service |= {"command": "redis-server --appendonly yes", "volumes": ["cache-data:/data"]}
    return service, "redis://cache:6379"


def _generate_nginx(random: Random) -> Service:
    return {
        "image": "nginx:1.27",
        "ports": ["80:80"],
        # `init` finds a call in a variable, but not in a config. Without it, only nginx is tested.
        "environment": {"BACKEND_URL": "http://web:8080"},
        "configs": [{"source": "site", "target": "/etc/nginx/templates/default.conf.template"}],
        "deploy": {"replicas": random.choice([1, 2])},
    }


def _add_traefik(services: dict[str, Service], random: Random) -> None:
    """Add a Traefik that routes to `web` and, in some stacks, also to `api`."""
    modes: list[Service] = [{"replicas": 1}, {"replicas": 1}, {"mode": "global"}]
    mode = random.choice(modes)
    services["proxy"] = {
        "image": "traefik:v3.6",
        "command": [
            "--providers.swarm=true",
            "--providers.swarm.exposedByDefault=false",
            "--entrypoints.http.address=:80",
        ],
        "ports": ["80:80"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
        "deploy": {**mode, "placement": {"constraints": ["node.role == manager"]}},
    }
    for name in ("web", "api") if "api" in services and random.random() < 0.5 else ("web",):
        services[name]["deploy"]["labels"] = {
            "traefik.enable": "true",
            f"traefik.http.routers.{name}.rule": f"Host(`{name}.example.com`)",
            f"traefik.http.services.{name}.loadbalancer.server.port": "8080",
        }
