"""Reads and writes amounts: shares, rates, memory, processors, bandwidth.

    5%   0.25%        a share; without `%` it is an error
    50/s   10/m       a rate
    4g   512m         memory, in powers of 1024, as Compose and docker read it
    2   0.5           processors
    10mbit   1gbit    bandwidth, in powers of 1000, as networks are measured
    1..200            seeds

Values are integers: shares in millionths, processors in billionths, memory in bytes, bandwidth in
bits a second. Source of the memory syntax: docker/go-units size.go:RAMInBytes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Annotated, TypeAlias

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from simswarm.docker.values import MAX_REPLICAS
from simswarm.scenario.grammar.forms import CustomSyntax, describe, invalid, text_of
from simswarm.swarm.base.numerals import scaled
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
"""Requests per second; each one is simulated."""
MAX_RUNS = 1_000_000
"""The most seeds in a list, and the most runs in a sweep; each run's result is kept in memory."""
_PER = {"s": SECOND, "m": MINUTE, "h": HOUR, "d": 24 * HOUR}
_BINARY = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4, "p": 5}


class Rate(Value, frozen=True):
    """A number of requests in each period."""

    count: int
    per: Duration

    @property
    def interval(self) -> Duration:
        """The time between two requests, at least 1 ns."""
        return max(1, self.per // self.count)


class Portion(Value, frozen=True):
    """A share, where a plain number is a count."""

    millionths: Millionths


class Seeds(Value, frozen=True):
    """Seeds, as ranges with both ends included."""

    ranges: tuple[tuple[int, int], ...]

    def __iter__(self) -> Iterator[int]:
        for first, last in self.ranges:
            yield from range(first, last + 1)

    def __len__(self) -> int:
        return sum(last - first + 1 for first, last in self.ranges)


def share(value: object) -> Millionths:
    """Read a percentage into millionths."""
    found = _SHARE.fullmatch(value.strip()) if isinstance(value, str) else None
    if found is None:
        hint = ""
        if isinstance(value, int | float) and not isinstance(value, bool):
            hint = f"did you mean '{text_of(value)}%'?"
        raise invalid("E111", "a percentage needs a %, such as 5% or 0.1%", hint)
    millionths = scaled(found[1], WHOLE // 100)
    if millionths > WHOLE:
        raise invalid("E105", "a percentage of more than 100%")
    return millionths


def write_share(millionths: Millionths) -> str:
    """Millionths as a percentage."""
    whole, rest = divmod(millionths, WHOLE // 100)
    return f"{whole}.{rest:04d}".rstrip("0").rstrip(".") + "%"


def count_or_share(value: object) -> int | Portion:
    """Read `5` or `0.1%`."""
    if isinstance(value, float) or (isinstance(value, str) and "%" in value):
        return Portion(share(value))
    if isinstance(value, bool) or not isinstance(value, int):
        message = f"expected a whole number or a percentage, found {describe(value)}"
        raise invalid("E103", message, "such as 5 or 0.1%")
    if value < 0:
        raise invalid("E105", f"expected at least 0, found {value}")
    return value


def write_count_or_share(value: int | Portion) -> int | str:
    """Write a count as a number, and a share as a percentage."""
    return write_share(value.millionths) if isinstance(value, Portion) else value


def rate(value: object) -> Rate:
    """Read `50/s`."""
    found = _RATE.fullmatch(value.strip()) if isinstance(value, str) else None
    if found is None:
        hint = f"did you mean '{value}/s'?" if isinstance(value, int) else ""
        if isinstance(value, str) and "." in value:
            hint = "the number must be whole: write 30/m for 0.5/s"
        raise invalid("E112", "a rate is a number per time, such as 50/s or 10/m", hint)
    if int(found[1]) == 0:
        raise invalid("E105", "a rate of 0 sends no requests")
    if int(found[1]) * SECOND > MAX_RATE * _PER[found[2]]:
        hint = "a lower rate loses the same share of requests; lower any `capacity` in proportion"
        raise invalid("E105", f"a rate is at most {MAX_RATE}/s, found {found[0]}", hint)
    return Rate(int(found[1]), _PER[found[2]])


def write_rate(value: Rate) -> str:
    """Write a rate."""
    return f"{value.count}/{next(unit for unit, per in _PER.items() if per == value.per)}"


def memory(value: object) -> int:
    """Read an amount of memory into bytes."""
    found = _MEMORY.fullmatch(text_of(value).strip()) if not isinstance(value, bool) else None
    if found is None:
        raise invalid("E114", "an amount of memory is a number with a unit, such as 512m or 4g")
    size = scaled(found[1], 1024 ** _BINARY[(found[2] or "").lower()])
    if size > LARGEST:
        raise invalid("E105", "more memory than any machine has")
    return size


def cpus(value: object) -> int:
    """Read a number of processors into billionths."""
    text = text_of(value).strip()
    if isinstance(value, bool) or not _DECIMAL.fullmatch(text):
        raise invalid("E114", "a number of processors, such as 2 or 0.5")
    return scaled(text, BILLION)


def write_cpus(value: int) -> str:
    """Billionths as a decimal number."""
    whole, rest = divmod(value, BILLION)
    return f"{whole}.{rest:09d}".rstrip("0").rstrip(".")


def bandwidth(value: object) -> int:
    """Read a bandwidth into bits a second."""
    found = _BANDWIDTH.fullmatch(value.strip()) if isinstance(value, str) else None
    if found is None:
        raise invalid("E114", "a bandwidth is a number with a unit, such as 500kbit or 10mbit")
    bits = scaled(found[1], 1000 ** _BINARY[found[2].lower()])
    if bits == 0:
        raise invalid("E105", "a bandwidth of nothing", "use loss: 100%, or a partition")
    return bits


def write_bandwidth(bits: int) -> str:
    """Write a bandwidth in its largest exact unit."""
    for unit, factor in (("gbit", 10**9), ("mbit", 10**6), ("kbit", 10**3)):
        if bits % factor == 0:
            return f"{bits // factor}{unit}"
    return f"{bits}bit"


def parts_per_million(value: object) -> int:
    """Read a clock's drift: `50ppm` or `-20ppm`."""
    # at -1000000ppm a clock would stand still
    found = re.fullmatch(r"(-\d{1,6}|\+?\d{1,7})\s*ppm", str(value).strip())
    if found is None:
        raise invalid("E114", "a drift is in parts per million, such as 50ppm or -20ppm")
    return int(found[1])


def seeds(value: object) -> Seeds:
    """Read `1..200`, one seed, or a list of both."""
    parts = value if isinstance(value, list) else [value]
    found = tuple(_seed_range(part) for part in parts)
    if not found or any(first > last for first, last in found):
        raise invalid("E113", f"{describe(value)} holds no seed", "such as 1..200")
    if (count := sum(last - first + 1 for first, last in found)) > MAX_RUNS:
        message = f"expected at most {MAX_RUNS:,} seeds, found {count:,}"
        raise invalid("E105", message, "split the range")
    return Seeds(found)


def _seed_range(value: object) -> tuple[int, int]:
    match = _SEEDS.fullmatch(text_of(value)) if not isinstance(value, bool) else None
    if match is None:
        raise invalid("E113", f"{describe(value)} is no range of seeds", "such as 1..200")
    return int(match[1]), int(match[2] or match[1])


def write_seeds(value: Seeds) -> str | list[str]:
    """Seeds as they are written."""
    parts = [f"{first}..{last}" for first, last in value.ranges]
    return parts[0] if len(parts) == 1 else parts


def _text(value: object) -> str:
    if isinstance(value, str | int | float) and not isinstance(value, bool):
        return text_of(value)
    hint = f'quote it: "{str(value).lower()}"' if isinstance(value, bool) else ""
    raise invalid("E103", f"expected text, found {describe(value)}", hint)


def _not_empty(value: str) -> str:
    if not value.strip():
        raise invalid("E103", "expected text, found nothing")
    return value


def _whole(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int):
        raise invalid("E103", f"expected a whole number, found {describe(value)}")
    return value


def _flag(value: object) -> bool:
    if not isinstance(value, bool):
        meant = {"on": "true", "yes": "true", "off": "false", "no": "false"}.get(str(value).lower())
        hint = f"did you mean '{meant}'?" if meant else ""
        raise invalid("E103", f"expected true or false, found {describe(value)}", hint)
    return value


def _switch(value: object) -> bool:
    return value == "on" if value in ("on", "off") else _flag(value)


def _write_drift(value: int) -> str:
    return f"{value}ppm"


Share = Annotated[
    int,
    CustomSyntax(share, write_share, {"type": "string", "pattern": r"^\s*\d+(\.\d+)?\s*%\s*$"}),
]
"""A field that holds a share, in millionths."""
CountOrShare = Annotated[
    int | Portion,
    CustomSyntax(
        count_or_share,
        write_count_or_share,
        {"type": ["integer", "string"], "minimum": 0, "pattern": r"^\s*\d+(\.\d+)?\s*%\s*$"},
    ),
]
"""A field that holds a number of things, or a share of them."""
RateField = Annotated[
    Rate, CustomSyntax(rate, write_rate, {"type": "string", "pattern": r"^\s*\d+\s*/\s*[smhd]\s*$"})
]
"""A field that holds a rate."""
Memory = Annotated[
    int, CustomSyntax(memory, None, {"type": ["string", "integer"], "examples": ["512m", "4g"]})
]
"""A field that holds memory, in bytes."""
Cpus = Annotated[
    int, CustomSyntax(cpus, write_cpus, {"type": ["string", "number"], "examples": [2, 0.5]})
]
"""A field that holds processors, in billionths."""
Bandwidth = Annotated[
    int, CustomSyntax(bandwidth, write_bandwidth, {"type": "string", "examples": ["10mbit"]})
]
"""A field that holds a bandwidth, in bits a second."""
Drift = Annotated[
    int,
    CustomSyntax(
        parts_per_million, _write_drift, {"type": "string", "examples": ["50ppm", "-20ppm"]}
    ),
]
"""A field that holds a clock's drift, in parts per million."""
SeedsField = Annotated[
    Seeds,
    CustomSyntax(
        seeds, write_seeds, {"type": ["string", "integer", "array"], "examples": ["1..200"]}
    ),
]
"""A field that holds seeds."""
AnyText = Annotated[str, BeforeValidator(_text), WithJsonSchema({"type": ["string", "number"]})]
"""Some text, perhaps empty; a number is taken as it is written."""
Text = Annotated[AnyText, AfterValidator(_not_empty)]
"""Some text."""
Count = Annotated[int, BeforeValidator(_whole), Field(ge=0, le=1_000_000)]
"""A number of things."""
Replicas = Annotated[int, BeforeValidator(_whole), Field(ge=0, le=MAX_REPLICAS)]
"""A number of tasks of a service."""
Positive = Annotated[int, BeforeValidator(_whole), Field(ge=1, le=1_000_000_000)]
"""A number of things, at least one."""
Integer = Annotated[int, BeforeValidator(_whole), Field(ge=-(2**62), le=2**62)]
Flag = Annotated[bool, BeforeValidator(_flag)]
"""True or false."""
Switch = Annotated[
    bool, BeforeValidator(_switch), WithJsonSchema({"enum": ["on", "off", True, False]})
]
"""On or off."""
