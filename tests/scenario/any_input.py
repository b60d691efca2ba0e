"""Checks that the loader accepts an arbitrary text, or refuses it with proper errors."""

from __future__ import annotations

from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import check, load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.codes import EXPLANATIONS


def outcome(text: str) -> Scenario | ScenarioErrors:
    try:
        return load_scenario(text)
    except ScenarioErrors as errors:
        return errors


def judge(text: str) -> None:
    text = text if "\n" in text else text + "\n"
    problems = check(text)
    for problem in problems:
        assert problem.code in EXPLANATIONS
        assert problem.line >= 1
        assert problem.column >= 1
        assert problem.message
        assert problem.text()
    loaded = outcome(text)
    if isinstance(loaded, ScenarioErrors) and "is a stack file" in loaded.problems[0].message:
        return  # `check` judges it as what it is
    is_wrong = isinstance(loaded, ScenarioErrors)
    assert is_wrong == any(problem.is_error for problem in problems)
    if isinstance(loaded, Scenario):
        assert load_scenario(format_locked_scenario(loaded)) == loaded
