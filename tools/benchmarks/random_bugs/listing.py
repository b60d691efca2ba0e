"""Formats a measurement of random bugs for the terminal, to help investigate the missed ones."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import zip_longest
from pathlib import Path

from simswarm.swarm.base.errors import FailedPrecondition
from tools.benchmarks.random_bugs.changes import Change
from tools.benchmarks.random_bugs.measurement import Measurement, located, prepared
from tools.benchmarks.random_bugs.trials import Trial, Verdict

CONTEXT = 6
"""Records that are shown before and after the first difference."""


def listing(measurement: Measurement, verdict: Verdict | None) -> str:
    """Return the changes with a verdict, and the counts of all verdicts."""
    trials = measurement.trials
    lines = [
        line
        for change in measurement.changes
        if change.key in trials and trials[change.key].verdict == verdict
        for line in _described(change, trials[change.key])
    ]
    counts = Counter(trial.verdict for trial in trials.values())
    summary = ", ".join(f"{count} {name}" for name, count in sorted(counts.items()))
    lines.append(f"{len(trials)} of {len(measurement.changes)} changes: {summary}")
    lines += [
        f"left out, because the correct code fails: {run.hunt} seed {run.seed}: {run.alarm}"
        for run in measurement.baselines
        if run.alarm
    ]
    return "\n".join(lines)


def _described(change: Change, trial: Trial) -> Iterator[str]:
    yield f"{change.key}  {change.file}  {change.function}: {change.statement}"
    yield f"    {change.operator}: {change.before}  →  {change.after}"
    if trial.verdict == "found":
        yield f"    hunt {trial.hunts}: {trial.check}: {trial.message}"
    if trial.differing:
        yield f"    {len(trial.differing)} of {trial.hunts} traces differ"


def first_difference(measurement: Measurement, key: str, root: Path) -> str:
    """Plant an unseen change in this process, and return the traces around their first difference.

    Raises:
        FailedPrecondition: no unseen change has this key.
    """
    trial = measurement.trials.get(key)
    if trial is None or not trial.differing:
        raise FailedPrecondition(f"'{key}' is not an unseen change: see `list --verdict unseen`")
    hunt, seed = trial.differing[0]
    sites = located([change for change in measurement.changes if change.key == key], root)
    hunts, planter = prepared(root, sites)

    def trace() -> list[str]:
        run = hunts.run(hunt, seed).run
        return [record.line().decode() for record in run.trace] if run else []

    correct = trace()
    planter.plant(sites[key])
    changed = trace()
    at = next(at for at, (a, b) in enumerate(zip_longest(correct, changed)) if a != b)
    return "\n".join(
        [
            f"{hunt}, seed {seed}",
            *(f"  {line}" for line in correct[max(at - CONTEXT, 0) : at]),
            *(f"- {line}" for line in correct[at : at + CONTEXT]),
            *(f"+ {line}" for line in changed[at : at + CONTEXT]),
        ]
    )
