"""Compares everyday operations on a real swarm of Engine 28 with their simulation.

    python -m tools.everyday [--seeds 50] [--runs-in build/everyday]

Needs a Docker engine that has `debian:forky` or can pull it. The real runs take 20 minutes. Their
bundles are kept, so a second call plays only those that are missing, and then judges all again.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from concurrent.futures import Executor
from pathlib import Path

from simswarm.live.validate.runs import read_real_run
from simswarm.live.validate.showing import WORDS, real_text, simulated_text
from simswarm.runner.executor import process_pool
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_scenario
from tools.origin import ROOT, written_by
from tools.validation import RUNS, play, row, run_folders, scenario_file, table, validated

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
    """Play the missing runs of a scenario, judge all of them, and yield its part of the page."""
    path = f"fidelity/{name}"
    folders = [run_folders(runs_in, path, number + 1)["docker"] for number in range(RUNS)]
    for folder in folders:
        play(path, "docker", folder)
    runs = [read_real_run(Bundle(max(folder.glob("*.swrun")))) for folder in folders]
    scenario = load_scenario(scenario_file(path), runnable=True)
    found = validated(scenario, runs, seeds, pool)
    print(f"{name}: {WORDS[found.predicted]}", flush=True)
    yield from ("", f"## {name}: {WORDS[found.predicted]}", "")
    engines = ", ".join(found.engine_versions)
    yield f"[{scenario.title}](../scenarios/{path}.yaml). Engine {engines}."
    yield from table("expectation", "simulated", "docker", "")
    for one in found.expectations:
        real = real_text(one.real["docker"], one.measure)
        yield row(one.name, simulated_text(one), real, WORDS[one.predicted])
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
    with process_pool(None) as pool:
        for name in SCENARIOS:
            lines += section(name, chosen.runs_in, seeds, pool)
    (chosen.out / "everyday.md").write_text("\n".join(lines).rstrip() + "\n")


if __name__ == "__main__":
    main()
