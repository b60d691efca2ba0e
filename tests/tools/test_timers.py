"""Timers follow their rules, and a wrong rule is noticed."""

from dataclasses import replace

import pytest

from tools.timers import TIMERS, compare_with_rule, run_chunk, split_share, unknown_down


@pytest.mark.slow
@pytest.mark.parametrize("number", range(len(TIMERS)))
def test_timer_follows_its_rule(number: int) -> None:
    assert compare_with_rule(run_chunk(number, range(1, 13)), TIMERS[number])["follows"]


@pytest.mark.slow
def test_timer_that_follows_another_rule_is_caught() -> None:
    values = run_chunk(0, range(1, 13))
    assert not compare_with_rule(values, replace(TIMERS[0], rule=unknown_down))["follows"]
    assert not compare_with_rule([value + 4 for value in values], TIMERS[0])["follows"]
    restarts = run_chunk(3, [1])
    assert not compare_with_rule([value + 0.1 for value in restarts], TIMERS[3])["follows"]


def test_one_first_vote_in_ten_is_refused() -> None:
    assert split_share() == pytest.approx(0.1, abs=0.01)
