"""Tests that a lesson owns the clock, and that real time has no effect on its session."""

from __future__ import annotations

import asyncio
import io
from contextlib import aclosing
from typing import Any

import pytest

from simswarm.play.lessons import Lesson, load_shipped_lessons
from simswarm.play.lessons.progress import WAIT_LIMIT
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.prompt import Prompt
from simswarm.play.stepping import step_to_next_event
from simswarm.play.terminal import Terminal
from simswarm.play.web.messages import PollRequest
from simswarm.play.web.workspace import Workspace
from simswarm.serve.session import MANUAL
from simswarm.swarm.base.time import SECOND, Instant
from tests.play.scripts import SWARM
from tests.play.student import Student, take_lesson
from tests.searches import sample

LESSONS = load_shipped_lessons()
NODE_IS_DOWN = {"cluster": "nodes.node3.status == 'down'"}


class WallClock:
    """A replacement for the module `time` of the session, which only `let_pass` advances."""

    def __init__(self) -> None:
        self._seconds = 0.0

    def monotonic(self) -> float:
        return self._seconds

    async def let_pass(self, playground: Playground, seconds: float) -> None:
        """Advance by at most a second, and run the session as its real timer would."""
        self._seconds += seconds
        playground.session._run_time_slice()
        await asyncio.sleep(0)


async def take_on_page(lesson: Lesson, clock: WallClock, reading_seconds: int, frame: float) -> str:
    """Take a lesson as the page does, with `frame` seconds between two turns of the clock."""
    async with (
        Playground(load_start_scenario(), speed=1) as playground,
        aclosing(Workspace(playground, [lesson])) as workspace,
    ):
        await workspace.start_lesson(lesson)
        for index in range(len(lesson.steps)):
            for _ in range(reading_seconds):
                await clock.let_pass(playground, 1)
            state = workspace.poll(PollRequest()).lesson
            assert state.done == index
            step = state.steps[index]
            if step.command is None:
                playground.session.set_speed(step.speed)
                while playground.session.speed != MANUAL:
                    await clock.let_pass(playground, frame)
            else:
                await workspace.find_console(step.node).keyboard.prompt.execute(step.command)
        assert workspace.poll(PollRequest()).lesson.done == len(lesson.steps)
        return playground.session.recording()


async def take_in_terminal(lesson: Lesson, *lines: str) -> tuple[str, str]:
    """Return the saved session and the notices."""
    notices = io.StringIO()
    async with Playground(load_start_scenario()) as playground:
        terminal = Terminal(playground, io.StringIO(), notices, is_interactive=False)
        await terminal.begin(lesson)
        for line in lines:
            await terminal.run_command(line or notices.getvalue().strip().splitlines()[-1])
        return playground.session.recording(), notices.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize("lesson", sample(LESSONS), ids=lambda lesson: lesson.name)
