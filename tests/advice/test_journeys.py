"""The hints lead from `simswarm init` to a pass within three runs, without a changed limit."""

from __future__ import annotations

from random import Random

import pytest

from tests.advice.journeys import follow_hints, is_good_enough
from tests.advice.orders import find_violations, list_orders
from tests.advice.stacks import generate_stack


@pytest.mark.slow
@pytest.mark.parametrize(
    ("number", "obeyed"),
    [
        pytest.param(5, ["audit"], id="unpinned database"),
        pytest.param(
            3, ["replicas", "label"], id="single replicas behind Traefik", marks=pytest.mark.soak
        ),
    ],
)
def test_the_hints_lead_from_init_to_a_pass(tmp_path, number, obeyed):
    journey = follow_hints(generate_stack(Random(number)), tmp_path, seeds=[6])
    assert (journey.failure, journey.further_failure, journey.violations) == (None, None, [])
    assert journey.obeyed == obeyed


@pytest.mark.soak
def test_all_stacks_pass_within_three_runs(tmp_path_factory):
    journeys = [
        follow_hints(generate_stack(Random(number)), tmp_path_factory.mktemp(f"stack{number}-"))
        for number in range(30)
    ]
    assert [violation for journey in journeys for violation in journey.violations] == []
    assert is_good_enough(journeys), "to see the reasons, run: python -m tests.advice journeys"


@pytest.mark.parametrize(
    ("hints", "violation"),
    [
        ([], "a failure has no hint"),
        (["To accept it, raise the limit at scenario.yaml:5."], "a hint leaves a limit to guess"),
        (["Set `replicas: 2` for web and 3 more."], "an order is incomplete"),
        (["Set `replicas: 2` for web.", "Set `replicas: 2` for api."], "an order is repeated"),
    ],
)
def test_planted_bad_wording_is_caught(hints, violation):
    (found,) = find_violations(hints, list_orders(hints, ["web", "api"]))
    assert found.startswith(violation)
