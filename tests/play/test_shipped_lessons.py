"""Tests that take every shipped lesson, and the example of the documentation, to its end."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import pytest

import simswarm
from simswarm.play.lessons import Lesson, load_lesson, load_shipped_lessons
from simswarm.swarm.raft.log import Log
from tests.play.student import take_lesson

DOCS = Path(__file__).parents[2] / "docs" / "how-to"
LESSONS = load_shipped_lessons()
each_lesson = pytest.mark.parametrize("lesson", LESSONS, ids=[lesson.name for lesson in LESSONS])


async def complete(lesson: Lesson, *, seed: int = 1, hesitation_seconds: int = 0) -> str:
    """Check that each step is done by its command and no earlier, and return the saved session."""
    async with take_lesson(lesson, seed) as student:
        for index, step in enumerate(lesson.steps):
            await student.wait(hesitation_seconds)
            await student.type(step.node, "docker version")
            await student.type(step.node, f"false && {{ {step.command}; }}")
            assert student.progress.done == index, f"done too early: {step.command}"
            output = await student.type(step.node, step.command)
            assert student.progress.done == index + 1, f"{step.command}\n{output}"
        assert student.progress.current_step is None
        return student.playground.session.recording()


@each_lesson
@pytest.mark.slow
def test_each_step_is_done_by_its_command_and_not_by_a_wrong_or_failed_one(lesson: Lesson) -> None:
    asyncio.run(complete(lesson))


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "seconds"), [(1, 60), (2, 7), (3, 1)])
@each_lesson
def test_waiting_neither_completes_a_step_nor_prevents_it(
    lesson: Lesson, seed: int, seconds: int
) -> None:
    recording = asyncio.run(complete(lesson, seed=seed, hesitation_seconds=seconds))
    assert f"{simswarm.run(recording).digest}" in recording


@pytest.mark.slow
def test_the_entry_of_the_minority_leader_is_appended_never_committed_and_overwritten() -> None:
    lesson = load_lesson("minority-leader")

    async def take() -> None:
        async with take_lesson(lesson) as student:

            async def do_step(number: int) -> list[Log]:
                step = lesson.steps[number - 1]
                await student.wait(20)
                await student.type(step.node, step.command)
                hosts = student.playground.session.world.hosts.values()
                return [host.node.manager.replica.consensus.raw.raft.log for host in hosts]

            await do_step(1)
            minority, *_ = await do_step(2)
            index = minority.committed + 1
            lost = minority.entry(index)
            minority, *majority = await do_step(3)
            assert minority.entry(index) == lost
            assert minority.committed < index
            assert all(log.entry(index).term > lost.term for log in majority)
            for log in await do_step(4):
                assert log.committed >= index
                assert log.entry(index).term > lost.term

    asyncio.run(take())


def test_the_example_of_the_documentation_can_be_completed(tmp_path: Path) -> None:
    (example,) = re.findall(r"```yaml\n(.*?)```", (DOCS / "lessons.md").read_text(), re.DOTALL)
    path = tmp_path / "drain.yaml"
    path.write_text(example)
    asyncio.run(complete(load_lesson(str(path)), hesitation_seconds=10))


def test_the_teaching_page_names_every_lesson_in_order() -> None:
    names = [lesson.name for lesson in LESSONS]
    quoted = re.findall(r"`([a-z-]+)`", (DOCS / "teaching.md").read_text())
    assert [word for word in dict.fromkeys(quoted) if word in names] == names
