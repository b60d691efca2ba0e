"""Runs twelve shipped scenarios simulated, live and on Docker's own swarm.

    python -m tools.validation [NAME …] [--at-once 1] [--seeds 50] [--runs-in build/validation]

Needs a Docker engine. The real runs take two hours if they run one at a time. Their bundles are
kept, so a second call executes only the missing runs, and then evaluates all runs again.

It also measures the benefit of calibration: it fits a scenario to the first run of each column,
and scores the simulation against the other runs before and after.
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

from simswarm.live.validate.calibration import calibrate, format_calibrated_scenario
from simswarm.live.validate.formatting import WORDS, format_real_cell, format_simulated_cell
from simswarm.live.validate.prediction import Prediction
from simswarm.live.validate.runs import REAL_COLUMNS, RealRun, read_real_run, simulate
from simswarm.live.validate.score import Score, compute_scores
from simswarm.live.validate.validation import Validation, build_simulated_scenario, evaluate
from simswarm.runner.executor import create_process_pool
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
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


class Evaluation(NamedTuple):
    """A scenario's validation, and the scores of its later runs before and after calibration."""

    name: str
    validation: Validation
    before: dict[str, Score]
    after: dict[str, Score]


def scenario_file(name: str) -> Path:
    return ROOT / "scenarios" / f"{name}.yaml"


def run_folders(runs_in: Path, name: str, number: int) -> dict[str, Path]:
    """Return the directory of each column's bundle."""
    return {column: runs_in / Path(name).name / f"{column}-{number}" for column in REAL_COLUMNS}


def run_real(name: str, column: str, folder: Path) -> None:
    """Execute one real run, unless its bundle already exists."""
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
    as_run = build_simulated_scenario(scenario, runs)
    return evaluate(as_run, list(simulate(format_locked_scenario(as_run), seeds, pool)), runs)


def evaluate_scenario(name: str, runs_in: Path, seeds: range, pool: Executor) -> Evaluation:
    scenario = load_scenario(scenario_file(name), runnable=True)
    first, *later = (read_runs(runs_in, name, number) for number in range(1, RUNS + 1))
    unseen = [run for runs in later for run in runs]
    overall = validated(scenario, [*first, *unseen], seeds, pool)
    before = evaluate(overall.scenario, overall.samples, unseen)
    fitted = format_calibrated_scenario(scenario, calibrate(scenario, first).changes, "calibrated")
    after = validated(load_scenario(fitted), unseen, seeds, pool)
    print(f"{name}: {WORDS[overall.predicted]}", flush=True)
    return Evaluation(
        name,
        overall,
        *(
            compute_scores(validation.expectations, validation.samples, unseen)
            for validation in (before, after)
        ),
    )


# ── the page ─────────────────────────────────────────────────────────────────────────────────


def row(*cells: object) -> str:
    return "| " + " | ".join(str(cell).replace("|", "\\|") for cell in cells) + " |"


def table(*head: str) -> list[str]:
    return ["", row(*head), row(*["---"] * len(head))]


def counts(evaluations: Sequence[Evaluation], column: str) -> str:
    """Count a column's expectations by their outcome."""
    outcomes = [
        cell.predicted
        for evaluation in evaluations
        for prediction in evaluation.validation.expectations
        for name, cell in prediction.real.items()
        if name == column
    ]
    return ", ".join(f"{outcomes.count(value)} {word.lower()}" for value, word in WORDS.items())


def expectation_row(prediction: Prediction) -> str:
    real = [
        format_real_cell(prediction.real[column], prediction.measure) for column in REAL_COLUMNS
    ]
    remark = (
        f"{WORDS[prediction.predicted]}: {prediction.reason}"
        if prediction.reason
        else WORDS[prediction.predicted]
    )
    return row(prediction.name, format_simulated_cell(prediction), *real, remark)


def section(evaluation: Evaluation) -> Iterator[str]:
    validation = evaluation.validation
    yield from ("", f"### {Path(evaluation.name).name}", "")
    file = f"{evaluation.name}.yaml"
    yield f"[`{file}`](../scenarios/{file}): {SCENARIOS[evaluation.name]}."
    yield from table("expectation", "simulated", *REAL_COLUMNS, "")
    yield from map(expectation_row, validation.expectations)
    yield ""
    disturbed = sum(bool(run.faults or run.lost) for run in validation.runs)
    if disturbed:
        yield f"The machine stalled in {disturbed} of the {len(validation.runs)} real runs."
    facts = validation.differences
    introduction = " The first of them:\n" if facts else ""
    yield f"Facts that differ: {len(facts)}.{introduction}"
    for fact in facts[:3]:
        doubt = f" (undecided: {fact.doubt})" if fact.doubt else ""
        mark = "**not predicted:** " if fact.decides else ""
        yield f"- {fact.column}: {mark}{fact.text}{doubt}"


