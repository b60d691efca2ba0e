"""Runs twelve shipped scenarios simulated, live and on Docker's own swarm.

    python -m tools.validation [NAME …] [--at-once 1] [--seeds 50] [--runs-in build/validation]

Needs a Docker engine. The real runs take two hours if they run one at a time. Their bundles are
kept, so a second call plays only those that are missing, and then judges all of them again.

It also measures what calibration gains: it fits a scenario to the first run of each column, and
scores the simulation against the other runs before and after.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import Executor, ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from simswarm.live.validate.calibration import calibrate, calibrated_text
from simswarm.live.validate.prediction import Prediction
from simswarm.live.validate.runs import REAL_COLUMNS, RealRun, read_real_run, simulate
from simswarm.live.validate.score import Score, scores
from simswarm.live.validate.showing import WORDS, real_text, simulated_text
from simswarm.live.validate.validation import Validation, judge, simulated_scenario
from simswarm.runner.executor import process_pool
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Scenario
from tools.origin import ROOT, written_by

RUNS = 3
SCENARIOS = {
    "teaching/22-proxy": "requests through a proxy, an update and a crash",
    "teaching/01-leader-crash": "the leader loses power during a deploy",
    "fidelity/c-worker-crash": "a worker crashes",
    "fidelity/worker-cut-off": "a partition cuts off a worker",
    "fidelity/alone": "the quorum is lost, and a new cluster is forced",
    "fidelity/changed-under-way": "a service is scaled during a good update",
    "fidelity/global-updates": "good updates of a global service, and a drain",
    "fidelity/rolled-back": "updates fail and are rolled back",
    "fidelity/labels-change": "tasks follow the labels of nodes",
    "fidelity/removed-by-force": "a running and a crashed node are removed",
    "fidelity/roles-change": "a worker is promoted, and the leader is demoted",
    "teaching/07-global-service": "a drain, and a reboot",
}
"""The file below `scenarios/`, and what happens in it."""
EXPLANATIONS = Path(__file__).with_name("validation.md")
"""The part of the page that explains the misses; it must name every scenario that has one."""


class Judged(NamedTuple):
    """One scenario: all its runs, and the scores of the later ones without and with calibration."""

    name: str
    validation: Validation
    before: dict[str, Score]
    after: dict[str, Score]


def scenario_file(name: str) -> Path:
    return ROOT / "scenarios" / f"{name}.yaml"


def run_folders(runs_in: Path, name: str, number: int) -> dict[str, Path]:
    """Return the folder of each column's bundle."""
    return {column: runs_in / Path(name).name / f"{column}-{number}" for column in REAL_COLUMNS}


def play(name: str, column: str, folder: Path) -> None:
    """Play one real run, unless its bundle is there."""
    if any(folder.glob("*.swrun")):
        return
    folder.mkdir(parents=True, exist_ok=True)
    command = ["simswarm", "validate", str(scenario_file(name)), "--columns", column, "--out", "."]
    with (folder / "log").open("wb") as log:
        subprocess.run([sys.executable, "-m", *command], cwd=folder, stdout=log, stderr=log)
    outcome = "done" if any(folder.glob("*.swrun")) else "failed: see its log"
    print(f"{folder}: {outcome}", flush=True)


def read_runs(runs_in: Path, name: str, number: int) -> list[RealRun]:
    """Read one run of each column."""
    folders = run_folders(runs_in, name, number).values()
    return [read_real_run(Bundle(max(folder.glob("*.swrun")))) for folder in folders]


def validated(
    scenario: Scenario, runs: Sequence[RealRun], seeds: range, pool: Executor
) -> Validation:
    as_run = simulated_scenario(scenario, runs)
    return judge(as_run, list(simulate(lock(as_run), seeds, pool)), runs)


def judged(name: str, runs_in: Path, seeds: range, pool: Executor) -> Judged:
    scenario = load_scenario(scenario_file(name), runnable=True)
    first, *later = (read_runs(runs_in, name, number) for number in range(1, RUNS + 1))
    unseen = [run for runs in later for run in runs]
    whole = validated(scenario, [*first, *unseen], seeds, pool)
    before = judge(whole.scenario, whole.samples, unseen)
    fitted = calibrated_text(scenario, calibrate(scenario, first).changes, "calibrated")
    after = validated(load_scenario(fitted), unseen, seeds, pool)
    print(f"{name}: {WORDS[whole.predicted]}", flush=True)
    return Judged(
        name, whole, *(scores(one.expectations, one.samples, unseen) for one in (before, after))
    )


# ── the page ─────────────────────────────────────────────────────────────────────────────────


def row(*cells: object) -> str:
    return "| " + " | ".join(str(cell).replace("|", "\\|") for cell in cells) + " |"


def table(*head: str) -> list[str]:
    return ["", row(*head), row(*["---"] * len(head))]


def counts(found: Sequence[Judged], column: str) -> str:
    """Count a column's expectations by their outcome."""
    outcomes = [
        cell.predicted
        for one in found
        for prediction in one.validation.expectations
        for name, cell in prediction.real.items()
        if name == column
    ]
    return ", ".join(f"{outcomes.count(value)} {word.lower()}" for value, word in WORDS.items())


