"""Parses and formats quantities: percentages, rates, memory, CPUs and bandwidth.

    5%   0.25%        a percentage; the `%` is required
    50/s   10/m       a rate
    4g   512m         memory, in powers of 1024, as in Compose and docker
    2   0.5           CPUs
    10mbit   1gbit    bandwidth, in powers of 1000
    1..200            seeds

Values are integers: percentages in millionths, CPUs in billionths, memory in bytes, and bandwidth
in bits per second. Source of the memory syntax: docker/go-units size.go:RAMInBytes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Annotated, TypeAlias

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from simswarm.docker.values import MAX_REPLICAS
from simswarm.scenario.grammar.forms import CustomSyntax, describe_value, get_source_text, invalid
from simswarm.swarm.base.numerals import parse_scaled_decimal
from simswarm.swarm.base.time import HOUR, MINUTE, SECOND, Duration
from simswarm.swarm.base.values import Value

Millionths: TypeAlias = int
WHOLE: Millionths = 1_000_000
BILLION = 1_000_000_000
LARGEST = 2**62

_SHARE = re.compile(r"(\d{1,9}(?:\.\d{1,9})?)\s*%")
_MEMORY = re.compile(r"(\d{1,18}(?:\.\d{1,9})?)\s*(?:([kmgtp])i?)?b?", re.IGNORECASE)
_RATE = re.compile(r"(\d{1,30})\s*/\s*(s|m|h|d)")
_BANDWIDTH = re.compile(r"(\d{1,16}(?:\.\d{1,6})?)\s*([kmg]?)bit(?:/s)?", re.IGNORECASE)
_SEEDS = re.compile(r"(\d{1,18})\s*(?:\.\.\s*(\d{1,18}))?")
_DECIMAL = re.compile(r"\d{1,9}(?:\.\d{1,9})?")
MAX_RATE = 10_000
"""The maximum rate in requests per second; every request is simulated individually."""
MAX_NODES = 10_000
MAX_TASKS = 50_000
MAX_PORTS = 25_000
MAX_FIRINGS = 100_000
MAX_CELLS = 10_000
MAX_RUNS = 1_000_000
"""The maximum number of seeds, and of runs in a sweep; each run's result is kept in memory."""
_PER = {"s": SECOND, "m": MINUTE, "h": HOUR, "d": 24 * HOUR}
_MEBIBYTE = 2**20
_BINARY = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4, "p": 5}


