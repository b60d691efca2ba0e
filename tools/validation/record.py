"""Runs the validation's scenarios on Docker's own swarm, and saves the measured values.

    python -m tools.validation.record [--measurements FILE] [--runs-in DIR]

Needs a Docker engine that has `debian:forky` or can pull it, and an otherwise idle machine for
about half an hour. It executes only the runs that the file lacks, so name a new file to measure
your own machine. A failed run is saved too, and is never repeated.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from datetime import UTC, datetime
from itertools import product
from pathlib import Path
from tempfile import mkdtemp

from msgspec.structs import replace

from simswarm.cli import exits
from simswarm.live.validate.runs import RealRun, read_real_run
from simswarm.runner.results.bundle import Bundle
from tools.origin import ROOT
from tools.validation.measurements import (
    PUBLISHED,
    Measurement,
    read_measurements,
    write_measurements,
)
from tools.validation.plan import (
    FAULT_TIMES,
    SCENARIOS,
    build_settings,
    compute_scenario_digest,
    get_scenario_file,
)


def measure(scenario: str, fault_time: str, runs_in: Path) -> Measurement:
    """Execute one real run, and keep its bundle and its output in a new folder of `runs_in`."""
    attempt = Measurement(
        scenario=scenario,
        scenario_digest=compute_scenario_digest(scenario),
        fault_time=fault_time,
        started=datetime.now(UTC).isoformat(timespec="seconds"),
        cpus=os.cpu_count() or 1,
    )
    folder = Path(mkdtemp(prefix=f"{scenario}-{fault_time}-", dir=runs_in))
    command = [sys.executable, "-m", "simswarm", "live", "run", str(get_scenario_file(scenario))]
    command += ["--swarm", "docker", "--out", "."]
    for path, value in build_settings(scenario, fault_time).items():
        command += ["--set", f"{path}={value}"]
    with (folder / "log").open("wb") as log:
        exit_code = subprocess.run(command, cwd=folder, stdout=log, stderr=log).returncode
    if bundle := next(folder.glob("*.swrun"), None):
        return add_results(attempt, read_real_run(Bundle(bundle)))
    if exit_code == exits.LIVE:
        sys.exit((folder / "log").read_text())  # The run was refused, so there is nothing to save.
    return replace(attempt, problems=(f"no result (exit code {exit_code})",))


def add_results(attempt: Measurement, run: RealRun) -> Measurement:
    """Return a measurement with the values and the problems of its finished run."""
    values = {}
    problems = [text for _, text in run.faults]
    for name, outcome in run.sample.outcomes.items():
        if run.lost or outcome.value is None:
            problems.append(f"{name}: {run.lost or outcome.message}")
        else:
            values[name] = round(outcome.value, 3)
    return replace(
        attempt,
        engine_version=run.result["live"]["engine_version"],
        load=run.load,
        values=values,
        problems=tuple(problems),
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--measurements", type=Path, default=PUBLISHED, metavar="FILE")
    parser.add_argument("--runs-in", type=Path, default=ROOT / "build/validation", metavar="DIR")
    chosen = parser.parse_args()
    chosen.runs_in.mkdir(parents=True, exist_ok=True)
    chosen.measurements.parent.mkdir(parents=True, exist_ok=True)
    runs = read_measurements(chosen.measurements) if chosen.measurements.exists() else []
    done = {(run.fault_time, run.scenario) for run in runs}
    # The scenarios take turns, so that a slow period of the machine doesn't affect only one.
    planned = list(product(FAULT_TIMES, SCENARIOS))
    for fault_time, scenario in planned:
        if (fault_time, scenario) not in done:
            print(f"run {len(runs) + 1} of {len(planned)}: {scenario} at {fault_time}", flush=True)
            runs.append(measure(scenario, fault_time, chosen.runs_in))
            write_measurements(chosen.measurements, runs)
    print(f"{chosen.measurements} has all {len(runs)} runs")


if __name__ == "__main__":
    main()