def expectation_row(one: Prediction) -> str:
    real = [real_text(one.real[column], one.measure) for column in REAL_COLUMNS]
    remark = f"{WORDS[one.predicted]}: {one.reason}" if one.reason else WORDS[one.predicted]
    return row(one.name, simulated_text(one), *real, remark)


def section(one: Judged) -> Iterator[str]:
    validation = one.validation
    yield from ("", f"### {Path(one.name).name}", "")
    yield f"[`{one.name}.yaml`](../scenarios/{one.name}.yaml): {SCENARIOS[one.name]}."
    yield from table("expectation", "simulated", *REAL_COLUMNS, "")
    yield from map(expectation_row, validation.expectations)
    yield ""
    disturbed = sum(bool(run.faults or run.lost) for run in validation.runs)
    if disturbed:
        yield f"The machine stalled in {disturbed} of the {len(validation.runs)} real runs."
    facts = validation.differences
    yield f"Facts that differ: {len(facts)}." + " The first of them:\n" * bool(facts)
    for fact in facts[:3]:
        doubt = f" (undecided: {fact.doubt})" if fact.doubt else ""
        yield f"- {fact.column}: {'**not predicted:** ' * fact.decides}{fact.text}{doubt}"


def total(found: Sequence[dict[str, Score]], group: str) -> str:
    """Add up the scores of all scenarios."""
    parts = [one[group] for one in found if one[group].times]
    times, inside = sum(one.times for one in parts), sum(one.inside for one in parts)
    if not times:
        return "none"
    error = sum((one.mean_error or 0) * one.times for one in parts) / times
    return f"{inside} of {times} inside ({inside / times:.0%}), off by {error:.2f} s"


def page(found: Sequence[Judged], seeds: range, at_once: int, command: str) -> Iterator[str]:
    versions = sorted({version for one in found for version in one.validation.engine_versions})
    yield from ("# Validation", "")
    yield (
        f"{len(found)} shipped scenarios, each simulated with {len(seeds)} seeds, and run {RUNS} "
        f"times with simswarm's nodes (live) and {RUNS} times on Docker's own swarm, Engine "
        f"{' and '.join(versions)}. The machine had {os.cpu_count()} CPUs and played {at_once} "
        "or fewer of the real runs at a time. All images were stand-ins. "
        "[Validate a scenario](../docs/how-to/validate.md) has the rules and the tolerances."
    )
    yield from ("", f"{written_by(command)}.", "")
    yield from (f"- Expectations, {column}: {counts(found, column)}." for column in REAL_COLUMNS)
    yield from table("scenario", "what happens", "verdict")
    for one in found:
        name = Path(one.name).name
        yield row(f"[{name}](#{name})", SCENARIOS[one.name], WORDS[one.validation.predicted])
    yield from ("", EXPLANATIONS.read_text().strip(), "", "## What calibration gains", "")
    yield (
        "Each scenario was calibrated with the first run of each column, and is scored on the "
        f"other {2 * (RUNS - 1)}. *Inside* means between the lowest and the highest simulated "
        "time, without any tolerance. *Off by* is the mean distance from the simulated median."
    )
    yield from table("real times", "as shipped", "calibrated")
    for group in found[0].before:
        before, after = [one.before for one in found], [one.after for one in found]
        yield row(group, total(before, group), total(after, group))
    yield from ("", "## The scenarios")
    for one in found:
        yield from section(one)


def unexplained(found: Sequence[Judged]) -> list[str]:
    """Return the scenarios that weren't predicted, and that the explanations don't name."""
    text = EXPLANATIONS.read_text()
    missed = (Path(one.name).name for one in found if one.validation.predicted is not True)
    return [name for name in missed if f"`{name}`" not in text]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="play only these; write no page")
    parser.add_argument("--at-once", type=int, default=1, help="real runs at the same time")
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--runs-in", type=Path, default=ROOT / "build" / "validation")
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(SCENARIOS):
        parser.error(f"{', '.join(unknown)}: the names are {', '.join(SCENARIOS)}")
    with ThreadPoolExecutor(chosen.at_once) as players:
        jobs = [
            players.submit(play, name, column, folder)
            for number in range(1, RUNS + 1)
            for name in chosen.names or SCENARIOS
            for column, folder in run_folders(chosen.runs_in, name, number).items()
        ]
    for job in jobs:
        job.result()
    if chosen.names:
        return
    seeds = range(1, chosen.seeds + 1)
    with process_pool(None) as pool:
        found = [judged(name, chosen.runs_in, seeds, pool) for name in SCENARIOS]
    command = f"python -m tools.validation --at-once {chosen.at_once} --seeds {chosen.seeds}"
    lines = page(found, seeds, chosen.at_once, command)
    (chosen.out / "validation.md").write_text("\n".join(lines) + "\n")
    if missed := unexplained(found):
        sys.exit(f"{EXPLANATIONS} doesn't explain the misses of {', '.join(missed)}")


if __name__ == "__main__":
    main()
