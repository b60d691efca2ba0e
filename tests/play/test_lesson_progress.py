"""Tests for starting a lesson, and for the rules that mark its steps as done."""

from __future__ import annotations

import asyncio
import io
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from simswarm.play.lessons import Lesson, start_lesson
from simswarm.play.lessons.text import format_progress, format_unfinished_step
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.shell import HOME
from simswarm.play.terminal import Terminal, run_script
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import MINUTE, SECOND
from tests.play.student import Student, take_lesson


def build_lesson(*requirements: dict[str, str], **keys: Any) -> Lesson:
    steps = [
        {
            "text": f"Text {number}.",
            "node": "node1",
            "command": f"echo {number}",
            "done_when": done_when,
            "explanation": f"Explanation {number}.",
        }
        for number, done_when in enumerate(requirements, start=1)
    ]
    texts = {"name": "test", "title": "Title", "question": "Why?", "conclusion": "Because."}
    return Lesson.model_validate({**texts, "steps": steps, **keys})


def run_lesson(lesson: Lesson, act: Callable[[Student], Awaitable[None]]) -> None:
    async def run() -> None:
        async with take_lesson(lesson) as student:
            await act(student)

    asyncio.run(run())


def count_done_steps(lesson: Lesson, *lines: str) -> list[int]:
    """Type each line on node1, and return the number of done steps after each."""
    counts = []

    async def act(student: Student) -> None:
        for line in lines:
            await student.type("node1", line)
            counts.append(student.progress.done)

    run_lesson(lesson, act)
    return counts


@pytest.mark.parametrize(
    ("done_when", "wrong", "right"),
    [
        ({"ran": "echo a b"}, "echo a c", "echo   a \\\n b"),
        ({"ran": "echo"}, "echo; false", "echo"),
        ({"ran": "echo", "status": "failure"}, "echo", "echo; false"),
        ({"ran": "echo", "status": "any"}, "false", "echo; false"),
        ({"ran": "echo", "output": "^3"}, "echo 1+2", "echo $((1+2))"),
        ({"ran": "echo", "output": "^v2$"}, "echo v20", "echo v2"),
        ({"ran": "hostname", "node": "node2"}, "hostname", "ssh node2 hostname"),
        ({"ran": "hostname", "node": "node1"}, "ssh node2 hostname", "hostname"),
        ({"ran": "swarm init"}, "docker swarm init --help", "docker swarm init"),
        ({"ran": "init --help"}, "docker swarm init", "docker swarm init --help"),
        ({"ran": "echo", "cluster": "time >= 5"}, "echo", "sleep 5"),
        ({"cluster": "services.web.running == 0 || time > 5"}, "docker swarm init", "sleep 6"),
    ],
)
def test_a_step_is_done_only_when_all_its_requirements_are_met(
    done_when: dict[str, str], wrong: str, right: str
) -> None:
    assert count_done_steps(build_lesson(done_when), wrong, right) == [0, 1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pattern", "wrong", "right"),
    [
        ("docker info", "ssh node2 hostname; docker info", "ssh root@node2 docker info"),
        ("docker info", "ssh node2 ssh node3 docker info", "ssh -t node2 docker info"),
        ("docker info", "ssh node2 echo $(docker info -f x)", 'N=node2; ssh "$N" docker info'),
        ("docker info", "ssh node2 DOCKER_HOST=node1 docker info", "DOCKER_HOST=node2 docker info"),
        ("docker info", "docker info; ssh node2 true", "ssh node2; docker info"),
        ("echo hi", "ssh node2 hostname; echo hi", "ssh 10.20.0.12 echo hi"),
    ],
)
def test_a_command_counts_for_the_node_on_which_it_ran(
    pattern: str, wrong: str, right: str
) -> None:
    lesson = build_lesson({"ran": pattern, "node": "node2"})
    assert count_done_steps(lesson, wrong, right) == [0, 1]


