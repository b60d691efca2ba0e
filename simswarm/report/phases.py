"""Names the phases of a convergence time, and prepares them for reports."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from enum import IntEnum, auto
from itertools import pairwise
from typing import Any, NamedTuple

MIN_SHARE = 0.05
"""The share of the total time below which a report merges phases."""


class Phase(IntEnum):
    """A kind of wait. While waits overlap, the time belongs to the lowest of their phases."""

    NO_QUORUM = auto()
    ELECTION = auto()
    DETECTION = auto()
    PLACEMENT = auto()
    STOP = auto()
    RESTART_DELAY = auto()
    DISPATCH = auto()
    PULL = auto()
    START = auto()
    HEALTH_CHECK = auto()
    UPDATE_DELAY = auto()
    UPDATE_MONITOR = auto()
    REGISTRATION = auto()
    PAUSED = auto()
    OTHER = auto()

    @property
    def key(self) -> str:
        """The name in results and columns, such as `restart_delay`."""
        return self.name.lower()

    @property
    def label(self) -> str:
        """The name in text, such as `restart delay`."""
        return self.key.replace("_", " ")


class PhaseSpan(NamedTuple):
    """A period in which Swarm waited for one thing, in seconds on the run's time axis."""

    phase: Phase
    start: float
    end: float


def merge_periods(expectations: Iterable[Mapping[str, Any]]) -> list[PhaseSpan]:
    """Return the periods of a result's expectations in order; an overlap gets its lowest phase."""
    spans = [
        PhaseSpan(Phase[key.upper()], start, end)
        for expectation in expectations
        for key, start, end in expectation.get("periods", ())
    ]
    bounds = sorted({t for span in spans for t in (span.start, span.end)})
    positions = {t: position for position, t in enumerate(bounds)}
    phases: dict[float, Phase] = {}
    for span in sorted(spans, reverse=True):  # Lower phases overwrite higher ones.
        phases |= dict.fromkeys(bounds[positions[span.start] : positions[span.end]], span.phase)
    merged: list[PhaseSpan] = []
    for start, end in pairwise(bounds):
        if merged and merged[-1].end == start and merged[-1].phase is phases.get(start):
            merged[-1] = merged[-1]._replace(end=end)
        elif start in phases:
            merged.append(PhaseSpan(phases[start], start, end))
    return merged


def order_phases(periods: Sequence[tuple[str, float, float]]) -> list[str]:
    """Return the phases of consecutive periods in the order in which they happen.

    A period of less than a quarter of its phase's longest doesn't count. For example, an update
    spends some milliseconds in `start` before it stops the old task.
    """
    longest: dict[str, float] = {}
    for key, start, end in periods:
        longest[key] = max(longest.get(key, 0.0), end - start)
    return list(
        dict.fromkeys(key for key, start, end in periods if end - start >= longest[key] / 4)
    )


def format_phases(phases: Mapping[str, float], verdict: str | None = None) -> str | None:
    """Return a line such as `election 10.5 s + detection 32.3 s`, or None if none is needed.

    After a missed deadline, the line says that it covers the whole time, and not only the deadline.
    """
    total = sum(phases.values())
    least = MIN_SHARE * total
    parts = {key: seconds for key, seconds in phases.items() if seconds >= least}
    if not parts or (len(parts) == 1 and verdict == "pass"):
        return None
    if rest := round(sum(seconds for seconds in phases.values() if seconds < least), 1):
        parts["rest"] = rest
    line = " + ".join(f"{key.replace('_', ' ')} {seconds:.1f} s" for key, seconds in parts.items())
    return f"{line} = the whole {total:.1f} s" if verdict == "fail" else line
