"""Parses and formats durations, which must always have a unit.

    30s   1m30s   500us            a fixed duration
    400ms..900ms                   a uniform distribution
    {p50: 2s, p99: 9s}             a distribution with these quantiles
    4m..7m                         a time range of the run

Durations are integer nanoseconds, and distributions use the simulator's classes.

Other units are parsed in `quantities.py`, and points in time and windows in `moments.py`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Annotated, Any, TypeAlias

from simswarm.scenario.grammar.forms import CustomSyntax, JsonSchema, describe_value, invalid
from simswarm.swarm.base.time import HOUR, Duration, format_duration, parse_duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import Fixed as Fixed
from simswarm.worlds.sim.distributions import Quantiles as Quantiles
from simswarm.worlds.sim.distributions import Uniform as Uniform

LONGEST: Duration = 2**62
"""The maximum duration, about 146 years, chosen so that the sum of two fits in 64 bits."""
LONGEST_RUN: Duration = 365 * 24 * HOUR
"""The maximum simulated duration of a run."""
_EXAMPLES = "500ms, 30s, 2m or 1m30s"
PATTERN = r"^\s*(\d+(\.\d+)?(ns|us|µs|ms|s|m|h|d))+\s*$"
_BARE = re.compile(r"\s*\d{1,9}(\.\d+)?\s*")


def parse_duration_value(value: object) -> Duration:
    """Parse a duration such as `1m30s` into nanoseconds."""
    if isinstance(value, str):
        try:
            span = parse_duration(value)
        except ValueError:
            span = -1
        if 0 <= span <= LONGEST:
            return span
        if span > LONGEST:
            raise invalid("E105", "a duration must not exceed 146 years")
    found = describe_value(value)
    if hint := _suggest_unit(value):
        raise invalid("E110", f"a duration needs a unit, such as {_EXAMPLES}; found {found}", hint)
    raise invalid("E110", f"expected a duration such as {_EXAMPLES}, found {found}")


def parse_signed_duration(value: object) -> Duration:
    """Parse a duration that may be negative: `-200ms`."""
    if isinstance(value, str) and value.strip().startswith("-"):
        return -parse_duration_value(value.strip()[1:])
    return parse_duration_value(value)


def _suggest_unit(value: object) -> str:
    text = str(value)
    if not isinstance(value, bool) and _BARE.fullmatch(text):
        return f"did you mean '{text.strip()}s'?"
    return ""


class TimeRange(Value, frozen=True):
    """An interval of simulated time, measured from the start of the run."""

    start: Duration
    end: Duration


Distribution: TypeAlias = Fixed | Uniform | Quantiles
ALWAYS_ZERO = (Fixed(0), Uniform(0, 0))
"""The distributions whose only value is 0."""


def parse_distribution(value: object) -> Distribution:
    """Parse a fixed duration, a range or a pair of quantiles into a distribution."""
    if isinstance(value, Mapping):
        return _parse_quantiles(value)
    if isinstance(value, str) and ".." in value:
        low, high = (parse_duration_value(part) for part in value.split("..", 1))
        if low > high:
            raise invalid(
                "E113", "the range ends before it begins", f"write '{swap_range_bounds(value)}'"
            )
        return Uniform(low, high)
    return Fixed(parse_duration_value(value))


def _parse_quantiles(value: Mapping[Any, Any]) -> Uniform | Quantiles:
    if set(value) != {"p50", "p99"}:
        raise invalid("E113", "a distribution is a duration, a range 2s..5s, or {p50: 2s, p99: 9s}")
    p50 = parse_duration_value(value["p50"])
    p99 = parse_duration_value(value["p99"])
    if p50 > p99:
        raise invalid("E113", "p50 can't be longer than p99")
    # a logarithmic distribution needs two different quantiles above 0
    return Quantiles(p50, p99) if 0 < p50 < p99 else Uniform(p50, p99)


def swap_range_bounds(text: str) -> str:
    """Return the range `A..B` as `B..A`."""
    low, high = text.split("..", 1)
    return f"{high.strip()}..{low.strip()}"


def serialize_distribution(
    value: Distribution | str, *, format_span: Callable[[Duration], str] = format_duration
) -> str | dict[str, str]:
    """Return a YAML value that parses back to the same distribution, by default the shortest."""
    match value:
        case Fixed(span):
            return format_span(span)
        case Uniform(low, high):
            return f"{format_span(low)}..{format_span(high)}"
        case Quantiles(p50, p99):
            return {"p50": format_span(p50), "p99": format_span(p99)}
    return value


def parse_time_range(value: object) -> TimeRange:
    """Parse a time range such as `4m..7m`."""
    if not isinstance(value, str) or ".." not in value:
        raise invalid("E113", f"{describe_value(value)} is not a time range", "such as 4m..7m")
    start, end = (parse_duration_value(part) for part in value.split("..", 1))
    if start >= end:
        raise invalid("E113", "the range ends before it begins")
    return TimeRange(start, end)


def serialize_time_range(value: TimeRange) -> str:
    """Format a time range as `4m..7m`."""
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

Span = Annotated[int, CustomSyntax(parse_duration_value, format_duration, _TEXT)]
"""The field type for a duration, in nanoseconds."""
SignedSpan = Annotated[int, CustomSyntax(parse_signed_duration, format_duration, _SIGNED)]
"""The field type for a duration that may be negative."""
Spread = Annotated[
    Distribution, CustomSyntax(parse_distribution, serialize_distribution, _DISTRIBUTION)
]
"""The field type for a distribution of durations."""
TimeRangeField = Annotated[
    TimeRange,
    CustomSyntax(
        parse_time_range, serialize_time_range, {"type": "string", "examples": ["4m..7m"]}
    ),
]
"""The field type for a time range."""


def _parse_keyword(value: object, words: tuple[str, ...], hint: str) -> str | None:
    """Parse one of the keywords; return None if the value is not a word at all."""
    if not isinstance(value, str) or not value.strip().isalpha():
        return None
    if value.strip() not in words:
        message = f"{describe_value(value)} is neither a duration nor a valid keyword"
        raise invalid("E104", message, hint)
    return value.strip()


class DistributionOrKeyword(CustomSyntax):
    """Annotation for a field that accepts a distribution of durations or a special keyword."""

    def __init__(self, word: str, meaning: str) -> None:
        self._word = word
        self._meaning = meaning
        schema = {"anyOf": [{"const": word, "description": meaning}, *_DISTRIBUTION["anyOf"]]}
        super().__init__(self._parse_duration_or_keyword, serialize_distribution, schema)

    def _parse_duration_or_keyword(self, value: object) -> Distribution | str:
        hint = f"'{self._word}' means: {self._meaning}"
        return _parse_keyword(value, (self._word,), hint) or parse_distribution(value)


class DurationOrKeyword(CustomSyntax):
    """Annotation for a field that accepts a duration of at least `shortest`, or a keyword."""

    def __init__(self, *words: str, shortest: Duration) -> None:
        self._words = words
        self._shortest = shortest
        super().__init__(
            self._parse_duration_or_keyword,
            self._format_duration_or_keyword,
            {"anyOf": [{"enum": [*words]}, _TEXT]},
        )

    def _parse_duration_or_keyword(self, value: object) -> Duration | str:
        hint = f"write {', '.join(self._words)} or a duration such as 15s"
        if word := _parse_keyword(value, self._words, hint):
            return word
        if (span := parse_duration_value(value)) >= self._shortest:
            return span
        minimum = format_duration(self._shortest)
        message = f"{describe_value(value)} is out of range; the minimum is {minimum}"
        raise invalid("E105", message, hint)

    def _format_duration_or_keyword(self, value: Duration | str) -> str:
        return value if isinstance(value, str) else format_duration(value)
