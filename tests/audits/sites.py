"""Generates stacks with sites, and reads their losses from an audit and from `run`."""

from __future__ import annotations

from contextlib import chdir
from pathlib import Path
from random import Random

import simswarm
from simswarm.audits.experiments.kinds import Crash
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.reading import read_audit_input
from simswarm.audits.output.sites import SiteRow, list_site_rows
from simswarm.audits.report import Report
from simswarm.cli.app import run
from simswarm.report.site_table import list_main_losses
from tests.audits.audited import diagnose, run_only
from tests.integration.traffic.deployments import build_proxy, write_stack

APP = {"image": "app:1"}
TRAEFIK = {
    "image": "traefik:v3.6",
    "command": ["--providers.swarm"],
    "ports": ["80:80"],
    "volumes": ["/var/run/docker.sock:/var/run/docker.sock:ro"],
}
PROXIES = ("none", "traefik", "caddy-labels", "nginx", "caddy", "haproxy")
SEEDS = (1, 2, 3)


def pin(service, node):
    placement = {"constraints": [f"node.hostname == {node}"]}
    return service | {"deploy": service.get("deploy", {}) | {"placement": placement}}


def build_backend(name, *labels, **deploy):
    port = f"traefik.http.services.{name}.loadbalancer.server.port=80"
    return {"image": f"{name}:1", "deploy": {"labels": [port, *labels], **deploy}}


def read_rows(report: Report) -> dict[str, SiteRow]:
    return {row.site: row for row in list_site_rows(report)}


def write_generated_stack(folder: Path, number: int) -> None:
    """Write a stack with one or two sites. Consecutive numbers have different proxies."""
    random, proxy = Random(number), PROXIES[number % len(PROXIES)]
    names = ["shop", "blog"][: random.randint(1, 2)]
    services = {name: _generate_app(name, random) for name in names}
    services |= _generate_callees(services["shop"], random)
    if proxy == "none":
        for port, name in enumerate(names, 80):
            services[name]["ports"] = [f"{port}:80"]
    elif proxy in ("traefik", "caddy-labels"):
        services |= _add_labels(proxy, {name: services[name] for name in names}, random)
    else:
        replicas = {"deploy": {"replicas": random.randint(1, 2)}}
        services["edge"] = build_proxy(folder, names, proxy) | replicas
        if proxy == "haproxy" and random.random() < 0.7:
            services["spare"] = _generate_app("spare", random)
            pool = "backend s\n  server one shop:80 check\n  server two spare:80 check\n"
            other = "backend b\n  server one blog:80\n" if "blog" in names else ""
            (folder / "edge.conf").write_text(pool + other)
    write_stack(folder, services, volumes={"data": {}})


def _generate_app(name, random):
    service = {"image": f"{name}:1", "deploy": {"replicas": random.choice([1, 1, 2, 3])}}
    return pin(service, random.choice(["w1", "w2"])) if random.random() < 0.15 else service


def _generate_callees(caller, random):
    """Return a pinned database, a cache, a quorum or nothing, and let a service call it."""
    match random.choice(["database", "cache", "quorum", "nothing"]):
        case "database":
            caller["environment"] = {"DB_HOST": "db"}
            database = {"image": "postgres:16", "volumes": ["data:/var/lib/postgresql/data"]}
            return {"db": pin(database, random.choice(["w1", "m1"]))}
        case "cache":
            caller["environment"] = {"CACHE_HOST": "cache"}
            return {"cache": {"image": "memcached:1.6"}}
        case "quorum":
            caller["environment"] = {"ZOOKEEPER_HOSTS": "zk1:2181,zk2:2181,zk3:2181"}
            nodes = random.choice([("w1", "w2", "w3"), ("w1", "w1", "w2")])
            member = {"image": "zookeeper:3.9"}
            return {f"zk{n}": pin(member, node) for n, node in enumerate(nodes, 1)}
    return {}


def _add_labels(proxy, sites, random):
    """Give each site a route, and return the proxy, in most stacks with a guard."""
    has_guard = random.random() < 0.6
    for name, site in sites.items():
        if proxy == "traefik":
            router = f"traefik.http.routers.{name}"
            labels = {f"{router}.rule": f"Host(`{name}.example`)"}
            labels[f"traefik.http.services.{name}.loadbalancer.server.port"] = "80"
            guard = {f"{router}.middlewares": name}
            guard[f"traefik.http.middlewares.{name}.forwardauth.address"] = "http://login:80"
        else:
            labels = {"caddy": f"{name}.example", "caddy.reverse_proxy": "{{upstreams 80}}"}
            guard = {"caddy.forward_auth": "login:80"}
        site["deploy"]["labels"] = labels | (guard if has_guard else {})
    edge = TRAEFIK | {"deploy": random.choice([{"replicas": 1}, {"mode": "global"}])}
    edge["deploy"]["placement"] = {"constraints": ["node.role == manager"]}
    if proxy == "caddy-labels":
        edge |= {"image": "lucaslorentz/caddy-docker-proxy:2.10", "command": []}
    return {"edge": edge} | ({"login": _generate_app("login", random)} if has_guard else {})


def audit_sites(folder: Path) -> dict[str, SiteRow]:
    """Return the rows for `stack.yml`, without the figures for releases."""
    with run_only(Crash):
        return read_rows(diagnose(read_audit_input([folder / "stack.yml"], InputOptions())))


def run_sites(folder: Path) -> dict[str, list[dict]]:
    """Return each site's worst loss with each seed, in the scenario that `init` writes."""
    with chdir(folder):
        assert run(["init", "stack.yml"]) == 0
        tables = [simswarm.run("scenario.yaml", seed=seed).result["turns"] for seed in SEEDS]
    return {
        site: [loss for turns in tables for loss in list_main_losses(turns, site)[:1]]
        for site in tables[0][0]["flows"]
    }
