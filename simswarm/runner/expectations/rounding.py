"""Formats measured values so that rounding doesn't contradict the verdict."""

from __future__ import annotations

from typing import Literal

from simswarm.swarm.base.time import SECOND, Duration


def format_near_limit(
    value: float,
    limit: float,
    *,
    is_minimum: bool = False,
    digits: int = 1,
    notation: Literal["f", "g"] = "f",
) -> str:
    """Format a value with enough digits to show whether it violates its limit.

    Args:
        value: The measured value.
        limit: The highest allowed value, or with `is_minimum` the lowest.
        is_minimum: True if values below the limit violate it.
        digits: The precision to use if it is sufficient.
        notation: `f` if `digits` counts decimal places, `g` if it counts significant digits.
    """

    def is_violation(number: float) -> bool:
        return number < limit if is_minimum else number > limit

    while True:
        text = f"{value:.{digits}{notation}}"
        if is_violation(float(text)) == is_violation(value):
            return text
        digits += 1


def format_seconds_near_limit(span: Duration, limit: Duration, *, is_minimum: bool = False) -> str:
    """Format a measured duration that has a limit, such as `14.2 s` or `45.004 s`."""
    return f"{format_near_limit(span / SECOND, limit / SECOND, is_minimum=is_minimum)} s"


def format_time_margin(margin: Duration) -> str:
    """Format the distance of a duration from its limit; a violation never rounds to zero."""
    return format_seconds_near_limit(margin, 0, is_minimum=True)
