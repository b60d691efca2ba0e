"""A user who obeys the hints gets a pass where one is possible, and never comes to harm."""

from __future__ import annotations

from functools import partial
from itertools import islice

import pytest

from simswarm.scenario.safe_changes import Safety
from tests.advice.obeying import obey_numbered_failures
from tests.advice.referrals import follow_numbered_referrals
from tests.advice.scenarios import build_scenario, generate_any_scenario, generate_stateless_release

pytestmark = pytest.mark.slow


def generate_outcomes(generate, count):
    return (outcome for _, _, outcome in islice(obey_numbered_failures(generate), count))


@pytest.mark.parametrize("count", [10, pytest.param(100, marks=pytest.mark.soak)])
def test_three_hints_repair_nine_of_ten_stateless_releases(count):
    outcomes = list(generate_outcomes(generate_stateless_release, count))
    assert [violation for outcome in outcomes for violation in outcome.violations] == []
    assert sum(outcome.is_repaired for outcome in outcomes) >= 0.9 * count


@pytest.mark.parametrize("count", [5, pytest.param(200, marks=pytest.mark.soak)])
def test_no_order_does_harm_or_repeats(count):
    outcomes = list(generate_outcomes(generate_any_scenario, count))
    assert [violation for outcome in outcomes for violation in outcome.violations] == []
    assert sum(bool(outcome.hints) for outcome in outcomes) >= count / 3


@pytest.mark.parametrize("count", [1, pytest.param(20, marks=pytest.mark.soak)])
def test_nine_of_ten_referrals_to_the_audit_lead_to_a_fix(count):
    referrals = islice(follow_numbered_referrals(), count)
    assert sum(has_helped for _, _, has_helped in referrals) >= 0.9 * count


@pytest.mark.parametrize(
    ("rule", "planted", "traits", "violation"),
    [
        ("list_start_first_risks", lambda *_, **__: [], ["data"], "two writers"),
        ("list_start_first_risks", lambda *_, **__: [], ["limit per node"], "a pending task"),
        ("choose_virtual_ip_label", lambda *_: "traefik.lbswarm", ["dnsrr"], "repeated"),
    ],
)
def test_planted_bad_advice_is_caught(monkeypatch, rule, planted, traits, violation):
    monkeypatch.setattr(Safety, rule, planted)
    outcomes = generate_outcomes(partial(build_scenario, traits=traits, event="release"), 20)
    assert any(found.startswith(violation) for outcome in outcomes for found in outcome.violations)
