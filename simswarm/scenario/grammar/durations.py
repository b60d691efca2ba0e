"""Reads and writes durations. Each has a unit.

    30s   1m30s   500us            one span
    400ms..900ms                   drawn evenly between the two
    {p50: 2s, p99: 9s}             drawn from a distribution with these quantiles
    4m..7m                         a window of the run

Values are integer nanoseconds, and distributions those of the simulator.

Not here: units of anything else (`quantities.py`), moments and windows (`moments.py`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Annotated, Any, TypeAlias

from simswarm.scenario.grammar.forms import CustomSyntax, JsonSchema, describe, invalid
from simswarm.swarm.base.time import HOUR, Duration, format_duration, parse_duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import Fixed as Fixed
from simswarm.worlds.sim.distributions import Quantiles as Quantiles
from simswarm.worlds.sim.distributions import Uniform as Uniform

LONGEST: Duration = 2**62
"""About 146 years: sums of two spans still fit 64 bits."""
LONGEST_RUN: Duration = 365 * 24 * HOUR
"""The most simulated time that a user can ask for."""
NEEDS_UNIT = "a duration needs a unit, such as 500ms, 30s, 2m or 1m30s"
PATTERN = r"^\s*(\d+(\.\d+)?(ns|us|µs|ms|s|m|h|d))+\s*$"
_BARE = re.compile(r"\s*\d{1,9}(\.\d+)?\s*")


def duration(value: object) -> Duration:
    """Read one span."""
    if isinstance(value, str):
        try:
            span = parse_duration(value)
        except ValueError:
            span = -1
        if 0 <= span <= LONGEST:
            return span
        if span > LONGEST:
            raise invalid("E105", "a duration of more than 146 years")
    raise invalid("E110", NEEDS_UNIT, _with_unit(value))


def signed_duration(value: object) -> Duration:
    """Read a span that may point back: `-200ms`."""
    if isinstance(value, str) and value.strip().startswith("-"):
        return -duration(value.strip()[1:])
    return duration(value)


def _with_unit(value: object) -> str:
    text = str(value)
    if not isinstance(value, bool) and _BARE.fullmatch(text):
        return f"did you mean '{text.strip()}s'?"
    return ""


class TimeRange(Value, frozen=True):
    """From one time of the run to another."""

    start: Duration
    end: Duration


Distribution: TypeAlias = Fixed | Uniform | Quantiles


def distribution(value: object) -> Distribution:
    """Read a span, a range or a pair of quantiles."""
    if isinstance(value, Mapping):
        return _quantiles(value)
    if isinstance(value, str) and ".." in value:
        low, high = (duration(part) for part in value.split("..", 1))
        if low > high:
            raise invalid("E113", "the range ends before it begins", f"write '{swap(value)}'")
        return Uniform(low, high)
    return Fixed(duration(value))


def _quantiles(value: Mapping[Any, Any]) -> Uniform | Quantiles:
    if set(value) != {"p50", "p99"}:
        raise invalid("E113", "a distribution is a duration, a range 2s..5s, or {p50: 2s, p99: 9s}")
    p50, p99 = duration(value["p50"]), duration(value["p99"])
    if p50 > p99:
        raise invalid("E113", "p50 can't be longer than p99")
    # a logarithmic distribution needs two different quantiles above 0
    return Quantiles(p50, p99) if 0 < p50 < p99 else Uniform(p50, p99)


def swap(text: str) -> str:
    """Write a range with its ends exchanged."""
    low, high = text.split("..", 1)
    return f"{high.strip()}..{low.strip()}"


def write_distribution(value: Distribution | str) -> str | dict[str, str]:
    """Return the shortest text that reads back as the same value."""
    match value:
        case Fixed(span):
            return format_duration(span)
        case Uniform(low, high):
            return f"{format_duration(low)}..{format_duration(high)}"
        case Quantiles(p50, p99):
            return {"p50": format_duration(p50), "p99": format_duration(p99)}
    return value


def time_range(value: object) -> TimeRange:
    """Read `4m..7m`."""
    if not isinstance(value, str) or ".." not in value:
        raise invalid("E113", f"{describe(value)} is no range of time", "such as 4m..7m")
    start, end = (duration(part) for part in value.split("..", 1))
    if start >= end:
        raise invalid("E113", "the range ends before it begins")
    return TimeRange(start, end)


def write_time_range(value: TimeRange) -> str:
    """Write a range of time."""
    return f"{format_duration(value.start)}..{format_duration(value.end)}"


_TEXT: JsonSchema = {"type": "string", "pattern": PATTERN, "examples": ["30s", "1m30s"]}
_SIGNED: JsonSchema = {"type": "string", "pattern": PATTERN.replace(r"^\s*", r"^\s*-?", 1)}
_DISTRIBUTION: JsonSchema = {
    "anyOf": [
        _TEXT,
        {"type": "string", "pattern": r"\.\.", "examples": ["400ms..900ms"]},
        {
            "type": "object",
            "properties": {"p50": _TEXT, "p99": _TEXT},
            "required": ["p50", "p99"],
            "additionalProperties": False,
        },
    ]
}

Span = Annotated[int, CustomSyntax(duration, format_duration, _TEXT)]
"""A field that holds one span, in nanoseconds."""
SignedSpan = Annotated[int, CustomSyntax(signed_duration, format_duration, _SIGNED)]
"""A field that holds a span that may point back."""
Spread = Annotated[Distribution, CustomSyntax(distribution, write_distribution, _DISTRIBUTION)]
"""A field that holds a distribution of spans."""
TimeRangeField = Annotated[
    TimeRange,
    CustomSyntax(time_range, write_time_range, {"type": "string", "examples": ["4m..7m"]}),
]
"""A field that holds a range of time."""


class SpreadOr(CustomSyntax):
    """Annotation of a field that holds a distribution, or a word with a meaning of its own."""

    def __init__(self, word: str, meaning: str) -> None:
        self._word, self._meaning = word, meaning
        schema = {"anyOf": [{"const": word, "description": meaning}, *_DISTRIBUTION["anyOf"]]}
        super().__init__(self._read_either, write_distribution, schema)

    def _read_either(self, value: object) -> Distribution | str:
        if isinstance(value, str) and value.strip().isalpha():
            if value.strip() == self._word:
                return self._word
            hint = f"'{self._word}' means: {self._meaning}"
            raise invalid("E104", f"{describe(value)} is neither a duration nor a known word", hint)
        return distribution(value)


class SpanOr(CustomSyntax):
    """Annotation of a field that holds a span of at least `shortest`, or one of some words."""

    def __init__(self, *words: str, shortest: Duration) -> None:
        self._words, self._shortest = words, shortest
        super().__init__(
            self._read_either, self._write_either, {"anyOf": [{"enum": [*words]}, _TEXT]}
        )

    def _read_either(self, value: object) -> Duration | str:
        hint = f"write {', '.join(self._words)} or a duration such as 15s"
        if isinstance(value, str) and value.strip().isalpha():
            if value.strip() in self._words:
                return value.strip()
            raise invalid("E104", f"{describe(value)} is neither a duration nor a known word", hint)
        if (span := duration(value)) >= self._shortest:
            return span
        message = f"{describe(value)} is out of range: at least {format_duration(self._shortest)}"
        raise invalid("E105", message, hint)

    def _write_either(self, value: Duration | str) -> str:
        return value if isinstance(value, str) else format_duration(value)
