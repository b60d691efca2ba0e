"""Tests that take every shipped lesson, and the example of the documentation, to its end."""

from __future__ import annotations

import asyncio
import re
from pathlib import Path

import pytest

import simswarm
from simswarm.play.lessons import Lesson, load_lesson, load_shipped_lessons
from simswarm.swarm.raft.log import Log
from tests.paths import ROOT
from tests.play.student import take_lesson
from tests.searches import sample

DOCS = ROOT / "docs" / "how-to"
LESSONS = load_shipped_lessons()
each_lesson = pytest.mark.parametrize("lesson", LESSONS, ids=[lesson.name for lesson in LESSONS])


async def complete(lesson: Lesson, *, seed: int = 1) -> str:
    """Check that each command completes its step and nothing earlier does; return the session."""
    async with take_lesson(lesson, seed) as student:
        for index, step in enumerate(lesson.steps):
            if step.node is not None:
                await student.type(step.node, "docker version")
                await student.type(step.node, f"false && {{ {step.command}; }}")
                assert student.progress.done == index, f"done too early: {step.command}"
            output = await student.do(step)
            assert student.progress.done > index, f"{step.text}\n{output}"
        return student.playground.session.recording()


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample([1, 2, 3]))
@each_lesson
def test_each_step_is_done_in_its_turn_and_the_session_replays(lesson: Lesson, seed: int) -> None:
    recording = asyncio.run(complete(lesson, seed=seed))
    assert f"{simswarm.run(recording).digest}" in recording


@each_lesson
def test_no_step_sleeps_or_sets_the_speed(lesson: Lesson) -> None:
    commands = [*lesson.setup, *(step.command or "" for step in lesson.steps)]
    assert [command for command in commands if re.search(r"\bsleep\b|sim speed", command)] == []


@pytest.mark.slow
def test_the_entry_of_the_minority_leader_is_appended_never_committed_and_overwritten() -> None:
    lesson = load_lesson("minority-leader")

    async def take() -> None:
        async with take_lesson(lesson) as student:

            async def do_steps_through(command: str, more: int = 0) -> list[Log]:
                end = [step.command for step in lesson.steps].index(command) + 1 + more
                for step in lesson.steps[student.progress.done : end]:
                    await student.do(step)
                hosts = student.playground.session.world.hosts.values()
                return [host.node.manager.replica.consensus.raw.raft.log for host in hosts]

            minority, *_ = await do_steps_through("docker service scale web=5")
            index = minority.committed + 1
            lost = minority.entry(index)
            minority, *majority = await do_steps_through("docker service ls")
            assert minority.entry(index) == lost
            assert minority.committed < index
            assert all(log.entry(index).term > lost.term for log in majority)
            for log in await do_steps_through("sim heal", more=1):
                assert log.committed >= index
                assert log.entry(index).term > lost.term

    asyncio.run(take())


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_the_minority_leader_raises_its_term_only_after_the_lesson_has_asked(seed: int) -> None:
    lesson = load_lesson("minority-leader")
    assert "keep its term?" in lesson.steps[3].text

    async def take() -> list[int]:
        terms = []
        async with take_lesson(lesson, seed) as student:
            for step in lesson.steps[:4]:
                await student.do(step)
                terms.append(
                    student.playground.session.world.hosts["node1"].consensus.raw.raft.term
                )
        return terms

    first, *_, when_asked, afterwards = asyncio.run(take())
    assert first == when_asked < afterwards


@pytest.mark.slow
def test_the_failover_lesson_stops_at_the_request_the_vote_and_the_majority() -> None:
    lesson = load_lesson("failover")
    first = [step.command for step in lesson.steps].index("sim crash node1") + 1

    async def take() -> list[list[tuple[str, bool]]]:
        states = []
        async with take_lesson(lesson) as student:
            for step in lesson.steps[: first + 3]:
                await student.do(step)
                hosts = student.playground.session.world.hosts
                members = [hosts[name].consensus.raw.raft for name in ("node2", "node3")]
                states.append(sorted((m.role.name, m.term == 2 and m.vote > 0) for m in members))
        return states[first:]

    assert asyncio.run(take()) == [
        [("CANDIDATE", True), ("FOLLOWER", False)],
        [("CANDIDATE", True), ("FOLLOWER", True)],
        [("FOLLOWER", True), ("LEADER", True)],
    ]


@pytest.mark.slow
def test_the_blue_green_lesson_switches_twice_and_loses_no_request() -> None:
    lesson = load_lesson("blue-green")

    async def take() -> None:
        async with take_lesson(lesson) as student:
            outputs = [await student.do(step) for step in lesson.steps]
            responders = re.findall(r"Hello from (\w+)", "".join(outputs))
            assert responders == ["blue", "green", "blue", "green", "blue"]
            (flow,) = student.playground.session.runner.simulation.traffic.flows
            assert not flow.errors
            assert min(flow.answered_by["blue"], flow.answered_by["green"]) > 100

    asyncio.run(take())


def test_the_example_of_the_documentation_can_be_completed(tmp_path: Path) -> None:
    (example,) = re.findall(r"```yaml\n(.*?)```", (DOCS / "lessons.md").read_text(), re.DOTALL)
    path = tmp_path / "drain.yaml"
    path.write_text(example)
    asyncio.run(complete(load_lesson(str(path))))


def test_the_teaching_page_names_every_lesson_in_order() -> None:
    names = [lesson.name for lesson in LESSONS]
    quoted = re.findall(r"`([a-z-]+)`", (DOCS / "teaching.md").read_text())
    assert [word for word in dict.fromkeys(quoted) if word in names] == names


@pytest.mark.parametrize(
    "seeds",
    [
        pytest.param(range(4, 6), marks=pytest.mark.slow),
        pytest.param(range(6, 109), marks=pytest.mark.soak),
    ],
)
def test_the_broken_release_of_the_lesson_never_stops_an_old_task(seeds: range) -> None:
    (lesson,) = (lesson for lesson in LESSONS if "rolling-updates" in lesson.name)

    async def take(seed: int) -> str:
        async with take_lesson(lesson, seed) as student:
            for index, step in enumerate(lesson.steps):
                if step.node is not None:
                    await student.type(step.node, f"sleep 0.{seed * 37 % 100:02}")
                await student.do(step)
                assert student.progress.done > index, f"seed {seed}: {step.text}"
            return student.playground.session.recording()

    for seed in seeds:
        assert "false start" not in str(simswarm.run(asyncio.run(take(seed))).story())
