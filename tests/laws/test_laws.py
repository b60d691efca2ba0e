"""Verdicts obey the four laws in generated scenarios."""

from __future__ import annotations

import json
from collections import Counter
from random import Random

import pytest
from hypothesis import given, note, settings
from hypothesis import strategies as st

import simswarm
from simswarm.runner.expectations.checks import CHECKERS
from tests.laws.laws import LAWS
from tests.laws.scenarios import generate_scenario


@pytest.mark.parametrize("law", LAWS)
@pytest.mark.parametrize(
    "examples",
    [3, pytest.param(40, marks=pytest.mark.slow), pytest.param(2000, marks=pytest.mark.soak)],
)
def test_verdicts_obey_the_law(law, examples):
    @given(st.randoms(use_true_random=False))
    @settings(max_examples=examples)
    def check(random):
        scenario = generate_scenario(random)
        note(json.dumps(scenario))
        assert list(law(scenario, simswarm.run(scenario), random)) == []

    check()


@pytest.mark.slow
def test_generated_scenarios_decide_every_kind_of_expectation_both_ways():
    runs = (simswarm.run(generate_scenario(Random(number))) for number in range(100))
    results = [result for run in runs for result in run.expectations]
    for verdict in ("pass", "fail"):
        assert {result.kind for result in results if result.verdict == verdict} == set(CHECKERS)
    verdicts = Counter(result.verdict for result in results)
    assert verdicts["pass"] >= len(results) / 4
    assert verdicts["fail"] >= len(results) / 10
    assert verdicts["undecided"] <= len(results) / 20
