"""After `audit --fix`, the scenario of `init` fails only for what the audit has announced."""

from __future__ import annotations

from random import Random

import pytest

from tests.advice.journeys import follow_audit, judge_failures
from tests.advice.stacks import generate_stack
from tests.searches import keep


@pytest.mark.slow
@pytest.mark.parametrize("number", keep(range(30), pinned=[3, 5]))
def test_a_run_with_the_fixes_brings_no_surprise(tmp_path, number):
    assert follow_audit(generate_stack(Random(number)), tmp_path).surprises == set()


@pytest.mark.parametrize(
    ("screen", "is_announced"),
    [
        ("Only you can decide:\n - api: replicas: 2\n", True),
        ("Only you can decide:\n - web: replicas: 2\n", False),
        ("What remains:\n - down until it returns: db (and so api)\n", False),
        ("What remains:\n - after a broken release, down until you roll back: api\n", False),
    ],
)
def test_a_screen_that_omits_a_cause_is_caught(screen, is_announced):
    loss = {"verdict": "fail", "cause": {"service": "api", "text": "api is down"}}
    result = {"turns": [{"flows": {"web": loss}, "services": {}}], "expectations": []}
    assert list(judge_failures(result, screen)) == [("web: api is down", is_announced)]
