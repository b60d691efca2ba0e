"""A comparison doesn't claim that an unobserved event never happens."""

from simswarm.live.compare.evaluation import _format_range, format_value


def test_a_missing_value_is_shown_as_not_seen():
    assert format_value(None) == _format_range([None, None]) == "not seen"
