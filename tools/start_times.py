"""Measures how long a real Docker engine takes to start several replicas at once.

    python -m tools.start_times IMAGE

The engine must be an idle swarm of one node, and must have the image, which needs `sleep`. The
figures are the source of `compute_exclusive_start_time` in `worlds/sim/machine/engine.py`.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import time
from datetime import datetime
from itertools import product
from statistics import median

REPLICAS = (1, 10, 40)
RUNS = 3
SERVICE = NETWORK = "simswarm-start-times"


def run_docker(*arguments: str) -> str:
    """Run a docker command, and return its output."""
    return subprocess.run(["docker", *arguments], check=True, capture_output=True, text=True).stdout


def measure_start(image: str, replicas: int, *, has_network: bool) -> float:
    """Return the seconds from the creation of a service's tasks until the last one is running."""
    options = ["--name", SERVICE, "--replicas", str(replicas), "--stop-grace-period", "0s"]
    if has_network:
        options += ["--network", NETWORK]
    run_docker("service", "create", "--no-resolve-image", *options, image, "sleep", "1000")
    try:
        ids = run_docker("service", "ps", "--quiet", SERVICE).split()
        tasks = json.loads(run_docker("inspect", *ids))
    finally:
        run_docker("service", "rm", SERVICE)
    while run_docker("ps", "--all", "--quiet", "--filter", f"name={SERVICE}"):
        time.sleep(1)
    created = min(datetime.fromisoformat(task["CreatedAt"]) for task in tasks)
    running = max(datetime.fromisoformat(task["Status"]["Timestamp"]) for task in tasks)
    return (running - created).total_seconds()


def main() -> None:
    """Print the median time for each number of replicas."""
    parser = argparse.ArgumentParser(description="Time the start of replicas on a real engine.")
    parser.add_argument("image")
    image = parser.parse_args().image
    print("Engine", run_docker("version", "--format", "{{.Server.Version}}").strip())
    run_docker("network", "create", "--driver", "overlay", NETWORK)
    try:
        for has_network, replicas in product((False, True), REPLICAS):
            times = [measure_start(image, replicas, has_network=has_network) for _ in range(RUNS)]
            network = "on an overlay network" if has_network else "without a network"
            samples = ", ".join(f"{seconds:.1f}" for seconds in times)
            print(f"{replicas:2} replicas {network}: {median(times):.1f} s ({samples})", flush=True)
    finally:
        run_docker("network", "rm", NETWORK)


if __name__ == "__main__":
    main()
