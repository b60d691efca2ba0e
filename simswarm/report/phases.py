"""Names the phases of a convergence time, and formats them for reports."""

from __future__ import annotations

from collections.abc import Mapping
from enum import IntEnum, auto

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


def format_phases(phases: Mapping[str, float], verdict: str | None = None) -> str | None:
    """Return a line such as `election 10.5 s + detection 32.3 s`, or None if none is needed."""
    least = MIN_SHARE * sum(phases.values())
    parts = {key: seconds for key, seconds in phases.items() if seconds >= least}
    if not parts or (len(parts) == 1 and verdict == "pass"):
        return None
    if rest := round(sum(seconds for seconds in phases.values() if seconds < least), 1):
        parts["rest"] = rest
    return " + ".join(f"{key.replace('_', ' ')} {seconds:.1f} s" for key, seconds in parts.items())
