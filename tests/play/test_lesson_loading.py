"""Tests for loading lesson files, and for the errors that a teacher's mistakes cause."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from simswarm.files.problems import ScenarioErrors
from simswarm.play.lessons import format_lesson_list, load_lesson, load_shipped_lessons
from simswarm.play.lessons.loading import SHIPPED_DIRECTORY
from simswarm.swarm.base.errors import ScenarioError

VALID = """\
title: Title
question: Why?
nodes: [node1, node2]
files: {stack.yml: text}
steps:
  - text: Look.
    node: node1
    command: docker node ls
    done_when:
      ran: node ls
      cluster: services.web.running > 0 && nodes.node2.up && tasks['db.1'].state == 'running'
conclusion: Because.
"""
TOO_MANY_NODES = ", ".join(f"n{number}" for number in range(20))


def test_a_copy_of_a_shipped_lesson_differs_only_in_its_name(tmp_path: Path) -> None:
    copy = shutil.copy(SHIPPED_DIRECTORY / "05-failover.yaml", tmp_path / "02-mine.yaml")
    assert load_lesson(str(copy)) == load_lesson("failover").model_copy(update={"name": "mine"})


def test_the_list_has_the_name_and_title_of_each_lesson() -> None:
    lines = format_lesson_list(load_shipped_lessons()).splitlines()
    assert len(lines) == 13
    assert lines[0] == "swarm-init       What swarm init creates"


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("failovr", "there is no lesson 'failovr'; did you mean 'failover'"),
        ("zzz", "lessons: swarm-init, follow-a-task"),
        ("missing.yaml", "there is no file missing.yaml"),
    ],
)
def test_an_unknown_lesson_is_an_error(name: str, message: str) -> None:
    with pytest.raises(ScenarioError, match=message):
        load_lesson(name)


@pytest.mark.parametrize(
    ("old", "new", "place", "expected"),
    [
        ("nodes: [", "ndoes: [", (3, 1), "did you mean 'nodes'?"),
        ("node2]", f"{TOO_MANY_NODES}]", (3, 1), "at most 20 nodes"),
        ("node2]", "leader]", (3, 16), "reserved"),
        ("stack.yml", "../passwd", (4, 9), "use a relative path"),
        ("node: node1", "node: node3", (7, 11), "nodes: node1, node2"),
        ("node: node1", "node: node1\n    layer: gosip", (8, 12), "did you mean 'gossip'?"),
        ("ran: node ls", "ran: node (ls", (10, 12), "not a valid regular expression"),
        ("ran: node ls", r"ran: (a)\1", (10, 12), "backreferences"),
        ("ran: node ls", "output: Ready", (10, 7), "'output' requires 'ran'"),
        ("ran: node ls", "ran: ls\n      node: w1", (11, 13), "there is no node 'w1'"),
        ("ran: node ls", "ran: ls\n      status: failed", (11, 15), "did you mean 'failure'?"),
        ("running > 0", "running = 0", (11, 37), "equality is written =="),
        ("web.running", "web.runing", (11, 29), "did you mean 'running'?"),
        ("web.running", "my-web.running", (11, 25), "services['my-web']"),
        ("nodes.node2", "nodes.node3", (11, 50), "there is no node 'node3'"),
        ("running > 0", "running", (11, 16), "not a boolean expression"),
        ("    node: node1\n", "", (6, 5), "needs 'node' and 'command', or 'wait_until'"),
        ("node: node1", "wait_until: then", (7, 5), "give the command a step of its own"),
        ("ran: node ls", "event: vote", (9, 5), "'event' requires 'wait_until'"),
        ("nodes: [node1, node2]", "demo: blue-gren", (3, 1), "did you mean 'blue-green'?"),
        ("files:", "demo: blue-green\nfiles:", (3, 1), "a demo has its own machines"),
        ("conclusion: Because.\n", "", (1, 1), "'conclusion' is missing"),
        (VALID, "- a list", (1, 1), "a lesson is a YAML mapping"),
    ],
)
def test_a_mistake_is_reported_with_its_line_and_column(
    old: str, new: str, place: tuple[int, int], expected: str, tmp_path: Path
) -> None:
    path = tmp_path / "lesson.yaml"
    path.write_text(VALID.replace(old, new))
    with pytest.raises(ScenarioErrors) as raised:
        load_lesson(str(path))
    (problem,) = raised.value.problems
    assert (problem.line, problem.column) == place
    assert expected in problem.text()


def test_a_step_without_a_requirement_is_an_error(tmp_path: Path) -> None:
    path = tmp_path / "lesson.yaml"
    path.write_text(VALID.partition("done_when:")[0] + "done_when: {}\nconclusion: Because.")
    with pytest.raises(ScenarioErrors, match="add 'cluster', 'ran' or 'event'"):
        load_lesson(str(path))
