"""The parts that all experiments share: resumable runs, options, statistics and tables."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterable, Sequence
from math import ceil
from pathlib import Path
from time import process_time
from typing import Any

from simswarm.runner.results.journal import Journal, build_run_parameters, compute_short_id

BATCH = 100
"""The number of trials for each line of the journal."""


class Runs:
    """Runs trials, and caches their results in a journal."""

    def __init__(self, folder: Path, *, fresh: bool = False) -> None:
        self._journal = Journal(folder / compute_short_id(build_run_parameters()))
        if fresh:
            self._journal.delete()
        self._done = {row["call"]: row for row in self._journal.open(build_run_parameters())}
        self.cpu = 0.0
        """CPU seconds of all results that were used, also those from the journal."""

    def trials(
        self, count: int, trial: Callable[..., Any], *arguments: object, batch: int = BATCH
    ) -> list[Any]:
        """Return `trial(*arguments, seed)` for the seeds from 0 to `count` - 1; it must be JSON."""
        results = []
        for first in range(0, count, batch):
            seeds = range(first, min(first + batch, count))
            call = f"{trial.__name__}{(*arguments, seeds)}"
            if call not in self._done:
                print(call, file=sys.stderr, flush=True)
                began = process_time()
                values = [trial(*arguments, seed) for seed in seeds]
                self._done[call] = {"call": call, "values": values, "cpu": process_time() - began}
                self._journal.add([self._done[call]])
            self.cpu += self._done[call]["cpu"]
            results += self._done[call]["values"]
        return results


def at_least(least: int) -> Callable[[str], int]:
    """Return an argparse type that accepts an integer of at least `least`."""

    def number(text: str) -> int:
        if int(text) < least:
            raise argparse.ArgumentTypeError(f"expected at least {least}, found {text}")
        return int(text)

    return number


def quantile(values: Iterable[float], share: float) -> float:
    """Return the smallest value that this share of the values doesn't exceed."""
    ordered = sorted(values)
    return ordered[max(0, ceil(share * len(ordered)) - 1)]


def beside(ours: float, published: float | None, tolerance: float, error: float = 0.0) -> str:
    """Return `ours (published)`, marked if they are further apart than allowed.

    Args:
        ours: the measured value.
        published: None if there is none to compare with.
        tolerance: the allowed difference, as a share of the published value.
        error: an allowed difference in the value's unit; the larger one counts.
    """
    text = f"{ours:,.0f}" if ours >= 100 else f"{ours:.3g}"
    if published is None:
        return text
    agrees = abs(ours - published) <= max(tolerance * published, error)
    return f"{text} ({published:,g})" + ("" if agrees else " **differs**")


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a Markdown table."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(map(str, line)) + " |" for line in lines)