class Rate(Value, frozen=True):
    """A request rate: `count` requests in every period of length `per`."""

    count: int
    per: Duration

    @property
    def interval(self) -> Duration:
        """The time between two requests, at least 1 ns."""
        return max(1, self.per // self.count)


class Portion(Value, frozen=True):
    """A percentage value, for fields that accept either an absolute count or a percentage."""

    millionths: Millionths


class Seeds(Value, frozen=True):
    """A sequence of seeds, stored as inclusive ranges."""

    ranges: tuple[tuple[int, int], ...]

    def __iter__(self) -> Iterator[int]:
        for first, last in self.ranges:
            yield from range(first, last + 1)

    def __len__(self) -> int:
        return sum(last - first + 1 for first, last in self.ranges)


def parse_percentage(value: object) -> Millionths:
    """Parse a percentage into millionths."""
    parsed = _SHARE.fullmatch(value.strip()) if isinstance(value, str) else None
    if parsed is None:
        hint = ""
        if isinstance(value, int | float) and not isinstance(value, bool):
            hint = f"did you mean '{get_source_text(value)}%'?"
            if 0 < value < 1:
                as_fraction = format_percentage(round(value * WHOLE))
                hint = f"did you mean '{as_fraction}' or '{get_source_text(value)}%'?"
        elif _SHARE.fullmatch(with_point := str(value).replace(",", ".")):
            raise invalid("E111", "decimals need a point", f"did you mean {with_point}?")
        raise invalid("E111", "a percentage needs a % sign, such as 5% or 0.1%", hint)
    millionths = parse_scaled_decimal(parsed[1], WHOLE // 100)
    if millionths > WHOLE:
        raise invalid("E105", "a percentage must not exceed 100%")
    return millionths


def format_percentage(millionths: Millionths) -> str:
    """Format a fraction in millionths as a percentage."""
    whole, rest = divmod(millionths, WHOLE // 100)
    return f"{whole}.{rest:04d}".rstrip("0").rstrip(".") + "%"


def parse_count_or_percentage(value: object) -> int | Portion:
    """Parse a count (`5`) or a percentage (`0.1%`)."""
    if isinstance(value, float) or (isinstance(value, str) and "%" in value):
        return Portion(parse_percentage(value))
    if isinstance(value, bool) or not isinstance(value, int):
        message = f"expected an integer or a percentage, found {describe_value(value)}"
        raise invalid("E103", message, "such as 5 or 0.1%")
    if value < 0:
        raise invalid("E105", f"expected at least 0, found {value}")
    return value


def format_count_or_percentage(value: int | Portion) -> int | str:
    """Format a count as an integer, and a `Portion` as a percentage."""
    return format_percentage(value.millionths) if isinstance(value, Portion) else value


def parse_rate(value: object) -> Rate:
    """Parse a rate such as `50/s`."""
    parsed = _RATE.fullmatch(value.strip()) if isinstance(value, str) else None
    if parsed is None:
        hint = f"did you mean '{value}/s'?" if isinstance(value, int) else ""
        if isinstance(value, str) and "." in value:
            hint = "the number must be an integer: write 30/m for 0.5/s"
        raise invalid("E112", "a rate is a count per time unit, such as 50/s or 10/m", hint)
    if int(parsed[1]) == 0:
        raise invalid("E105", "a rate must be greater than 0")
    if int(parsed[1]) * SECOND > MAX_RATE * _PER[parsed[2]]:
        hint = "lower the rate and any `capacity` in proportion; the failure ratio stays the same"
        raise invalid("E105", f"a rate is at most {MAX_RATE}/s, found {parsed[0]}", hint)
    return Rate(int(parsed[1]), _PER[parsed[2]])


def serialize_rate(value: Rate) -> str:
    """Format a rate as `50/s`."""
    return f"{value.count}/{next(unit for unit, per in _PER.items() if per == value.per)}"


def parse_memory(value: object) -> int:
    """Parse an amount of memory into bytes."""
    parsed = (
        _MEMORY.fullmatch(get_source_text(value).strip()) if not isinstance(value, bool) else None
    )
    if parsed is None:
        raise invalid(
            "E114",
            "an amount of memory is a number with a unit, such as 512m or 4g",
            "the units are b, k, m, g, t and p, in powers of 1024",
        )
    size = parse_scaled_decimal(parsed[1], 1024 ** _BINARY[(parsed[2] or "").lower()])
    if size > LARGEST:
        raise invalid("E105", "an amount of memory must not exceed 4096p")
    return size


def parse_used_memory(value: object) -> int:
    """Parse an amount of memory, but refuse a small number whose unit was probably forgotten."""
    size = parse_memory(value)
    text = get_source_text(value).strip()
    if 0 < size < _MEBIBYTE and not text[-1].isalpha():
        hint = f"write {text}m for mebibytes, or {text}b if you mean bytes"
        raise invalid("E114", f"the amount of memory {text} has no unit", hint)
    return size


def serialize_used_memory(size: int) -> int | str:
    """Return an amount of memory in a form that `parse_used_memory` accepts."""
    return f"{size}b" if 0 < size < _MEBIBYTE else size


def parse_cpus(value: object) -> int:
    """Parse a number of CPUs into nano-CPUs."""
    text = get_source_text(value).strip()
    if isinstance(value, bool) or not _DECIMAL.fullmatch(text):
        raise invalid("E114", "expected a number of CPUs, such as 2 or 0.5")
    return parse_scaled_decimal(text, BILLION)


def serialize_cpus(value: int) -> str:
    """Format nano-CPUs as a decimal number of CPUs."""
    whole, rest = divmod(value, BILLION)
    return f"{whole}.{rest:09d}".rstrip("0").rstrip(".")


def parse_bandwidth(value: object) -> int:
    """Parse a bandwidth into bits per second."""
    parsed = _BANDWIDTH.fullmatch(value.strip()) if isinstance(value, str) else None
    if parsed is None:
        raise invalid("E114", "a bandwidth is a number with a unit, such as 500kbit or 10mbit")
    bits = parse_scaled_decimal(parsed[1], 1000 ** _BINARY[parsed[2].lower()])
    if bits == 0:
        raise invalid(
            "E105",
            "a bandwidth must be greater than 0",
            "to block all traffic, use loss: 100% or a partition",
        )
    return bits


def serialize_bandwidth(bits: int) -> str:
    """Format a bandwidth in the largest unit that represents it exactly."""
    for unit, factor in (("gbit", 10**9), ("mbit", 10**6), ("kbit", 10**3)):
        if bits % factor == 0:
            return f"{bits // factor}{unit}"
    return f"{bits}bit"


def parse_drift(value: object) -> int:
    """Parse a clock drift: `50ppm` or `-20ppm`."""
    # at -1000000ppm a clock would stand still
    parsed = re.fullmatch(r"(-\d{1,6}|\+?\d{1,7})\s*ppm", str(value).strip())
    if parsed is None:
        raise invalid("E114", "a drift is in parts per million, from -999999ppm to 9999999ppm")
    return int(parsed[1])


def parse_seed_range(text: str, *, start: int = 1, is_limited: bool = True) -> range:
    """Parse `A..B`, or `N` for N seeds from `start` on.

    If `is_limited`, refuse more than `MAX_RUNS` seeds. A search that keeps no results has no limit.
    """
    match = _SEEDS.fullmatch(text.strip())
    if match is None:
        raise invalid("E113", "expected N or A..B, such as 200 or 1001..2000")
    number = int(match[1])
    seeds = range(start, start + number) if match[2] is None else range(number, int(match[2]) + 1)
    if not seeds:
        raise invalid("E113", "expected at least one seed", "such as 1..200")
    if is_limited:
        _check_seed_count(seeds.stop - seeds.start)
    return seeds


def _check_seed_count(count: int) -> None:
    if count > MAX_RUNS:
        message = f"expected at most {MAX_RUNS:,} seeds, found {count:,}"
        raise invalid("E105", message, "split the range")


def parse_seeds(value: object) -> Seeds:
    """Parse the seeds in a file: a range (`1..200`), or a list of ranges and seeds."""
    if isinstance(value, list):
        ranges = [_parse_written_seeds(part, is_listed=True) for part in value]
    else:
        ranges = [_parse_written_seeds(value, is_listed=False)]
    if not ranges:
        raise invalid("E113", "expected at least one seed", "such as 1..200")
    _check_seed_count(sum(map(len, ranges)))
    return Seeds(tuple((seeds[0], seeds[-1]) for seeds in ranges))


def _parse_written_seeds(value: object, *, is_listed: bool) -> range:
    match = _SEEDS.fullmatch(get_source_text(value)) if not isinstance(value, bool) else None
    if match is None:
        raise invalid("E113", f"{describe_value(value)} is not a range of seeds", "such as 1..200")
    first, last = match.groups()
    if last is None and not is_listed:
        hint = f"write 1..{first} for a count, or {first}..{first} for only that seed"
        raise invalid("E113", f"expected a range of seeds such as 1..200, found {first}", hint)
    return parse_seed_range(f"{first}..{last or first}")


def serialize_seeds(value: Seeds) -> str | list[str]:
    """Format seeds as a range, or as a list of ranges."""
    parts = [f"{first}..{last}" for first, last in value.ranges]
    return parts[0] if len(parts) == 1 else parts


def _parse_string(value: object) -> str:
    if isinstance(value, str | int | float) and not isinstance(value, bool):
        return get_source_text(value)
    hint = f'quote it: "{str(value).lower()}"' if isinstance(value, bool) else ""
    raise invalid("E103", f"expected a string, found {describe_value(value)}", hint)


def _require_non_blank(value: str) -> str:
    if not value.strip():
        raise invalid("E103", "expected a string, found nothing")
    return value


def _parse_integer(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise invalid("E103", f"expected an integer, found {describe_value(value)}")
    return value


def _parse_boolean(value: object) -> bool:
    if not isinstance(value, bool):
        meant = {"on": "true", "yes": "true", "off": "false", "no": "false"}.get(str(value).lower())
        hint = f"did you mean '{meant}'?" if meant else ""
        raise invalid("E103", f"expected true or false, found {describe_value(value)}", hint)
    return value


def _parse_on_off(value: object) -> bool:
    return value == "on" if value in ("on", "off") else _parse_boolean(value)


def _serialize_clock_drift(value: int) -> str:
    return f"{value}ppm"


Share = Annotated[
    int,
    CustomSyntax(
        parse_percentage,
        format_percentage,
        {"type": "string", "pattern": r"^\s*\d+(\.\d+)?\s*%\s*$"},
    ),
]
"""The field type for a percentage, in millionths."""
CountOrShare = Annotated[
    int | Portion,
    CustomSyntax(
        parse_count_or_percentage,
        format_count_or_percentage,
        {"type": ["integer", "string"], "minimum": 0, "pattern": r"^\s*\d+(\.\d+)?\s*%\s*$"},
    ),
]
"""The field type for a count or a percentage."""
RateField = Annotated[
    Rate,
    CustomSyntax(
        parse_rate, serialize_rate, {"type": "string", "pattern": r"^\s*\d+\s*/\s*[smhd]\s*$"}
    ),
]
"""The field type for a request rate."""
MessageSize = Annotated[
    int,
    CustomSyntax(parse_memory, None, {"type": ["string", "integer"], "examples": ["512m", "4g"]}),
]
"""The field type for the size of a message, in bytes."""
Memory = Annotated[
    int,
    CustomSyntax(
        parse_used_memory,
        serialize_used_memory,
        {"type": ["string", "integer"], "examples": ["512m", "4g"]},
    ),
]
"""The field type for an amount of memory, in bytes. Below 1 MiB, it needs a unit."""
Cpus = Annotated[
    int,
    CustomSyntax(parse_cpus, serialize_cpus, {"type": ["string", "number"], "examples": [2, 0.5]}),
]
"""The field type for a number of CPUs, in nano-CPUs."""
Bandwidth = Annotated[
    int,
    CustomSyntax(parse_bandwidth, serialize_bandwidth, {"type": "string", "examples": ["10mbit"]}),
]
"""The field type for a bandwidth, in bits per second."""
Drift = Annotated[
    int,
    CustomSyntax(
        parse_drift, _serialize_clock_drift, {"type": "string", "examples": ["50ppm", "-20ppm"]}
    ),
]
"""The field type for a clock drift, in parts per million."""
SeedsField = Annotated[
    Seeds,
    CustomSyntax(
        parse_seeds,
        serialize_seeds,
        {"type": ["string", "array"], "examples": ["1..200"]},
    ),
]
"""The field type for ranges of seeds."""
AnyText = Annotated[
    str, BeforeValidator(_parse_string), WithJsonSchema({"type": ["string", "number"]})
]
"""The field type for a string that may be empty; a number is converted to its source text."""
Text = Annotated[AnyText, AfterValidator(_require_non_blank)]
"""The field type for a non-blank string."""
Count = Annotated[int, BeforeValidator(_parse_integer), Field(ge=0, le=1_000_000)]
"""The field type for a non-negative integer."""
Replicas = Annotated[int, BeforeValidator(_parse_integer), Field(ge=0, le=MAX_REPLICAS)]
"""The field type for a service's replica count."""
Positive = Annotated[int, BeforeValidator(_parse_integer), Field(ge=1, le=1_000_000_000)]
"""The field type for a positive integer."""
Integer = Annotated[int, BeforeValidator(_parse_integer), Field(ge=-(2**62), le=2**62)]
Flag = Annotated[bool, BeforeValidator(_parse_boolean)]
"""The field type for a strict boolean."""
Switch = Annotated[
    bool, BeforeValidator(_parse_on_off), WithJsonSchema({"enum": ["on", "off", True, False]})
]
"""The field type for a boolean that also accepts `on` and `off`."""
