"""A comparison doesn't claim that an unobserved event never happens."""

import pytest

from simswarm.live.compare.evaluation import Row, _format_range, format_value
from simswarm.live.compare.facts import Name, extract_facts
from simswarm.live.compare.history import History, TaskChange, TaskHistory
from simswarm.live.compare.phases import Phase
from simswarm.live.validate.differences import _format_row

WAIT = "replacement had to wait"


def test_a_missing_value_is_shown_as_not_seen():
    assert format_value(None) == _format_range([None, None]) == "not seen"


def test_validation_says_that_a_value_is_missing_only_in_one_phase():
    name = Name("api", "rollback", "timer")
    early = Row("update", name, (None,), "5", "different")
    late = Row("cut off w1", name, (1.0,), "not seen", "different")
    assert _format_row(early) == "api: rollback: not seen in this phase, simulated 5 s (at: update)"
    assert "1 s, simulated not seen in this phase (at: cut off w1)" in _format_row(late)


@pytest.mark.parametrize(
    ("changes", "waits"),
    [
        ([(6.0, "ready", "running"), (6.5, "running", "running")], [5.0]),
        ([(6.0, "ready", "running"), (6.5, "failed", "shutdown")], [5.0]),
        ([(1.5, "rejected", "ready"), (6.0, "rejected", "running")], []),
        ([(6.0, "preparing", "running"), (6.5, "rejected", "shutdown")], []),
        ([(1.5, "failed", "ready"), (6.0, "failed", "running")], []),
        ([(6.0, "ready", "running"), (6.01, "ready", "shutdown")], []),
    ],
    ids=["runs", "fails later", "rejected early", "rejected late", "fails early", "rolled back"],
)
def test_a_restart_delay_is_measured_only_if_polling_can_see_its_end(changes, waits):
    old = TaskHistory("web", "1", "a", 0.0, (TaskChange(1.0, "failed", "shutdown"),))
    states = (TaskChange(1.0, "new", "ready"), *(TaskChange(*change) for change in changes))
    new = TaskHistory("web", "1", "a", 1.0, states)
    history = History("run", (), (old, new), (), (), (), frozenset(), end=10.0)
    facts = extract_facts(history, Phase("update", 0.0, 0.0, 10.0), 10.0)
    assert [value for name, value in facts.items() if name.what == WAIT] == waits