def test_ten_minutes_of_reading_before_each_step_do_not_change_the_session(
    lesson: Lesson, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = WallClock()
    monkeypatch.setattr("simswarm.serve.session.time", clock)
    hasty = asyncio.run(take_on_page(lesson, clock, reading_seconds=0, frame=0.7))
    assert "x-digest" in hasty
    assert asyncio.run(take_on_page(lesson, clock, reading_seconds=600, frame=0.013)) == hasty
    monkeypatch.undo()  # The terminal plays a wait in real time, at the highest speed.
    lines = [
        line for step in lesson.steps if step.node for line in (f"ssh {step.node}", step.command)
    ]
    assert asyncio.run(take_in_terminal(lesson, *lines))[0] == hasty


def build_lesson(done_when: dict[str, str], **keys: Any) -> Lesson:
    """Return a lesson that crashes node3, waits, and ends with `echo`."""
    steps = [
        {"node": "node1", "command": "sim crash node3", "done_when": {"ran": "sim crash"}},
        {"wait_until": "it has happened", "done_when": done_when, **keys},
        {"node": "node1", "command": "echo", "done_when": {"ran": "echo"}},
    ]
    texts = {"name": "test", "title": "Title", "question": "Why?", "conclusion": "Because."}
    steps = [{"text": "Text.", **step} for step in steps]
    return Lesson.model_validate({**texts, "setup": SWARM.splitlines(), "steps": steps})


def find_time_of_down(student: Student) -> Instant:
    trace = student.playground.session.world.trace
    return next(r.t_ns for r in trace if r.kind == "node.state" and r.get("to") == "down")


def test_the_clock_stops_at_the_instant_of_the_condition_also_after_a_rewind() -> None:
    async def take() -> None:
        async with take_lesson(build_lesson(NODE_IS_DOWN)) as student:
            await student.type("node1", "sim crash node3")
            await student.play()
            stop = student.playground.session.now
            assert stop == find_time_of_down(student)
            await student.type("node1", f"sim rewind --to {stop}ns")
            assert student.progress.done == 2
            student.playground.session.set_speed(1)
            await student.type("node1", "sim rewind 3s")
            assert (student.progress.done, student.playground.session.speed) == (1, MANUAL)
            await student.play(speed=77)
            assert student.playground.session.now == stop

    asyncio.run(take())


def test_a_condition_on_time_stops_the_clock_and_step_at_a_full_second() -> None:
    async def take(*, is_stepping: bool) -> Instant:
        async with take_lesson(build_lesson({"cluster": "time >= 3"})) as student:
            await student.type("node1", "sim crash node3")
            if is_stepping:
                await step_to_next_event(student.playground, "requests")
            else:
                await student.play(speed=77)
            return student.playground.session.now

    assert asyncio.run(take(is_stepping=False)) == 3 * SECOND
    assert asyncio.run(take(is_stepping=True)) == 3 * SECOND


def test_a_command_that_is_typed_during_a_wait_runs_to_its_end() -> None:
    async def take() -> None:
        async with take_lesson(build_lesson(NODE_IS_DOWN)) as student:
            playground = student.playground
            await student.type("node1", "sim crash node3")
            keyboard = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=True)
            end = playground.session.now + 40 * SECOND
            playground.session.set_speed(100)
            await asyncio.wait_for(Prompt(playground, keyboard).execute("sleep 40"), 20)
            assert (student.progress.done, playground.session.speed) == (2, MANUAL)
            assert playground.session.now >= end

    asyncio.run(take())


@pytest.mark.parametrize("done_when", [{"cluster": "!nodes.node3.up"}, {"event": "crash node3"}])
def test_a_wait_for_what_the_previous_command_has_done_takes_no_time(done_when: Any) -> None:
    async def take() -> int:
        async with take_lesson(build_lesson(done_when)) as student:
            await student.type("node1", "sim crash node3")
            return student.progress.done

    assert asyncio.run(take()) == 2


def test_a_wait_in_vain_stops_at_the_limit() -> None:
    async def take() -> None:
        async with take_lesson(build_lesson({"event": "vote for me"}, layer="raft")) as student:
            await student.type("node1", "sim crash node3")
            limit = student.playground.session.now + WAIT_LIMIT
            await student.play()
            assert (student.progress.done, student.progress.is_stuck) == (1, True)
            assert limit <= student.playground.session.now <= limit + SECOND

    asyncio.run(take())


def test_the_terminal_offers_to_go_to_a_step_that_has_waited_in_vain() -> None:
    lesson = build_lesson(NODE_IS_DOWN)
    offered = ""  # stands for the command in the last notice
    recording, notices = asyncio.run(take_in_terminal(lesson, "sim crash node2", offered, "echo"))
    assert "didn't happen within 120 s" in notices
    assert "The lesson is complete" in notices
    assert "crash: node2" not in recording


def test_ctrl_c_stops_a_wait_in_the_terminal() -> None:
    async def take() -> None:
        async with Playground(load_start_scenario()) as playground:
            terminal = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=True)
            await terminal.begin(build_lesson(NODE_IS_DOWN))
            await terminal.run_command("sim crash node2")
            running = asyncio.create_task(terminal.play_wait())
            while playground.session.speed == MANUAL:
                await asyncio.sleep(0)
            terminal.interrupt()
            await running
            assert playground.session.now < WAIT_LIMIT

    asyncio.run(take())


def test_the_terminal_lists_what_has_happened_during_a_wait() -> None:
    _, notices = asyncio.run(take_in_terminal(build_lesson(NODE_IS_DOWN), "sim crash node3"))
    assert "    the managers see node3 as down\n    (The clock stops at " in notices
