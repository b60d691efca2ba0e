"""Validates twelve shipped scenarios and three findings of `audit` against Docker Engine 28.

    python -m tools.validation [NAME …] [--runs 2] [--seeds 50] [--runs-in build/validation]

Needs a Docker engine that has `debian:forky` or can pull it, and an otherwise idle machine. Each
scenario is simulated, run live, and run on Docker's own swarm. The real runs execute one at a time,
and take about 40 minutes for each of `--runs`. They are kept, even if they fail, so a second call
executes only the missing runs, and then evaluates all runs again.

It also measures the benefit of calibration: it fits a scenario to the first run of each column,
and scores the simulation against the other runs before and after.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import Executor
from pathlib import Path
from typing import NamedTuple

from simswarm.live.validate.calibration import calibrate, format_calibrated_scenario
from simswarm.live.validate.formatting import WORDS, format_real_cell, format_simulated_cell
from simswarm.live.validate.prediction import Prediction
from simswarm.live.validate.runs import REAL_COLUMNS, RealRun, read_real_run, simulate
from simswarm.live.validate.score import Score, compute_scores
from simswarm.live.validate.validation import Validation, build_simulated_scenario, evaluate
from simswarm.parallel.executor import create_process_pool
from simswarm.runner.results.bundle import Bundle
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from tools.origin import ROOT, written_by

ENGINE = "28"
SIMSWARM = (sys.executable, "-m", "simswarm")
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
AUDITED_STACK = "scenarios/teaching/shop.yml"
AUDIT_OPTIONS = ("--nodes", "3")
FINDINGS = {
    "data-left-behind-db": "maintenance moves a database away from its data",
    "never-restarted-web": "a task that exits with 0 is never replaced",
    "broken-release-db": "a broken release stays down",
}
"""The scenario that the audit saves for a finding, and what happens in it."""
EXPLANATIONS = Path(__file__).with_name("validation.md")
"""The part of the page that explains the misses; it must name every scenario that has one."""


class Case(NamedTuple):
    """A scenario to validate."""

    file: Path
    summary: str
    source: str
    """The origin of the scenario, in Markdown."""

    @property
    def name(self) -> str:
        return self.file.stem


class Attempt(NamedTuple):
    """One execution of a scenario on a real swarm."""

    column: str
    number: int
    run: RealRun | None
    """None if the execution saved no bundle, for example because the swarm didn't form."""


class Evaluation(NamedTuple):
    """A scenario's validation, and the scores of its later runs before and after calibration."""

    case: Case
    attempts: list[Attempt]
    validation: Validation
    before: dict[str, Score]
    after: dict[str, Score]


def list_cases(runs_in: Path) -> list[Case]:
    """Return the shipped scenarios, and the findings of an audit that is saved in `runs_in`."""
    cases = [
        Case(ROOT / "scenarios" / f"{name}.yaml", summary, link(f"scenarios/{name}.yaml"))
        for name, summary in SCENARIOS.items()
    ]
    saved = runs_in / "audit"
    if not saved.exists():
        command = [*SIMSWARM, "audit", AUDITED_STACK, *AUDIT_OPTIONS, "--out", str(saved)]
        subprocess.run(command, cwd=ROOT, stdout=subprocess.DEVNULL)
    source = f"A finding of `simswarm audit {' '.join(AUDIT_OPTIONS)}` in {link(AUDITED_STACK)}"
    for name, summary in FINDINGS.items():
        files = list(saved.glob(f"*/{name}.yaml"))
        if not files:
            sys.exit(f"the audit saved no scenario {name} in {saved}; update FINDINGS")
        cases.append(Case(files[0], summary, source))
    return cases


def run_real(case: Case, column: str, folder: Path) -> None:
    """Execute one real run. It is never repeated, so that the page can't omit a bad result."""
    if folder.exists():
        return
    folder.mkdir(parents=True)
    command = [*SIMSWARM, "validate", str(case.file), "--columns", column, "--out", "."]
    command += ["--set", f"cluster.engine={ENGINE}"]
    with (folder / "log").open("wb") as log:
        subprocess.run(command, cwd=folder, stdout=log, stderr=log)
    outcome = "done" if any(folder.glob("*.swrun")) else "failed: see its log"
    print(f"{folder}: {outcome}", flush=True)


def read_attempts(directory: Path) -> list[Attempt]:
    """Read all real runs of a scenario from its subdirectories, which are named COLUMN-NUMBER."""
    attempts = []
    for folder in sorted(directory.iterdir()):
        column, _, number = folder.name.partition("-")
        bundles = list(folder.glob("*.swrun"))
        run = read_real_run(Bundle(max(bundles))) if bundles else None
        attempts.append(Attempt(column, int(number), run))
    return attempts


def validated(
    scenario: Scenario, runs: Sequence[RealRun], seeds: range, pool: Executor
) -> Validation:
    as_run = build_simulated_scenario(scenario, runs)
    return evaluate(as_run, list(simulate(format_locked_scenario(as_run), seeds, pool)), runs)


