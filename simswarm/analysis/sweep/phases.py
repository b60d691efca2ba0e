"""Handles the columns `MEASURE.phase.NAME`, which divide a sweep's times into phases."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from statistics import fmean

from simswarm.report.phases import Phase
from simswarm.report.plots.phases import Bar
from simswarm.runner.results.journal import Row

INFIX = ".phase."


def list_phase_columns(rows: Sequence[Row], measures: Iterable[str]) -> list[str]:
    """Return the column of each phase that occurred."""
    present = set().union(*rows)
    columns = (f"{measure}{INFIX}{phase.key}" for measure in measures for phase in Phase)
    return [column for column in columns if column in present]


def fill_phase_columns(rows: Sequence[Row], measure: str) -> None:
    """Give each row every phase: a missing one took 0 s, unless the run has no time at all."""
    for column in list_phase_columns(rows, [measure]):
        for row in rows:
            row.setdefault(column, 0.0 if _has_time(row, measure) else None)


def average_phases(label: str, rows: Sequence[Row], measure: str) -> Bar:
    """Return the mean of each phase. A run that never converged counts with the time it waited."""
    timed = [row for row in rows if _has_time(row, measure)]
    means = {
        column.rpartition(INFIX)[2]: fmean(float(row.get(column) or 0) for row in timed)
        for column in list_phase_columns(timed, [measure])
    }
    return Bar(label, means, len(timed), sum(row.get(measure) is None for row in timed))


def _has_time(row: Row, measure: str) -> bool:
    return row.get(measure) is not None or row.get(f"{measure}.waited") is not None
