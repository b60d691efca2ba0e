"""Numbers are parsed up to a limit, however long the string is."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.numerals import parse_unsigned


@pytest.mark.parametrize(
    ("text", "number"),
    [
        *(("0", 0), ("007", 7), ("24", 24), ("25", None), ("100", None), ("0" * 5_000 + "24", 24)),
        *(("9" * 5_000, None), ("", None), ("-1", None), ("+1", None), ("1.0", None), ("٣", None)),
    ],
)
def test_digits_within_the_limit_are_a_number(text, number):
    assert parse_unsigned(text, 24) == number
