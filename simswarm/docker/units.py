"""Times, sizes, ids and long texts as docker writes them, and the order in which it lists names.

Source: docker/go-units (HumanDuration, BytesSize), docker/cli cli/command/formatter (Ellipsis),
fvbommel/sortorder (NaturalLess).
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache

from simswarm.swarm.base.time import HOUR, MINUTE, SECOND, Duration, Instant

SHORT_ID = 12
_MOMENT = re.compile(r"(\d+-\d+-\d+T\d+:\d+:\d+)(?:\.(\d{1,9}))?Z")


def moment(instant: Instant) -> str:
    """Write an instant as the API does: RFC 3339, without trailing zeros."""
    seconds, rest = divmod(instant, SECOND)
    fraction = f".{rest:09}".rstrip("0") if rest else ""
    return f"{_whole_seconds(seconds)}{fraction}Z"


@lru_cache(maxsize=1024)
def _whole_seconds(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%S")


def log_time(instant: Instant) -> str:
    """Write an instant as logs and events do: RFC 3339 with nine digits."""
    seconds, rest = divmod(instant, SECOND)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{rest:09}Z"


def parse_rfc3339(text: str) -> Instant:
    """Parse an instant that `moment` wrote."""
    found = _MOMENT.fullmatch(text)
    if found is None:
        return 0
    whole = datetime.fromisoformat(f"{found[1]}+00:00")
    return int(whole.timestamp()) * SECOND + int((found[2] or "0").ljust(9, "0"))


def pretty_time(text: str) -> str:
    """Convert an instant of the API to the form of `inspect --pretty`."""
    return go_time(text).replace("UTC", "utc")


def go_time(text: str) -> str:
    """Convert an instant of the API to the form in which Go prints it."""
    found = _MOMENT.fullmatch(text)
    if found is None:
        return text
    fraction = f".{found[2]}" if found[2] else ""
    return f"{found[1].replace('T', ' ')}{fraction} +0000 UTC"


def human_duration(duration: Duration) -> str:
    """Write a duration roughly: `About a minute`."""
    seconds, minutes, hours = duration // SECOND, duration // MINUTE, (duration + HOUR // 2) // HOUR
    if seconds < 1:
        return "Less than a second"
    if seconds < 60:
        return f"{seconds} second{'' if seconds == 1 else 's'}"
    if minutes < 60:
        return "About a minute" if minutes == 1 else f"{minutes} minutes"
    for limit, size, unit in ((48, 1, "hours"), (336, 24, "days"), (1440, 168, "weeks")):
        if hours < limit:
            return "About an hour" if hours == 1 else f"{hours // size} {unit}"
    if hours < 17520:
        return f"{hours // 720} months"
    return f"{duration // HOUR // 24 // 365} years"


def ago(text: str, now: Instant) -> str:
    """Write roughly how long ago an instant of the API was."""
    return f"{human_duration(now - parse_rfc3339(text))} ago"


def size(amount: int) -> str:
    """Write an amount of memory in powers of 1024, with four digits at most."""
    value, unit = float(amount), 0
    while value >= 1024 and unit < 5:
        value, unit = value / 1024, unit + 1
    return f"{value:.4g}{('B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB')[unit]}"


def go_duration(duration: Duration) -> str:
    """Write a duration as Go does: `1h0m0s`, `5s`, `1.5s`, `250ms`."""
    if duration == 0:
        return "0s"
    if duration < SECOND:
        for scale, unit in ((1_000_000, "ms"), (1_000, "µs"), (1, "ns")):
            if duration >= scale:
                return f"{_decimal(duration, scale)}{unit}"
    hours, rest = divmod(duration, HOUR)
    minutes, rest = divmod(rest, MINUTE)
    text = f"{_decimal(rest, SECOND)}s"
    if hours or minutes:
        text = f"{minutes}m{text}"
    return f"{hours}h{text}" if hours else text


def _decimal(value: int, scale: int) -> str:
    whole, rest = divmod(value, scale)
    digits = len(str(scale)) - 1
    return f"{whole}.{rest:0{digits}}".rstrip("0") if rest else str(whole)


def optional(form: str, value: object) -> list[str]:
    """Return a line with this value, or none if it is empty."""
    return [form.format(value)] if value else []


def titled(title: str, lines: Iterable[str]) -> list[str]:
    """Return lines under a title, or nothing if there are none."""
    found = list(lines)
    return [title, *found] if found else []


def ellipsis(text: str, length: int) -> str:
    """Truncate a text to at most `length` characters."""
    return text if len(text) <= length else text[: length - 1] + "…"


def natural_sort_key(name: str) -> tuple[tuple[int, int, str], ...]:
    """Return a sort key that puts `web2` before `web10`."""
    pieces = re.findall(r"\d+|\D+", name)
    return tuple((0, int(one), one) if one.isdecimal() else (1, 0, one) for one in pieces)


def plain_image(image: str) -> str:
    """Drop the digest of an image that has a tag."""
    name, at, _ = image.partition("@")
    return name if at and ":" in name.rpartition("/")[2] else image
