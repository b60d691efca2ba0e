"""Parses the timestamps that Docker CLI flags such as `--since` accept.

Source: moby api/types/time/timestamp.go, Go's time.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime

from simswarm.docker.flags import BadValue
from simswarm.docker.values import parse_duration
from simswarm.swarm.base.time import SECOND, Instant

_LAYOUT = (("2006", 4), ("-01", 2), ("-02", 2), ("T15", 2), (":04", 2), (":05", 2))
"""The parts of a date in Go's layout, with their numbers of digits."""
_LIMITS = (("month", 12), ("day", 31), ("hour", 23), ("minute", 59), ("second", 59))
_DATE = re.compile(r"(.*?)(?:\.([0-9]+))?(Z|[+-][0-9]{2}:[0-9]{2})?", re.DOTALL)
_SECONDS = re.compile(r"([0-9]{1,18})(?:\.([0-9]*))?")
LATEST: Instant = 2**62
"""The largest timestamp; later times are clamped to it."""


def parse_timestamp(text: str, now: Instant) -> Instant:
    """Parse a date, a duration before `now`, or seconds since 1970.

    Raises:
        BadValue: The string has none of these forms.
    """
    if text != "0":
        with suppress(BadValue):
            return (now - parse_duration(text)) // SECOND * SECOND
    if "-" in text:
        return _parse_date(text)
    match = _SECONDS.fullmatch(text)
    if match is None:
        raise BadValue(f'failed to parse value as time or duration: "{text}"')
    return min(int(match[1]) * SECOND + _fraction_to_nanoseconds(match[2]), LATEST)


def _parse_date(text: str) -> Instant:
    match = _DATE.fullmatch(text)
    assert match is not None, "expected the date pattern to match any string"
    parts = _parse_date_components(text, match[1])
    for (name, maximum), value in zip(_LIMITS, parts[1:], strict=False):
        if value > maximum or (value == 0 and name in ("month", "day")):
            raise BadValue(f'parsing time "{text}": {name} out of range')
    year, month, day, *time = parts
    try:
        moment = datetime.fromisoformat(f"{year:04}-{month:02}-{day:02}T00:00:00{match[3] or 'Z'}")
    except ValueError:
        raise BadValue(f'parsing time "{text}": day out of range') from None
    seconds = sum(value * unit for value, unit in zip(time, (3600, 60, 1), strict=False))
    return min(
        (int(moment.timestamp()) + seconds) * SECOND + _fraction_to_nanoseconds(match[2]), LATEST
    )


def _parse_date_components(text: str, date: str) -> list[int]:
    """Parse the numeric components of a date, using the layout that Docker selects for it."""
    layout = _LAYOUT[: 4 + min(date.count(":"), 2)] if "T" in date else _LAYOUT[:3]
    parts = []
    position = 0
    for name, digits in layout:
        sign = name[:-2] if len(name) == 3 else ""
        if sign and date[position : position + 1] == sign:
            position = position + 1
            name = name[1:]
        number = date[position : position + digits]
        if len(number) < digits or not (number.isascii() and number.isdecimal()):
            full_layout = "".join(part for part, _ in layout)
            reason = f'cannot parse "{date[position:]}" as "{name}"'
            raise BadValue(f'parsing time "{text}" as "{full_layout}": {reason}')
        parts.append(int(number))
        position += digits
    if position < len(date):
        raise BadValue(f'parsing time "{text}": extra text: "{date[position:]}"')
    return parts


def _fraction_to_nanoseconds(digits: str | None) -> int:
    return int((digits or "0")[:9].ljust(9, "0"))
