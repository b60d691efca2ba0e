"""Parse decimal numbers: whole ones from untrusted text, and fractions without floating point.

Not here: amounts with units (`time.py`).
"""

from __future__ import annotations


def whole_number(text: str, maximum: int) -> int | None:
    """Parse decimal digits; None for any other text, and for numbers above `maximum`."""
    if not (text.isascii() and text.isdigit()):
        return None
    digits = text.lstrip("0") or "0"
    # `int` raises an error for thousands of digits
    number = int(digits) if len(digits) <= len(str(maximum)) else maximum + 1
    return number if number <= maximum else None


def scaled(text: str, factor: int) -> int:
    """Multiply a decimal number by a factor, without floating point; round down."""
    whole, _, fraction = text.partition(".")
    return int(whole or 0) * factor + int(fraction or 0) * factor // int(10 ** len(fraction))
