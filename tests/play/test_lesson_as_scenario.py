"""Tests for a lesson file that is passed where a scenario is expected."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.files.problems import ScenarioErrors
from simswarm.play.lessons.loading import SHIPPED_DIRECTORY


def test_running_a_lesson_names_the_command_that_plays_it() -> None:
    path = SHIPPED_DIRECTORY / "06-rolling-updates.yaml"
    with pytest.raises(ScenarioErrors) as caught:
        simswarm.run(path)
    (problem,) = caught.value.problems
    assert problem.message == "this is a lesson, not a scenario"
    assert "simswarm play --lesson" in str(caught.value)


def test_a_scenario_with_a_stray_steps_key_is_not_taken_for_a_lesson() -> None:
    with pytest.raises(ScenarioErrors, match="the format version is missing"):
        simswarm.run("cluster: {managers: 1}\nsteps: []\n")
