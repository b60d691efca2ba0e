"""Formats a comparison as text."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from itertools import groupby

from simswarm.live.compare.history import Source
from simswarm.live.compare.judging import ENOUGH, Comparison, Row, as_text
from simswarm.live.compare.network_facts import FAILED_REQUESTS

KINDS = {"count": "counts", "words": "texts", "order": "orders", "timer": "times"}


def lines(comparison: Comparison, *, everything: bool) -> Iterator[str]:
    """Return the lines for each phase: times, differences, and the number of equal facts."""
    for text in comparison.steps:
        yield f"  DIFFERS  {text}"
    for phase, found in groupby(comparison.rows, key=lambda row: row.phase):
        rows = list(found)
        shown = [row for row in rows if everything or is_notable(row)]
        yield f"  {phase_title(phase)}"
        width = max((len(row_title(row)) for row in shown), default=0)
        for row in shown:
            yield _line(row, width, comparison.sources)
        if len(shown) < len(rows):
            yield f"    {equal_facts(rows)}"


def headline(comparison: Comparison) -> str:
    """Return the result in capitals. Two sides are the same only if their times were judged."""
    if not comparison.same:
        return "DIFFERENT"
    is_partial = any(row.verdict == "undecided" for row in comparison.rows)
    return "TIMES NOT JUDGED, no other difference" if is_partial else "SAME"


def summary(comparison: Comparison) -> str:
    """Return one line with the number of facts compared and the result."""
    counts: Counter[str] = Counter(row.verdict for row in comparison.rows)
    words = {
        "equal": "equal",
        "inside": "within what chance does",
        "shown": "depend on the machine",
        "different": "different",
    }
    if counts["undecided"]:
        words["undecided"] = f"not judged (times need {ENOUGH} seeds)"
    listed = ", ".join(f"{counts[verdict]} {text}" for verdict, text in words.items())
    return f"{len(comparison.rows)} facts: {listed}"


def is_notable(row: Row) -> bool:
    """Return True if a row deserves a line of its own."""
    is_measure = row.name.kind in ("timer", "work") or row.name.what == FAILED_REQUESTS
    return is_measure or row.verdict == "different"


def equal_facts(rows: list[Row]) -> str:
    """Describe the equal facts in one phrase."""
    same = Counter(KINDS[row.name.kind] for row in rows if not is_notable(row))
    listed = ", ".join(f"{count} {kind}" for kind, count in sorted(same.items()))
    return f"{listed} the same" if listed else ""


def phase_title(phase: str) -> str:
    """Return a phase's commands without irrelevant flags."""
    for flag in (" --detach", " --no-resolve-image", " --update-monitor 1s"):
        phase = phase.replace(flag, "")
    return phase if len(phase) <= 100 else phase[:97] + "…"


def row_title(row: Row) -> str:
    """Return the subject and the fact of a row."""
    return f"{row.name.subject}: {row.name.what}"


def recorded(row: Row) -> str:
    """Return the recorded values of a row."""
    return ", ".join(as_text(value) for value in row.recorded)


def _line(row: Row, width: int, sources: tuple[Source, Source]) -> str:
    mark = "DIFFERS  " if row.verdict == "different" else ""
    first, second = sources
    values = f"{first} {recorded(row)}   {second} {row.simulated}   {mark or row.verdict}"
    return f"    {row_title(row):<{width}}  {values}" + (f"  ({row.why})" if row.why else "")