def evaluate_case(case: Case, runs_in: Path, seeds: range, pool: Executor) -> Evaluation:
    scenario = load_scenario(case.file, {"cluster.engine": ENGINE}, runnable=True)
    attempts = read_attempts(runs_in / case.name)
    first = [attempt.run for attempt in attempts if attempt.run and attempt.number == 1]
    later = [attempt.run for attempt in attempts if attempt.run and attempt.number > 1]
    overall = validated(scenario, [*first, *later], seeds, pool)
    print(f"{case.name}: {WORDS[overall.predicted]}", flush=True)
    if not (first and later):
        return Evaluation(case, attempts, overall, {}, {})
    before = evaluate(overall.scenario, overall.samples, later)
    fitted = format_calibrated_scenario(scenario, calibrate(scenario, first).changes, "calibrated")
    after = validated(load_scenario(fitted), later, seeds, pool)
    return Evaluation(
        case,
        attempts,
        overall,
        before=compute_scores(before.expectations, before.samples, later),
        after=compute_scores(after.expectations, after.samples, later),
    )


# ── the page ─────────────────────────────────────────────────────────────────────────────────


def link(path: str) -> str:
    return f"[`{path}`](../{path})"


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


def attempt_row(attempt: Attempt) -> str:
    name, run = f"{attempt.column} {attempt.number}", attempt.run
    if run is None:
        return row(name, "no result", "", "")
    return row(name, run.result["verdict"], f"{run.load:.1f}", run.lost or len(run.faults))


def section(evaluation: Evaluation) -> Iterator[str]:
    case, validation = evaluation.case, evaluation.validation
    yield from ("", f"### {case.name}", "", f"{case.source}: {case.summary}.")
    yield from table("expectation", "simulated", *REAL_COLUMNS, "")
    yield from map(expectation_row, validation.expectations)
    yield from table("real run", "verdict", "load per CPU", "stalls of the machine")
    yield from map(attempt_row, evaluation.attempts)
    yield ""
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


def calibration(evaluations: Sequence[Evaluation]) -> Iterator[str]:
    scored = [evaluation for evaluation in evaluations if evaluation.before]
    if not scored:
        return
    yield from ("", "## What calibration gains", "")
    yield (
        "Each scenario was calibrated with the first run of each column, and is scored on the "
        "other runs. *Inside* means between the lowest and the highest simulated "
        "time, without any tolerance. *Off by* is the mean distance from the simulated median."
    )
    yield from table("real times", "as shipped", "calibrated")
    before = [evaluation.before for evaluation in scored]
    after = [evaluation.after for evaluation in scored]
    for group in before[0]:
        yield row(group, total(before, group), total(after, group))


def page(evaluations: Sequence[Evaluation], seeds: range, origin: str) -> Iterator[str]:
    versions = sorted(
        {version for evaluation in evaluations for version in evaluation.validation.engine_versions}
    )
    attempts = sum(len(evaluation.attempts) for evaluation in evaluations)
    yield from ("# Validation", "")
    yield (
        f"{len(SCENARIOS)} shipped scenarios and {len(FINDINGS)} findings of `audit` were each "
        f"simulated with {len(seeds)} seeds, run with simswarm's nodes (live), and run on Docker's "
        f"own swarm, with Engine {' and '.join(versions)}. This page lists all {attempts} real "
        f"runs, which ran one at a time on a machine with {os.cpu_count()} CPUs. "
        "All containers ran stub images. "
        "[The reference](../docs/reference/live.md#validation) has the rules and the tolerances."
    )
    yield from ("", f"{origin}.", "")
    yield from (
        f"- Expectations, {column}: {counts(evaluations, column)}." for column in REAL_COLUMNS
    )
    yield from table("scenario", "what happens", "verdict")
    for evaluation in evaluations:
        case = evaluation.case
        verdict = WORDS[evaluation.validation.predicted]
        yield row(f"[{case.name}](#{case.name})", case.summary, verdict)
    yield from ("", EXPLANATIONS.read_text().strip())
    yield from calibration(evaluations)
    yield from ("", "## The scenarios")
    for evaluation in evaluations:
        yield from section(evaluation)


def unexplained(evaluations: Sequence[Evaluation]) -> list[str]:
    """Return the scenarios that weren't predicted, and that the explanations don't name."""
    text = EXPLANATIONS.read_text()
    missed = (
        evaluation.case.name
        for evaluation in evaluations
        if evaluation.validation.predicted is not True
    )
    return [name for name in missed if f"`{name}`" not in text]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "names", nargs="*", metavar="NAME", help="run only these scenarios and write no page"
    )
    parser.add_argument("--runs", type=int, default=2, help="number of real runs in each column")
    parser.add_argument("--seeds", type=int, default=50)
    parser.add_argument("--runs-in", type=Path, default=ROOT / "build" / "validation")
    parser.add_argument("--out", type=Path, default=ROOT / "results")
    chosen = parser.parse_args()
    origin = written_by(f"python -m tools.validation --runs {chosen.runs} --seeds {chosen.seeds}")
    runs_in = chosen.runs_in.absolute()
    cases = {case.name: case for case in list_cases(runs_in)}
    if unknown := set(chosen.names) - set(cases):
        parser.error(f"unknown: {', '.join(unknown)}; choose from {', '.join(cases)}")
    for number in range(1, chosen.runs + 1):
        for name in chosen.names or cases:
            for column in REAL_COLUMNS:
                run_real(cases[name], column, runs_in / name / f"{column}-{number}")
    if chosen.names:
        return
    seeds = range(1, chosen.seeds + 1)
    with create_process_pool(None) as pool:
        evaluations = [evaluate_case(case, runs_in, seeds, pool) for case in cases.values()]
    (chosen.out / "validation.md").write_text("\n".join(page(evaluations, seeds, origin)) + "\n")
    if missed := unexplained(evaluations):
        sys.exit(f"{EXPLANATIONS} doesn't explain the misses of {', '.join(missed)}")


if __name__ == "__main__":
    main()
