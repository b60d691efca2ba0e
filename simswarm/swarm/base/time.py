"""Time in the protocol code: integer nanoseconds, on a monotonic clock and a wall clock.

`Now.mono` is for timers: it never goes back within a boot; drift and pauses affect it.
`Now.wall` is for timestamps and certificates: skew and jumps affect it.

Only drivers read clocks; protocol code receives `now` as an argument.
"""

from __future__ import annotations

import re
from typing import TypeAlias

from simswarm.swarm.base.numerals import parse_scaled_decimal
from simswarm.swarm.base.values import Value

Instant: TypeAlias = int
"""A moment on one clock, in nanoseconds."""
Duration: TypeAlias = int
"""A length of time, in nanoseconds."""

NANOSECOND: Duration = 1
MICROSECOND: Duration = 1_000
MILLISECOND: Duration = 1_000_000
SECOND: Duration = 1_000_000_000
MINUTE: Duration = 60 * SECOND
HOUR: Duration = 60 * MINUTE

_UNITS = {
    "ns": NANOSECOND,
    "us": MICROSECOND,
    "µs": MICROSECOND,
    "ms": MILLISECOND,
    "s": SECOND,
    "m": MINUTE,
    "h": HOUR,
    "d": 24 * HOUR,
}
_PART = re.compile(r"([0-9]+(?:\.[0-9]+)?)(ns|us|µs|ms|s|m|h|d)")
_DURATION = re.compile(f"(?:{_PART.pattern})+")


class Now(Value, frozen=True):
    """The time on a node's two clocks, in nanoseconds."""

    mono: Instant
    wall: Instant


def parse_duration(text: str) -> Duration:
    """Parse a duration such as `500ms`, `30s`, `1m30s` or `1.5h`.

    Raises:
        ValueError: Not a duration, or without a known unit.
    """
    text = text.strip()
    if not _DURATION.fullmatch(text):
        raise ValueError("a duration needs a unit, such as 500ms, 30s, 2m or 1m30s")
    return sum(parse_scaled_decimal(number, _UNITS[unit]) for number, unit in _PART.findall(text))


def format_duration(span: Duration) -> str:
    """Format a duration in its largest exact units: `1m30s`, `250ms`, `0s`."""
    if span < 0:
        return "-" + format_duration(-span)
    if span == 0:
        return "0s"
    parts = []
    for name in ("h", "m", "s", "ms", "us", "ns"):
        count, span = divmod(span, _UNITS[name])
        if count:
            parts.append(f"{count}{name}")
    return "".join(parts)


Span = str | float | int
"""A duration argument: a string such as `"30s"`, or a number of seconds."""


def parse_duration_argument(value: Span) -> Duration:
    """Convert a duration to nanoseconds.

    Raises:
        ValueError: The value is a negative number, or a string that is not a valid duration.
    """
    if isinstance(value, str):
        return parse_duration(value)
    if value < 0:
        raise ValueError(f"a duration must not be negative, found {value}")
    return round(value * 1e9)
