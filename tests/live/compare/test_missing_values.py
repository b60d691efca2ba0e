"""A comparison doesn't claim that an unobserved event never happens."""

from simswarm.live.compare.evaluation import Row, _format_range, format_value
from simswarm.live.compare.facts import Name
from simswarm.live.validate.differences import _format_row


def test_a_missing_value_is_shown_as_not_seen():
    assert format_value(None) == _format_range([None, None]) == "not seen"


def test_validation_says_that_a_value_is_missing_only_in_one_phase():
    name = Name("api", "rollback", "timer")
    early = Row("update", name, (None,), "5", "different")
    late = Row("cut off w1", name, (1.0,), "not seen", "different")
    assert _format_row(early) == "api: rollback: not seen in this phase, simulated 5 s (at: update)"
    assert "1 s, simulated not seen in this phase (at: cut off w1)" in _format_row(late)
