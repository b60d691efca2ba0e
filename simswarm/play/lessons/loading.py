"""Load lesson files, and report a teacher's mistakes with their line and column.

A lesson is untrusted input. It has no key that refers to a real file, and its commands run in the
playground's in-memory shell.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from pathlib import Path

from pydantic import ValidationError

from simswarm.files.problems import Problem, ScenarioErrors, did_you_mean, sort_problems
from simswarm.files.yamltext import Document
from simswarm.play.lessons.model import Lesson
from simswarm.printable import escape_for_single_line
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import Names, find_condition_errors
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.files import read_text
from simswarm.scenario.text.translate import Translator
from simswarm.swarm.base.errors import ScenarioError

SHIPPED_DIRECTORY = Path(__file__).parent / "shipped"


def load_shipped_lessons() -> Sequence[Lesson]:
    """Load the lessons that are part of simswarm, in the order in which to take them."""
    return [_load_file(path) for path in _list_shipped_files().values()]


def load_lesson(name_or_path: str) -> Lesson:
    """Load a shipped lesson by its name, or a lesson file by its path.

    Raises:
        ScenarioError: There is no such lesson, or the file is invalid.
    """
    shipped = _list_shipped_files()
    if name_or_path in shipped:
        return _load_file(shipped[name_or_path])
    path = Path(name_or_path)
    if name_or_path == path.stem and not path.is_file():
        hint = did_you_mean(name_or_path, shipped) or f"lessons: {', '.join(shipped)}"
        raise ScenarioError(f"there is no lesson '{escape_for_single_line(name_or_path)}'; {hint}")
    return _load_file(path)


def _list_shipped_files() -> dict[str, Path]:
    return {_derive_name(path): path for path in sorted(SHIPPED_DIRECTORY.glob("*.yaml"))}


def _derive_name(path: Path) -> str:
    return re.sub(r"^\d+-(?=.)", "", path.stem)


def _load_file(path: Path) -> Lesson:
    document = Document(*read_text(path))
    if not isinstance(document.data, dict):
        hint = "it needs the keys title, question, steps and conclusion"
        raise ScenarioErrors([document.problem("E103", "a lesson is a YAML mapping", (), hint)])
    data = {"name": _derive_name(path), **document.data}
    try:
        lesson = Lesson.model_validate(data)
    except ValidationError as error:
        problems = Translator(document, (), Lesson, data).problems(error)
        raise ScenarioErrors(sort_problems(problems)) from None
    scenario = lesson.load_scenario(seed=1)
    nodes = tuple(machine.name for machine in scenario.cluster.machines)
    problems = [
        *_find_unknown_nodes(lesson, nodes, document),
        *_find_condition_errors(lesson, scenario, nodes, document),
    ]
    if problems:
        raise ScenarioErrors(sort_problems(problems))
    return lesson


def _find_unknown_nodes(
    lesson: Lesson, nodes: Sequence[str], document: Document
) -> Iterator[Problem]:
    for index, step in enumerate(lesson.steps):
        for keys, node in ((("node",), step.node), (("done_when", "node"), step.done_when.node)):
            if node is not None and node not in nodes:
                message = f"there is no node '{node}'"
                hint = f"nodes: {', '.join(nodes)}"
                yield document.problem("E132", message, ("steps", index, *keys), hint)


def _find_condition_errors(
    lesson: Lesson, scenario: Scenario, nodes: tuple[str, ...], document: Document
) -> Iterator[Problem]:
    reading = Reading(scenario, document, document.data, stacks=())
    for index, step in enumerate(lesson.steps):
        if (condition := step.done_when.cluster) is not None:
            # The student creates the services, so every service name is valid.
            names = Names(nodes, services=tuple(_list_service_names(condition)), zones=())
            path = ("steps", index, "done_when", "cluster")
            yield from find_condition_errors(reading, names, condition, path)


def _list_service_names(condition: Condition) -> Iterator[str]:
    """Yield the names of the services that a condition refers to."""
    for variable in condition.paths:
        match variable.parts:
            case ("services", name):
                yield name + variable.dashed
            case ("services", name, *_):
                yield name
            case ("tasks", name, *_):
                yield name.rpartition(".")[0]
