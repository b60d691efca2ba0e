"""Parse dates of docker's flags, such as `--since`.

Source: moby api/types/time/timestamp.go, Go's time.
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime

from simswarm.docker.flags import BadValue
from simswarm.docker.values import duration
from simswarm.swarm.base.time import SECOND, Instant

_LAYOUT = (("2006", 4), ("-01", 2), ("-02", 2), ("T15", 2), (":04", 2), (":05", 2))
"""The parts of a date in Go's layout, with their numbers of digits."""
_LIMITS = (("month", 12), ("day", 31), ("hour", 23), ("minute", 59), ("second", 59))
_DATE = re.compile(r"(.*?)(?:\.([0-9]+))?(Z|[+-][0-9]{2}:[0-9]{2})?", re.DOTALL)
_SECONDS = re.compile(r"([0-9]{1,18})(?:\.([0-9]*))?")
LATEST: Instant = 2**62
"""Later instants are cut to this one."""


def parse_timestamp(text: str, now: Instant) -> Instant:
    """Parse a date, a duration before `now`, or seconds since 1970.

    Raises:
        BadValue: it is none of them.
    """
    if text != "0":
        with suppress(BadValue):
            return (now - duration(text)) // SECOND * SECOND
    if "-" in text:
        return _of_date(text)
    found = _SECONDS.fullmatch(text)
    if found is None:
        raise BadValue(f'failed to parse value as time or duration: "{text}"')
    return min(int(found[1]) * SECOND + _billionths(found[2]), LATEST)


def _of_date(text: str) -> Instant:
    found = _DATE.fullmatch(text)
    assert found is not None, "anything is a date to this pattern"
    parts = _parts(text, found[1])
    for (name, most), value in zip(_LIMITS, parts[1:], strict=False):
        if value > most or (value == 0 and name in ("month", "day")):
            raise BadValue(f'parsing time "{text}": {name} out of range')
    year, month, day, *time = parts
    try:
        moment = datetime.fromisoformat(f"{year:04}-{month:02}-{day:02}T00:00:00{found[3] or 'Z'}")
    except ValueError:
        raise BadValue(f'parsing time "{text}": day out of range') from None
    seconds = sum(value * unit for value, unit in zip(time, (3600, 60, 1), strict=False))
    return min((int(moment.timestamp()) + seconds) * SECOND + _billionths(found[2]), LATEST)


def _parts(text: str, date: str) -> list[int]:
    """Parse the numbers of a date that has all parts that docker expects."""
    layout = _LAYOUT[: 4 + min(date.count(":"), 2)] if "T" in date else _LAYOUT[:3]
    parts, at = [], 0
    for name, digits in layout:
        sign = name[:-2] if len(name) == 3 else ""
        if sign and date[at : at + 1] == sign:
            at, name = at + 1, name[1:]
        number = date[at : at + digits]
        if len(number) < digits or not (number.isascii() and number.isdecimal()):
            whole = "".join(part for part, _ in layout)
            wrong = f'cannot parse "{date[at:]}" as "{name}"'
            raise BadValue(f'parsing time "{text}" as "{whole}": {wrong}')
        parts.append(int(number))
        at += digits
    if at < len(date):
        raise BadValue(f'parsing time "{text}": extra text: "{date[at:]}"')
    return parts


def _billionths(digits: str | None) -> int:
    return int((digits or "0")[:9].ljust(9, "0"))