def total(all_scores: Sequence[dict[str, Score]], group: str) -> str:
    """Add up the scores of all scenarios."""
    parts = [by_group[group] for by_group in all_scores if by_group[group].times]
    times, inside = sum(part.times for part in parts), sum(part.inside for part in parts)
    if not times:
        return "none"
    error = sum((part.mean_error or 0) * part.times for part in parts) / times
    return f"{inside} of {times} inside ({inside / times:.0%}), off by {error:.2f} s"


def page(
    evaluations: Sequence[Evaluation], seeds: range, at_once: int, command: str
) -> Iterator[str]:
    versions = sorted(
        {version for evaluation in evaluations for version in evaluation.validation.engine_versions}
    )
    yield from ("# Validation", "")
    yield (
        f"{len(evaluations)} shipped scenarios, each simulated with {len(seeds)} seeds, and "
        f"run {RUNS} times with simswarm's nodes (live) and {RUNS} times on Docker's own swarm, "
        f"Engine {' and '.join(versions)}. The machine had {os.cpu_count()} CPUs and executed "
        f"{at_once} or fewer of the real runs at a time. All containers ran stub images. "
        "[Validate a scenario](../docs/how-to/validate.md) has the rules and the tolerances."
    )
    yield from ("", f"{written_by(command)}.", "")
    yield from (
        f"- Expectations, {column}: {counts(evaluations, column)}." for column in REAL_COLUMNS
    )
    yield from table("scenario", "what happens", "verdict")
    for evaluation in evaluations:
        name = Path(evaluation.name).name
        yield row(
            f"[{name}](#{name})", SCENARIOS[evaluation.name], WORDS[evaluation.validation.predicted]
        )
    yield from ("", EXPLANATIONS.read_text().strip(), "", "## What calibration gains", "")
    yield (
        "Each scenario was calibrated with the first run of each column, and is scored on the "
        f"other {2 * (RUNS - 1)}. *Inside* means between the lowest and the highest simulated "
        "time, without any tolerance. *Off by* is the mean distance from the simulated median."
    )
    yield from table("real times", "as shipped", "calibrated")
    for group in evaluations[0].before:
        before, after = (
            [evaluation.before for evaluation in evaluations],
            [evaluation.after for evaluation in evaluations],
        )
        yield row(group, total(before, group), total(after, group))
    yield from ("", "## The scenarios")
    for evaluation in evaluations:
        yield from section(evaluation)


def unexplained(evaluations: Sequence[Evaluation]) -> list[str]:
    """Return the scenarios that weren't predicted, and that the explanations don't name."""
    text = EXPLANATIONS.read_text()
    missed = (
        Path(evaluation.name).name
        for evaluation in evaluations
        if evaluation.validation.predicted is not True
    )
    return [name for name in missed if f"`{name}`" not in text]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help="run only these scenarios and write no page"
    )
    parser.add_argument("--at-once", type=int, default=1, help="number of concurrent real runs")
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--runs-in", type=Path, default=ROOT / "build" / "validation")
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(SCENARIOS):
        parser.error(f"unknown: {', '.join(unknown)}; choose from {', '.join(SCENARIOS)}")
    with ThreadPoolExecutor(chosen.at_once) as executor:
        jobs = [
            executor.submit(run_real, name, column, folder)
            for number in range(1, RUNS + 1)
            for name in chosen.names or SCENARIOS
            for column, folder in run_folders(chosen.runs_in, name, number).items()
        ]
    for job in jobs:
        job.result()
    if chosen.names:
        return
    seeds = range(1, chosen.seeds + 1)
    with create_process_pool(None) as pool:
        evaluations = [evaluate_scenario(name, chosen.runs_in, seeds, pool) for name in SCENARIOS]
    command = f"python -m tools.validation --at-once {chosen.at_once} --seeds {chosen.seeds}"
    lines = page(evaluations, seeds, chosen.at_once, command)
    (chosen.out / "validation.md").write_text("\n".join(lines) + "\n")
    if missed := unexplained(evaluations):
        sys.exit(f"{EXPLANATIONS} doesn't explain the misses of {', '.join(missed)}")


if __name__ == "__main__":
    main()
