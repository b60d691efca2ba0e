"""Handles the columns `MEASURE.phase.NAME`, which divide a sweep's times into phases."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from itertools import combinations

from simswarm.report.phases import Phase
from simswarm.runner.results.journal import Row

INFIX = ".phase."


def list_phase_columns(rows: Sequence[Row], measures: Iterable[str]) -> list[str]:
    """Return the column of each phase that occurred, in the order in which the phases happen."""
    return [name + INFIX + key for name in measures for key in _merge_orders(rows, name)]


def _merge_orders(rows: Sequence[Row], measure: str) -> list[str]:
    """Order a measure's phases as most rows do. In `runs.csv`, the columns preserve the result."""
    votes = Counter(pair for row in rows for pair in combinations(_read_phases(row, measure), 2))
    present = set().union(*rows)
    remaining = [phase.key for phase in Phase if measure + INFIX + phase.key in present]
    ordered: list[str] = []
    while remaining:
        earlier = [sum(votes[a, b] > votes[b, a] for a in remaining) for b in remaining]
        ordered.append(remaining.pop(earlier.index(min(earlier))))
    return ordered


def _read_phases(row: Row, measure: str) -> dict[str, float]:
    """Return the seconds of each phase that occurred in a run, in the row's order."""
    return {
        column.rpartition(INFIX)[2]: seconds
        for column, value in row.items()
        if column.startswith(measure + INFIX) and (seconds := float(value or 0))
    }


def fill_phase_columns(rows: Sequence[Row], measure: str) -> None:
    """Give each row every phase: a missing one took 0 s, unless the run has no time at all."""
    for column in list_phase_columns(rows, [measure]):
        for row in rows:
            row.setdefault(column, 0.0 if _has_time(row, measure) else None)


def list_run_phases(rows: Sequence[Row], measure: str) -> list[dict[str, float]]:
    """Return the phases of each run, fastest first. Runs that never converged come last."""
    timed = [row for row in rows if _has_time(row, measure)]
    timed.sort(key=lambda row: (row.get(measure) is None, sum(_read_phases(row, measure).values())))
    return [_read_phases(row, measure) for row in timed]


def _has_time(row: Row, measure: str) -> bool:
    return row.get(measure) is not None or row.get(f"{measure}.waited") is not None
