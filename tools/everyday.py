"""Compares everyday operations on a real swarm of Engine 28 with their simulation.

    python -m tools.everyday [--seeds 50] [--runs-in build/everyday]

Needs a Docker engine that has `debian:forky` or can pull it. The real runs take 20 minutes. Their
bundles are kept, so a second call executes only the missing runs, and then evaluates all runs.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from concurrent.futures import Executor
from pathlib import Path

from simswarm.live.validate.formatting import WORDS, format_real_cell, format_simulated_cell
from simswarm.live.validate.runs import read_real_run
from simswarm.runner.executor import create_process_pool
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_scenario
from tools.origin import ROOT, written_by
from tools.validation import RUNS, row, run_folders, run_real, scenario_file, table, validated

SCENARIOS = ("one-manager", "engine-restarts", "engines-upgraded", "stack-removed")
"""Files in `scenarios/fidelity`. Their expectations hold on a real swarm."""
HEAD = """# Everyday operations on Engine 28

Each scenario was run {runs} times on Docker's own swarm, and simulated with {seeds} seeds.
[Validate a scenario](../docs/how-to/validate.md) has the rules and the tolerances.

{origin}.

{remarks}"""
REMARKS = Path(__file__).with_name("everyday.md")
"""The part of the page that explains the differences."""


def section(name: str, runs_in: Path, seeds: range, pool: Executor) -> Iterator[str]:
    """Execute a scenario's missing runs, evaluate all its runs, and yield its page section."""
    path = f"fidelity/{name}"
    folders = [run_folders(runs_in, path, number + 1)["docker"] for number in range(RUNS)]
    for folder in folders:
        run_real(path, "docker", folder)
    runs = [read_real_run(Bundle(max(folder.glob("*.swrun")))) for folder in folders]
    scenario = load_scenario(scenario_file(path), runnable=True)
    found = validated(scenario, runs, seeds, pool)
    print(f"{name}: {WORDS[found.predicted]}", flush=True)
    yield from ("", f"## {name}: {WORDS[found.predicted]}", "")
    engines = ", ".join(found.engine_versions)
    yield f"[{scenario.title}](../scenarios/{path}.yaml). Engine {engines}."
    yield from table("expectation", "simulated", "docker", "")
    for expectation in found.expectations:
        real = format_real_cell(expectation.real["docker"], expectation.measure)
        yield row(
            expectation.name, format_simulated_cell(expectation), real, WORDS[expectation.predicted]
        )
    yield from ("", f"Facts that differ: {len(found.differences)}.", "")
    yield from (f"- {fact.text}" for fact in found.differences)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--runs-in", type=Path, default=ROOT / "build" / "everyday")
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    chosen = parser.parse_args()
    origin, seeds = written_by("python -m tools.everyday"), range(1, chosen.seeds + 1)
    remarks = REMARKS.read_text().strip()
    lines = [HEAD.format(runs=RUNS, seeds=len(seeds), origin=origin, remarks=remarks)]
    with create_process_pool(None) as pool:
        for name in SCENARIOS:
            lines += section(name, chosen.runs_in, seeds, pool)
    (chosen.out / "everyday.md").write_text("\n".join(lines).rstrip() + "\n")


if __name__ == "__main__":
    main()