def test_a_command_counts_only_for_one_step_and_only_in_its_turn() -> None:
    lesson = build_lesson({"ran": "echo a"}, {"ran": "echo b"}, {"ran": "echo b"})
    assert count_done_steps(lesson, "echo b", "echo a", "echo b", "echo b") == [0, 1, 2, 3]


def test_a_command_before_a_condition_was_met_does_not_count_for_the_next_step() -> None:
    lesson = build_lesson({"cluster": "time >= 5"}, {"ran": "echo"})
    assert count_done_steps(lesson, "echo", "sleep 5", "echo") == [0, 1, 2]


def test_setup_commands_do_not_count() -> None:
    lesson = build_lesson({"ran": "echo"}, setup=["echo"])
    assert count_done_steps(lesson, "true", "echo") == [0, 1]


def test_a_step_stays_done_when_its_condition_ends() -> None:
    lesson = build_lesson({"cluster": "!nodes.node1.up"}, setup=["docker swarm init"])
    assert count_done_steps(lesson, "true", "sim crash node1", "sim restart node1") == [0, 1, 1]


def test_a_rewind_undoes_only_the_later_steps() -> None:
    lesson = build_lesson({"ran": "echo a"}, {"cluster": "raft.leader != ''"}, {"ran": "echo b"})
    lines = ("echo a", "sleep 20", "docker swarm init", "sleep 20", "echo b", "sleep 5")
    again = ("sim rewind 10s", "sim rewind 20s", "docker swarm init", "echo b")
    assert count_done_steps(lesson, *lines, *again) == [1, 1, 2, 2, 3, 3, 2, 1, 2, 3]


def test_a_pattern_with_nested_repetition_is_matched_in_linear_time() -> None:
    lesson = build_lesson({"ran": "(a+)+$"})
    assert count_done_steps(lesson, f"echo {'a' * 5000}b") == [0]


def test_a_lesson_replaces_the_machines_and_keeps_the_seed_and_pauses_the_clock() -> None:
    files = {"course/a.txt": "text"}
    lesson = build_lesson({"ran": "x"}, nodes=["node1", "db"], files=files, setup=["sleep 600"])

    async def run() -> None:
        async with Playground(load_start_scenario(settings={"seed": 7}), speed=1) as playground:
            await start_lesson(playground, lesson)
            assert playground.nodes == ("node1", "db")
            assert playground.files.read(f"{HOME}/course/a.txt") == b"text"
            assert (playground.session.runner.scenario.seed, playground.session.speed) == (7, 0)
            assert playground.session.now == 10 * MINUTE

    asyncio.run(run())


@pytest.mark.parametrize(
    ("command", "reason"),
    [("docker node ls", "not a swarm manager"), ("sim save stolen.yaml", "can't save")],
)
def test_a_failed_setup_reports_the_command_and_creates_no_real_file(
    command: str, reason: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ScenarioError, match=f"(?s)`{command}` exited with status 1.*{reason}"):
        count_done_steps(build_lesson({"ran": "x"}, setup=[command]))
    assert not list(tmp_path.iterdir())


def test_the_terminal_text_shows_each_step_once_and_escapes_control_characters() -> None:
    async def act(student: Student) -> None:
        progress = student.progress
        assert format_progress(progress) == (
            "Lesson: Title\\u001b[2J\n\nWhy?\n\n"
            "If you get stuck, `sim goto N` goes to step N. It discards what you have typed,\n"
            "and replays the lesson's own steps.\n\n"
            "Step 1 of 2, on node1: Text 1.\n\n    echo 1\n"
        )
        assert format_progress(progress, since=0) == ""
        await student.type("node1", "echo 1")
        assert format_progress(progress, since=0) == (
            "Step 1 is done. Explanation 1.\n\nStep 2 of 2, on node1: Text 2.\n\n    echo 2\n"
        )
        await student.type("node1", "echo 2")
        assert format_progress(progress, since=1) == (
            "Step 2 is done. Explanation 2.\n\nThe lesson is complete. Because.\n"
        )

    run_lesson(build_lesson({"ran": "echo 1"}, {"ran": "echo 2"}, title="Title\x1b[2J"), act)


