"""The scenarios that come along hold what they say, and say where they come from."""

from __future__ import annotations

import re

import pytest

import simswarm
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import shipped_folder, shipped_scenarios

SHIPPED = shipped_scenarios()


@pytest.mark.parametrize("name", SHIPPED)
def test_all_that_is_expected_holds(name):
    run = simswarm.run(SHIPPED[name])
    wrong = [e for e in run.result["expectations"] if e["verdict"] != "pass"]
    assert run.verdict == "pass", wrong
    assert run.result["expectations"]


def test_lessons_are_numbered_without_gaps_and_ask_one_question():
    lessons = sorted(shipped_folder().glob("teaching/[0-9]*.yaml"))
    assert [int(path.name[:2]) for path in lessons] == list(range(1, len(lessons) + 1))
    for path in lessons:
        lesson = load_scenario(path)
        assert lesson.question.endswith("?"), path.name
        assert lesson.look_for, path.name


def test_incidents_cite_where_they_happened():
    for path in shipped_folder().glob("incidents/*.yaml"):
        assert re.match(r"# (moby|docker|hashicorp)/\w+#\d+", path.read_text()), path.name
