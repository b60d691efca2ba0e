"""Compare the rates of a sweep on Dask and on the local pool, into `results/dask.md`.

    python -m tools.benchmarks.dask_rate [--seeds 200] [--rounds 3]

Both have two worker processes on this machine, and take turns. A rate is runs per second of the
whole command's wall time, so the machine must be idle. The cluster is started before, with the
settings of `docs/how-to/hunting.md`. Needs the extra `cluster`.
"""

from __future__ import annotations

import argparse
import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any

import distributed
from dask import config

from tools.benchmarks.running import ROOT
from tools.origin import written_by

WORKERS = 2
SETTINGS = {"distributed.worker.profile.enabled": False, "distributed.admin.tick.interval": "500ms"}


def sweep(seeds: int, *options: str) -> tuple[float, str]:
    """Return a sweep's runs per second, and its table of runs."""
    with TemporaryDirectory() as folder:
        words = ["sweep", "leader-crash", "-q", "--seeds", f"1..{seeds}", "--out", folder, *options]
        began = time.perf_counter()
        # some seeds miss a deadline, so the exit code says nothing
        subprocess.run([sys.executable, "-m", "simswarm", *words], stdout=subprocess.DEVNULL)
        return seeds / (time.perf_counter() - began), Path(folder, "runs.csv").read_text()


def measure(seeds: int, rounds: int) -> list[tuple[float, float]]:
    """Return the local and Dask's rate in each round."""
    start: Any = distributed.LocalCluster  # distributed has no type hints
    rates = []
    with (
        config.set(SETTINGS),
        start(n_workers=WORKERS, threads_per_worker=1, dashboard_address=None) as cluster,
    ):
        on_dask = "--executor", "dask", "--scheduler", cluster.scheduler_address
        sweep(2 * WORKERS, *on_dask)  # the workers import simswarm
        for number in range(rounds):
            print(f"round {number + 1} of {rounds}", file=sys.stderr)
            local, expected = sweep(seeds, "-j", str(WORKERS))
            remote, table = sweep(seeds, *on_dask)
            if table != expected:
                raise SystemExit("the runs on Dask differ from the local ones")
            rates.append((local, remote))
    return rates


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description="Compare Dask with the local pool.")
    parser.add_argument("--seeds", type=int, default=200)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    rates = measure(options.seeds, options.rounds)
    lines = [
        "# A sweep on Dask compared with the local pool",
        "",
        f"{written_by('python -m tools.benchmarks.dask_rate')}: leader-crash with "
        f"{options.seeds} seeds,",
        f"{WORKERS} worker processes each. Runs per second; both gave the same table of runs.",
        "",
        "| local | Dask | share |",
        "| ---: | ---: | ---: |",
        *(f"| {local:.2f} | {remote:.2f} | {remote / local:.0%} |" for local, remote in rates),
        "",
        f"Median: {median(remote / local for local, remote in rates):.0%}. Target: 90%.",
    ]
    page = "\n".join(lines) + "\n"
    (ROOT / "results" / "dask.md").write_text(page)
    print(page)


if __name__ == "__main__":
    main()
