"""Parse decimal numbers: integers from untrusted input, and fractions without floating point.

Durations with units are parsed in `time.py`.
"""

from __future__ import annotations


def parse_unsigned(text: str, maximum: int) -> int | None:
    """Parse a non-negative integer. Return None if it is invalid or exceeds `maximum`."""
    if not (text.isascii() and text.isdigit()):
        return None
    digits = text.lstrip("0") or "0"
    # `int` raises an error for thousands of digits
    number = int(digits) if len(digits) <= len(str(maximum)) else maximum + 1
    return number if number <= maximum else None


def parse_scaled_decimal(text: str, factor: int) -> int:
    """Parse a decimal number and multiply it by `factor` in integer arithmetic, rounding down."""
    whole, _, fraction = text.partition(".")
    return int(whole or 0) * factor + int(fraction or 0) * factor // int(10 ** len(fraction))
