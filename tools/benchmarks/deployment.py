"""Check that the cost of a deployment's first run grows linearly with its number of services.

    python -m tools.benchmarks.deployment [--rounds 3] [--against DIRECTORY] [SMALL LARGE]

Generates deployments of 30 and 60 services on six nodes, and prints the CPU time of `init` and one
seed of its scenario. The exit code is 1 if the cost for each service grows by more than a quarter.
The sizes, and the checkout in `DIRECTORY`, take turns in new processes.
"""

from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from itertools import chain, count, islice
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from simswarm.swarm.base.json_types import JsonObject
from tools.benchmarks.audit import get_child_cpu_seconds

ROOT = Path(__file__).parents[2]
MAX_GROWTH = 1.25
"""The limit on the cost for each service of the large deployment, relative to the small one."""
COMMANDS = ("init stack.yml", "run scenario.yaml --seed 1")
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
    """Yield the services of an application, each after those that it calls."""
    database, cache, api, web = (f"{role}{number}" for role in ("db", "cache", "api", "web"))
    storage = {"DB_HOST": database, "REDIS_HOST": cache}
    yield (
        database,
        {
            "image": "postgres:17",
            "environment": {"POSTGRES_HOST_AUTH_METHOD": "trust"},
            "volumes": [f"{database}:/var/lib/postgresql/data"],
            "deploy": {"placement": {"constraints": ["node.labels.data == true"]}},
        },
    )
    yield cache, {"image": "redis:7"}
    yield api, _build_site(api, storage)
    yield web, _build_site(web, {"API_URL": f"http://{api}:8080"})
    yield f"worker{number}", {"image": "example/worker:1", "environment": storage}


def _build_site(name: str, environment: JsonObject) -> JsonObject:
    labels = [
        "traefik.enable=true",
        f"traefik.http.routers.{name}.rule=Host(`{name}.example.com`)",
        f"traefik.http.services.{name}.loadbalancer.server.port=8080",
    ]
    return {
        "image": f"example/{name}:1",
        "environment": environment,
        "deploy": {"replicas": 2, "labels": labels},
    }


def measure(size: int, checkout: Path) -> float:
    """Return the CPU seconds of a deployment's first run with the package of a checkout."""
    before = get_child_cpu_seconds()
    with TemporaryDirectory() as directory:
        Path(directory, "stack.yml").write_text(json.dumps(build_stack(size)), encoding="utf-8")
        for command in COMMANDS:
            done = subprocess.run(
                [sys.executable, "-m", "simswarm", *command.split()],
                cwd=directory,
                env=os.environ | {"PYTHONPATH": str(checkout.resolve())},
                capture_output=True,
                text=True,
            )
            if done.returncode not in (0, 1):  # Only a pass and a failure are complete results.
                raise SystemExit(f"'{command}' ended with code {done.returncode}:\n{done.stderr}")
    return get_child_cpu_seconds() - before


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the benchmark, and return its exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m tools.benchmarks.deployment", description=__doc__
    )
    parser.add_argument("small", nargs="?", type=int, default=30)
    parser.add_argument("large", nargs="?", type=int, default=60)
    parser.add_argument("--rounds", type=int, default=3, help="runs of each size")
    parser.add_argument("--against", type=Path, help="a checkout that also runs the small size")
    options = parser.parse_args(arguments)
    cases = [(options.small, ROOT), (options.large, ROOT)]
    if options.against is not None:
        if not (options.against / "simswarm").is_dir():
            parser.error(f"expected a checkout of simswarm in {options.against}")
        cases.append((options.small, options.against))
    rounds = [[measure(*case) for case in cases] for _ in range(options.rounds)]
    small, large, *others = map(median, zip(*rounds, strict=True))
    print(f"{options.small} services: {small:.1f} CPU seconds")
    for other in others:
        print(f"  {small / other:.0%} of the {other:.1f} CPU seconds with {options.against}")
    print(f"{options.large} services: {large:.1f} CPU seconds")
    limit = MAX_GROWTH * options.large / options.small
    print(f"ratio: {large / small:.2f} (at most {limit:.3g})")
    return int(large / small > limit)


if __name__ == "__main__":
    sys.exit(main())
