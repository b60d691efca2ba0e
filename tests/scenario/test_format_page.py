"""The page on the format is complete: every key, action, target word and code is on it."""

from __future__ import annotations

import re
from typing import get_args

import pytest
from pydantic import BaseModel

from simswarm.runner.expectations.checks import CHECKERS
from simswarm.runner.faults.forms import FORMS
from simswarm.scenario.grammar.targets import WORDS
from simswarm.scenario.loading.load import check
from simswarm.scenario.model import Cluster, Nemesis, Scenario
from simswarm.scenario.model.actions import ClockFault, Crash, DiskFault, LinkFault, Slow, Update
from simswarm.scenario.model.cluster import Link, NodeSettings, RaftTuning
from simswarm.scenario.model.event import ACTIONS, TRIGGERS
from simswarm.scenario.model.expect import KINDS, Check, Expectation
from simswarm.scenario.text.codes import EXPLANATIONS
from tests.paths import ROOT
from tests.scenario.places import EXAMPLES

PAGE = (ROOT / "docs/reference/scenario-format.md").read_text()


def keys(*models) -> list[str]:
    return [field.alias or name for model in models for name, field in model.model_fields.items()]


def test_every_key_action_and_word_is_on_the_page():
    names = keys(Scenario, Cluster, NodeSettings, RaftTuning, Link, Update)
    names += keys(Nemesis, Crash, Slow, LinkFault, DiskFault, ClockFault)
    names += [*ACTIONS, *TRIGGERS, *WORDS, *FORMS]
    assert [name for name in names if name not in PAGE] == []


@pytest.mark.parametrize("kind", KINDS)
def test_every_key_of_an_expectation_is_in_its_row(kind):
    section = PAGE.split("\n## Expectations")[1].split("\n## ")[0]
    row = next(line for line in section.split("\n") if re.match(rf"\| .*`{kind}`.* \|", line))
    model = next(iter(get_args(Expectation.model_fields[kind].annotation)), None)
    names = keys(model) if isinstance(model, type) and issubclass(model, BaseModel) else []
    assert [name for name in names if f"`{name}" not in row] == []


def test_every_expectation_has_a_checker_and_is_in_the_union():
    assert set(CHECKERS) == set(KINDS)
    types = [get_args(Expectation.model_fields[kind].annotation)[0] for kind in KINDS]
    models = {model for model in get_args(Check) if issubclass(model, BaseModel)}
    assert {model for model in types if isinstance(model, type)} == models


def test_every_code_is_on_the_page_with_its_meaning():
    rows = [
        f"| `{code}` | {text.replace('|', chr(92) + '|')} |" for code, text in EXPLANATIONS.items()
    ]
    assert [row for row in rows if row not in PAGE] == []


@pytest.mark.parametrize("number", range(1, PAGE.count("```yaml\n") + 1))
def test_the_examples_of_the_page_check(tmp_path, number):
    example = PAGE.split("```yaml\n")[number].split("```")[0]
    stack = EXAMPLES / "docker-stack.yml"
    path = tmp_path / "example.yaml"
    (tmp_path / "production.env").touch()
    example = example if "simswarm: 1" in example else f"simswarm: 1\n{example}"
    path.write_text(example.replace("./docker-stack.yml", str(stack)))
    assert [problem for problem in check(path) if problem.is_error] == []
