"""Failed runs of several kinds and sizes, and a check that their page shows the failure."""

from __future__ import annotations

import simswarm

CRASH = {"id": "outage", "at": "30s", "crash": "running(db)"}
IS_IN_VIEW = """(selector) => [...document.querySelectorAll(selector)].some((element) => {
  const { left, top, width, height } = element.getBoundingClientRect();
  const isShownAt = (y) => element.closest("svg, li, .lane, .moment, footer")
    .contains(document.elementFromPoint(left + width / 2, y));
  return height > 0 && isShownAt(top + 2) && isShownAt(top + height - 2);
})"""
"""A script that says whether a matching element is neither clipped nor covered."""
FAILURE_PARTS = (".broken .mark", ".causes li:first-child", ".lane.requests svg", ".slider input")


def run_shop(*events, workers=3, siblings=2, timeout="5s", **limit):
    """Run a site whose database is two calls deep, behind the last of the API's callees."""
    names = [f"part{number}" for number in range(siblings)]
    services = {name: {"image": f"{name}:1"} for name in ("web", "api", *names, "db")}
    for name, service in services.items():
        role = "worker" if name == "db" else "manager"
        service["deploy"] = {"placement": {"constraints": [f"node.role=={role}"]}}
    services["web"]["ports"] = ["80:80"]
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 3, "workers": workers},
        "stack": {"services": services},
        "applications": {"web": {"calls": ["api"]}, "api": {"calls": [*names, "db"]}},
        "traffic": [
            {"name": name, "to": "web", "rate": "2/s", "timeout": timeout}
            for name in ("customers", "staff")
        ],
        "events": list(events),
        "expect": [{"availability": {"service": "web", **limit}}],
    }
    return simswarm.run(scenario, 1)


def run_many_sites(count=12):
    """Run sites with a database each behind Traefik, and crash one node after the other."""
    socket = "/var/run/docker.sock:/var/run/docker.sock"
    services = {
        "traefik": {
            "image": "traefik:v3.6",
            "command": ["--providers.swarm", "--providers.swarm.exposedByDefault=false"],
            "ports": ["80:80"],
            "volumes": [socket],
            "deploy": {"mode": "global", "placement": {"constraints": ["node.role==manager"]}},
        }
    }
    sites = [f"site{number}" for number in range(count)]
    for number, site in enumerate(sites):
        labels = {
            "traefik.enable": "true",
            f"traefik.http.routers.{site}.rule": f"Host(`{site}.example`)",
            f"traefik.http.services.{site}.loadbalancer.server.port": "80",
        }
        services[site] = {"image": "site:1", "deploy": {"replicas": 2, "labels": labels}}
        services[f"db{number}"] = {
            "image": "postgres:17",
            "volumes": [f"data{number}:/var/lib/postgresql/data"],
        }
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 3, "workers": 1},
        "stack": {"services": services, "volumes": {f"data{n}": {} for n in range(count)}},
        "applications": {site: {"calls": [f"db{n}"]} for n, site in enumerate(sites)},
        "traffic": [{"name": site, "to": site, "rate": "1/s"} for site in sites],
        "events": [{"id": "outage", "at": "10s", "crash": "each(all)", "for": "30s"}],
        "expect": [
            {"name": "traefik stays", "running": {"service": "traefik", "at_least": 1}},
            {"name": f"db{count - 1} keeps its data", "data_kept": {"service": f"db{count - 1}"}},
            *(
                {"availability": {"flow": site, "failed_requests": 12, "during": "outage"}}
                for site in sites
            ),
        ],
    }
    return simswarm.run(scenario, 1)
