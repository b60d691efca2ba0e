"""Validates numbers, sizes and booleans in option strings the way dockerd does.

Source: Go's strconv; docker/go-units (size.go).
"""

from __future__ import annotations

import re

NOT_AN_INTEGER = 'strconv.Atoi: parsing "{}": invalid syntax'
NOT_A_BOOLEAN = 'strconv.ParseBool: parsing "{}": invalid syntax'
NOT_A_SIZE = "invalid size: '{}'"
TRUE = ("1", "t", "T", "true", "TRUE", "True")
BOOLEANS = (*TRUE, "0", "f", "F", "false", "FALSE", "False")


def is_integer(text: str) -> bool:
    """Return True if the string is an integer with an optional sign."""
    return re.fullmatch(r"[-+]?[0-9]{1,19}", text) is not None


def is_valid_size_string(text: str) -> bool:
    """Return True if some engine version accepts the string as a size: `10m`, `1.5 GiB`."""
    return re.fullmatch(r"(?i)\+?[0-9.]*[0-9.](e[0-9]+)? ?[kmgtp]?i?b?", text) is not None
