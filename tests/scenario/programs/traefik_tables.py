"""Sets of labels, each with the fault that it causes in Traefik's table.

In a case, `%` stands for a prefix that keeps its names apart from those of other cases, and `@own`
and `@other` for the suffixes of the Swarm provider in this and in the other major version.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from simswarm.scenario.programs.traefik import faults


class Case(NamedTuple):
    fault: type | None
    """The reason why the first service has no route."""
    services: tuple[list[str], ...]


def case(fault: type | None, *services: list[str]) -> Case:
    return Case(fault, services)


def site(name: str, *labels: str, router: str = "", balancer: str = "") -> list[str]:
    """Return the labels of a site, in which `.KEY` is a setting of its router."""
    prefix = f"http.routers.%{router or name}"
    own = [prefix + label if label.startswith(".") else label for label in labels]
    return [f"{prefix}.rule=Host(`%{name}.example`)", port(balancer or name), *own]


def port(balancer: str, number: int = 80) -> str:
    return f"http.services.%{balancer}.loadbalancer.server.port={number}"


def tcp(host: str) -> list[str]:
    rule = f"tcp.routers.%db.rule=HostSNI(`%{host}.example`)"
    return [rule, "tcp.routers.%db.tls=true", f"tcp.services.%{host}.loadbalancer.server.port=5432"]


ZIP = "http.middlewares.%zip.compress=true"
USES_ZIP = site("a", ".middlewares=%zip")
RETRY = "http.middlewares.%zip.retry.attempts="
CHAIN = "http.middlewares.%all.chain.middlewares="
STICKY = "http.services.%a.loadbalancer.sticky.cookie=true"
REDIRECT = [
    "http.routers.%plain.rule=Host(`%a.example`)",
    "http.routers.%plain.middlewares=%https",
    "http.middlewares.%https.redirectscheme.scheme=https",
]
IDLE = "replicas=0"
"""Not a label: the service has no task."""

CASES = {
    "two sites": case(None, site("a"), site("b")),
    "one router name": case(faults.Conflict, site("a"), site("b", router="a")),
    "names differ in case": case(None, site("a"), site("b", router="A")),
    "blue and green": case(None, site("a"), site("a")),
    "green on another port": case(None, site("a"), [site("a")[0], port("a", 81)]),
    "green with its own balancer": case(faults.Conflict, site("a"), site("a", balancer="b")),
    "green with one more setting": case(faults.Conflict, site("a"), site("a", ".priority=9")),
    "green is sticky": case(faults.Conflict, site("a"), site("a", STICKY)),
    "green in other words": case(
        None,
        site("a", ".entrypoints=web,webSecure", ".tls.certresolver=x"),
        site(
            "a",
            ".entryPoints=web, webSecure",
            ".tls=true",
            ".tls.certResolver=x",
            ".service=%a",
            "http.services.%a.loadbalancer.passHostHeader=True",
        ),
    ),
    "default rules": case(faults.Conflict, *[["http.routers.%a.priority=9", port("a")]] * 2),
    "idle rival": case(None, site("a"), site("b", IDLE, router="a")),
    "disabled rival": case(None, site("a"), site("b", "enable=false", router="a")),
    "rival without a balancer": case(None, site("a"), site("b", port("c"), router="a")),
    "one TCP router name": case(faults.Conflict, tcp("a"), tcp("b")),
    "TCP and HTTP": case(None, tcp("a"), site("db")),
    "one balancer name": case(faults.SharedBalancer, site("a"), site("b", balancer="a")),
    "canary": case(None, site("a"), [port("a")]),
    "router of another service": case(None, [port("a")], site("b", ".service=%a")),
    "broken router of another service": case(
        faults.Undefined, [port("a")], site("b", ".service=%a", ".middlewares=%zip")
    ),
    "balancer of another site": case(faults.ForeignBalancer, site("a", ".service=%b"), site("b")),
    "unknown balancer": case(faults.Undefined, site("a", ".service=%b")),
    "balancer with a suffix": case(None, site("a", ".service=%a@own")),
    "balancer with the old suffix": case(faults.WrongProvider, site("a", ".service=%a@other")),
    "two balancers": case(faults.UnnamedBalancer, site("a", port("b"))),
    "two balancers, one named": case(None, site("a", port("b"), ".service=%b")),
    "two balancers, no router": case(faults.UnnamedBalancer, [port("a"), port("b")]),
    "unknown entry point": case(faults.UnknownEntryPoint, site("a", ".entrypoints=https")),
    "entry point in another case": case(
        faults.UnknownEntryPoint, site("a", ".entrypoints=websecure")
    ),
    "one of two entry points": case(None, site("a", ".entrypoints=https,web")),
    "empty lists": case(None, site("a", ".entrypoints=", ".middlewares=")),
    "own middleware": case(None, [*USES_ZIP, ZIP]),
    "shared middleware": case(None, USES_ZIP, site("b", ZIP)),
    "middleware defined twice": case(None, [*USES_ZIP, ZIP], site("b", ZIP)),
    "middleware defined differently": case(
        faults.Conflict, USES_ZIP, site("b", f"{RETRY}2"), site("c", f"{RETRY}3")
    ),
    "unknown middleware": case(faults.Undefined, USES_ZIP),
    "middleware in another case": case(faults.Undefined, site("a", ".middlewares=%Zip", ZIP)),
    "middleware without a port": case(faults.Dropped, USES_ZIP, [ZIP]),
    "middleware that isn't enabled": case(faults.Dropped, USES_ZIP, site("b", ZIP, "enable=false")),
    "middleware without a task": case(faults.Dropped, USES_ZIP, site("b", ZIP, IDLE)),
    "middleware with a virtual IP": case(
        None, USES_ZIP, site("b", ZIP, IDLE, "docker.lbswarm=true")
    ),
    "own suffix": case(None, site("a", ".middlewares=%zip@own", ZIP)),
    "other suffix": case(faults.WrongProvider, site("a", ".middlewares=%zip@other", ZIP)),
    "no file provider": case(faults.WrongProvider, site("a", ".middlewares=%zip@file")),
    "chain": case(None, site("a", ".middlewares=%all"), site("b", f"{CHAIN}%zip", ZIP)),
    "chain with a gap": case(faults.Undefined, site("a", ".middlewares=%all", f"{CHAIN}%zip")),
    "chain with the other suffix": case(
        faults.WrongProvider, site("a", ".middlewares=%all", f"{CHAIN}%zip@other", ZIP)
    ),
    "only the redirect works": case(faults.Undefined, [*USES_ZIP, *REDIRECT]),
    "one of two routers works": case(None, [*USES_ZIP, site("b")[0]]),
}


def build_services(services: tuple[list[str], ...], prefix: str, version: int) -> dict[str, Any]:
    """Return the services of a stack file, named PREFIX0, PREFIX1 and so on."""
    own, other = ("@docker", "@swarm") if version == 2 else ("@swarm", "@docker")
    stack = {}
    for number, lines in enumerate(services):
        texts = (f"traefik.{line}".replace("%", prefix) for line in lines if line != IDLE)
        labels = [text.replace("@own", own).replace("@other", other) for text in texts]
        deploy = {"labels": labels, "replicas": int(IDLE not in lines)}
        stack[f"{prefix}{number}"] = {"image": "app:1", "networks": ["front"], "deploy": deploy}
    return stack


def build_scenario(services: dict[str, Any], version: int, *flags: str) -> dict[str, Any]:
    """Return a scenario with these services behind a Traefik of a major version."""
    provider = "--providers.docker.swarmMode=true" if version == 2 else "--providers.swarm=true"
    traefik = {
        "image": f"traefik:v{version}",
        "command": [
            provider,
            "--entrypoints.web.address=127.0.0.1:80",
            "--entrypoints.webSecure.address=127.0.0.1:443",
            *flags,
        ],
        "ports": ["80:80"],
        "networks": ["front"],
        "volumes": ["/var/run/docker.sock:/var/run/docker.sock"],
    }
    stack = {"services": {"traefik": traefik, **services}, "networks": {"front": {"name": "front"}}}
    cluster = {"managers": 1, "workers": 0, "engine": "28"}
    return {"simswarm": 1, "begin": "converged", "cluster": cluster, "stack": stack}