@pytest.mark.parametrize(("target", "done"), [("10s", 0), ("30s", 1)])
def test_a_rewind_into_a_command_line_undoes_its_step(target: str, done: int) -> None:
    lines = ("sleep 30; echo a", "sleep 5", f"sim rewind --to {target}")
    assert count_done_steps(build_lesson({"ran": "echo a"}), *lines) == [1, 1, done]


def test_a_rewind_undoes_a_step_whose_condition_was_met_after_its_command() -> None:
    lesson = build_lesson({"ran": "echo", "cluster": "time >= 20"})
    assert count_done_steps(lesson, "echo", "sleep 30", "sim rewind --to 10s") == [0, 1, 0]


@pytest.mark.parametrize(
    ("script", "ending"),
    [
        (
            "echo 1\n",
            "The lesson is incomplete: step 2 of 2 was not completed: Text 2.\n"
            "Unmet requirement: ran: echo 2, status: success",
        ),
        ("echo 1\necho 2\n", "The lesson is complete. Because."),
    ],
)
def test_a_script_ends_by_naming_the_step_that_is_not_done(script: str, ending: str) -> None:
    notices = io.StringIO()

    async def run() -> None:
        async with Playground(load_start_scenario()) as playground:
            terminal = Terminal(playground, io.StringIO(), notices, is_interactive=False)
            await terminal.begin(build_lesson({"ran": "echo 1"}, {"ran": "echo 2"}))
            await run_script(terminal, io.StringIO(script))

    asyncio.run(run())
    assert notices.getvalue().rstrip().endswith(ending)


@pytest.mark.parametrize(
    ("line", "unmet"),
    [
        ("true", ["ran: echo, output: hi, status: success, node: node1", "cluster: time > 5"]),
        ("echo hi", ["cluster: time > 5"]),
        ("sleep 6", ["ran: echo, output: hi, status: success, node: node1"]),
    ],
)
def test_an_unfinished_step_lists_only_its_unmet_requirements(line: str, unmet: list[str]) -> None:
    async def act(student: Student) -> None:
        await student.type("node1", line)
        notice = format_unfinished_step(student.progress) or ""
        assert notice.split("\nUnmet requirement: ")[1:] == unmet

    done_when = {"ran": "echo", "output": "hi", "node": "node1", "cluster": "time > 5"}
    run_lesson(build_lesson(done_when), act)


@pytest.mark.parametrize(("target", "seconds"), [("--to 0s", 30), ("21s", 30), ("20s", 10)])
def test_a_rewind_cannot_undo_the_setup(target: str, seconds: int) -> None:
    async def act(student: Student) -> None:
        await student.type("node1", "sleep 20")
        await student.type("node1", f"sim rewind {target}")
        session = student.playground.session
        assert session.now // SECOND == seconds
        assert not session.runner.simulation.view.truth.is_up("node2")

    run_lesson(build_lesson({"ran": "x"}, setup=["sleep 10", "sim crash node2"]), act)


@pytest.mark.parametrize(
    ("first", "lines", "is_early"),
    [
        ({"cluster": "time >= 5"}, ["echo", "sleep 5"], True),
        ({"cluster": "time >= 5"}, ["sleep 5"], False),
        ({"ran": "echo"}, ["echo"], False),
    ],
)
def test_an_unfinished_step_says_that_its_command_ran_too_early(
    first: dict[str, str], lines: list[str], is_early: bool
) -> None:
    async def act(student: Student) -> None:
        for line in lines:
            await student.type("node1", line)
        notice = format_unfinished_step(student.progress) or ""
        assert ("ran before step 1 was done" in notice) == is_early

    run_lesson(build_lesson(first, {"ran": "echo"}, setup=["echo"]), act)
