"""Parse whole numbers from untrusted text, for which `int` refuses thousands of digits.

Not here: amounts with units (`time.py`).
"""

from __future__ import annotations


def whole_number(text: str, maximum: int) -> int | None:
    """Parse decimal digits; None for any other text, and for numbers above `maximum`."""
    if not (text.isascii() and text.isdigit()):
        return None
    digits = text.lstrip("0") or "0"
    number = int(digits) if len(digits) <= len(str(maximum)) else maximum + 1
    return number if number <= maximum else None
