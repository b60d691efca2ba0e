"""Formats times, durations, sizes and strings as Docker does, and sorts names in natural order.

Source: docker/go-units (HumanDuration, BytesSize), docker/cli cli/command/formatter (Ellipsis),
fvbommel/sortorder (NaturalLess).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from functools import lru_cache

from simswarm.swarm.base.time import HOUR, MINUTE, SECOND, Duration, Instant

SHORT_ID = 12
_RFC3339 = re.compile(r"(\d+-\d+-\d+T\d+:\d+:\d+)(?:\.(\d{1,9}))?Z")


def format_api_timestamp(instant: Instant) -> str:
    """Format a timestamp as the Engine API does: RFC 3339, without trailing zeros."""
    seconds, rest = divmod(instant, SECOND)
    fraction = f".{rest:09}".rstrip("0") if rest else ""
    return f"{_format_date_and_time(seconds)}{fraction}Z"


@lru_cache(maxsize=1024)
def _format_date_and_time(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%S")


def format_log_time(instant: Instant) -> str:
    """Format a timestamp as logs and events do: RFC 3339 with nine fractional digits."""
    seconds, rest = divmod(instant, SECOND)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%dT%H:%M:%S}.{rest:09}Z"


def parse_rfc3339(text: str) -> Instant:
    """Parse an RFC 3339 timestamp in UTC. Return 0 if the string has another format."""
    match = _RFC3339.fullmatch(text)
    if match is None:
        return 0
    whole = datetime.fromisoformat(f"{match[1]}+00:00")
    return int(whole.timestamp()) * SECOND + int((match[2] or "0").ljust(9, "0"))


def format_pretty_time(text: str) -> str:
    """Convert an API timestamp to the format of `inspect --pretty`."""
    return format_go_time(text).replace("UTC", "utc")


def format_go_time(text: str) -> str:
    """Convert an API timestamp to Go's default time format."""
    match = _RFC3339.fullmatch(text)
    if match is None:
        return text
    fraction = f".{match[2]}" if match[2] else ""
    return f"{match[1].replace('T', ' ')}{fraction} +0000 UTC"


def format_human_duration(duration: Duration) -> str:
    """Format an approximate, human-readable duration, such as `About a minute`."""
    seconds = duration // SECOND
    minutes = duration // MINUTE
    hours = (duration + HOUR // 2) // HOUR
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


def format_time_ago(text: str, now: Instant) -> str:
    """Format an API timestamp relative to `now`, such as `5 minutes ago`."""
    return f"{format_human_duration(now - parse_rfc3339(text))} ago"


def format_size(amount: int) -> str:
    """Format a number of bytes in binary units, with at most four significant digits."""
    value = float(amount)
    unit = 0
    while value >= 1024 and unit < 5:
        value = value / 1024
        unit = unit + 1
    return f"{value:.4g}{('B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB')[unit]}"


def format_go_duration(duration: Duration) -> str:
    """Format a duration as Go does: `1h0m0s`, `5s`, `1.5s`, `250ms`."""
    if duration == 0:
        return "0s"
    if duration < SECOND:
        for scale, unit in ((1_000_000, "ms"), (1_000, "µs"), (1, "ns")):
            if duration >= scale:
                return f"{_format_decimal(duration, scale)}{unit}"
    hours, rest = divmod(duration, HOUR)
    minutes, rest = divmod(rest, MINUTE)
    text = f"{_format_decimal(rest, SECOND)}s"
    if hours or minutes:
        text = f"{minutes}m{text}"
    return f"{hours}h{text}" if hours else text


def _format_decimal(value: int, scale: int) -> str:
    whole, rest = divmod(value, scale)
    digits = len(str(scale)) - 1
    return f"{whole}.{rest:0{digits}}".rstrip("0") if rest else str(whole)


def format_optional_line(template: str, value: object) -> list[str]:
    """Return a list with one formatted line, or an empty list if `value` is empty."""
    return [template.format(value)] if value else []


def add_title_line(title: str, lines: Iterable[str]) -> list[str]:
    """Return `lines` preceded by a title, or an empty list if there are no lines."""
    body = list(lines)
    return [title, *body] if body else []


def format_label_lines(title: str, labels: Mapping[str, str], prefix: str = " - ") -> list[str]:
    """Format labels for `inspect --pretty`, sorted by key. An empty value is shown without `=`."""
    texts = (f"{key}={value}" if value else key for key, value in sorted(labels.items()))
    return add_title_line(title, (prefix + text for text in texts))


def truncate_with_ellipsis(text: str, length: int) -> str:
    """Truncate a string to at most `length` characters, ending it with `…` if it was cut."""
    return text if len(text) <= length else text[: length - 1] + "…"


def natural_sort_key(name: str) -> tuple[tuple[int, int, str], ...]:
    """Return a sort key that puts `web2` before `web10`."""
    pieces = re.findall(r"\d+|\D+", name)
    return tuple((0, int(piece), piece) if piece.isdecimal() else (1, 0, piece) for piece in pieces)


def strip_image_digest(image: str) -> str:
    """Drop the digest of an image that has a tag."""
    name, at, _ = image.partition("@")
    return name if at and ":" in name.rpartition("/")[2] else image
