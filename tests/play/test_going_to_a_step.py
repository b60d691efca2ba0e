"""After any mistake, a student can go to a step, and finish the lesson from there."""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager

import pytest

import simswarm
from simswarm.play.lessons import Lesson, load_lesson, load_shipped_lessons
from simswarm.play.lessons.skipping import play_until_paused
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.terminal import Terminal, run_script
from simswarm.play.web.messages import PollRequest
from simswarm.play.web.workspace import Workspace
from simswarm.swarm.base.errors import ScenarioError
from tests.searches import sample

SECRET_WITHOUT_TARGET = (
    "docker service create --name db --constraint node.hostname==node2 --secret password-1 postgres"
)
SLIPS = [
    ("swarm-init", 1, "node2", "docker swarm init"),
    ("secrets", 3, "node1", SECRET_WITHOUT_TARGET),
    ("failover", 2, "node1", "sim crash node3"),
    ("scaling", 1, "node1", "docker service create --name web nginx"),
    ("rolling-updates", 4, "node1", "docker service update --image shop/web:2 shop_web"),
]


def build_lesson(*steps: tuple[str, str, str]) -> Lesson:
    """Return a lesson whose steps each have a node, a command, and the output that they require."""
    return Lesson.model_validate(
        {
            **dict.fromkeys(("name", "title", "question", "conclusion"), "echoes"),
            "steps": [
                {
                    "text": "Type it.",
                    "node": node,
                    "command": command,
                    "done_when": {"ran": ".", "output": output, "status": "any"},
                }
                for node, command, output in steps
            ],
        }
    )


WITH_A_VARIABLE = build_lesson(
    ("node2", "place=$(hostname); echo stored", "stored"),
    ("node2", "watch hostname", "node2"),
    ("node2", "echo in-$place", "in-node2"),
)
WITH_A_WRONG_COMMAND = build_lesson(
    ("node1", "echo a", "a"), ("node1", "echo b", "c"), ("node1", "echo d", "d")
)


@asynccontextmanager
async def open_workspace(lesson: Lesson) -> AsyncIterator[Workspace]:
    async with (
        Playground(load_start_scenario(), speed=1) as playground,
        aclosing(Workspace(playground, [lesson])) as workspace,
    ):
        yield workspace


async def type_line(workspace: Workspace, node: str, line: str) -> None:
    console = workspace.find_console(node)
    console.submit(line)
    await console.keyboard.wait_until_idle()


async def finish(workspace: Workspace) -> bool:
    """Take the remaining steps as the page shows them, and return False if one stays open."""
    progress = workspace.progress
    while (step := progress.current_step) is not None:
        done = progress.done
        if step.command is None:
            await play_until_paused(workspace.playground)
        else:
            await type_line(workspace, step.node, step.command)
        assert progress.is_stuck == (progress.done == done)
        if progress.is_stuck:
            return False
    return True


async def type_in_terminal(lesson: Lesson | None, *lines: str) -> tuple[str, str]:
    """Return the output and the notices."""
    output, notices = io.StringIO(), io.StringIO()
    async with Playground(load_start_scenario()) as playground:
        terminal = Terminal(playground, output, notices, is_interactive=True)
        await terminal.begin(lesson)
        for line in lines:
            await terminal.run_command(line)
        assert terminal.is_interactive
    return output.getvalue(), notices.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize(
    "lesson", sample(load_shipped_lessons(), first=1), ids=lambda lesson: lesson.name
)
def test_going_to_the_middle_step_gives_the_digest_of_the_whole_lesson(lesson: Lesson) -> None:
    async def take_from(step: int) -> str:
        async with open_workspace(lesson) as workspace:
            await workspace.start_lesson(lesson, step)
            assert workspace.progress.done == step - 1
            assert await finish(workspace)
            return workspace.playground.session.world.digest

    assert asyncio.run(take_from(len(lesson.steps) // 2 + 1)) == asyncio.run(take_from(1))


@pytest.mark.slow
@pytest.mark.parametrize(("name", "step", "node", "slip"), SLIPS, ids=[slip[0] for slip in SLIPS])
def test_a_lesson_can_be_finished_after_a_slip(name: str, step: int, node: str, slip: str) -> None:
    async def take(lesson: Lesson) -> None:
        async with open_workspace(lesson) as workspace:
            await workspace.start_lesson(lesson, step)
            await type_line(workspace, node, slip)
            assert not await finish(workspace)
            await workspace.start_lesson(lesson, workspace.progress.done + 1)
            assert await finish(workspace)

    asyncio.run(take(load_lesson(name)))


def test_the_page_replays_steps_in_the_students_prompts_and_ends_an_endless_one() -> None:
    async def take() -> None:
        async with open_workspace(WITH_A_VARIABLE) as workspace:
            await workspace.start_lesson(WITH_A_VARIABLE, 3)
            assert workspace.find_console("node2").is_interactive
            assert await finish(workspace)

    asyncio.run(take())


def test_the_terminal_replays_steps_in_the_students_prompt_and_ends_an_endless_one() -> None:
    _, notices = asyncio.run(type_in_terminal(WITH_A_VARIABLE, "sim goto 3", "echo in-$place"))
    assert "Step 3 of 3" in notices
    assert "The lesson is complete" in notices


def test_the_page_stops_at_a_step_that_its_own_command_does_not_complete() -> None:
    async def take() -> None:
        async with open_workspace(WITH_A_WRONG_COMMAND) as workspace:
            with pytest.raises(ScenarioError, match="stopped at step 2: its command `echo b`"):
                await workspace.start_lesson(WITH_A_WRONG_COMMAND, 3)
            assert workspace.progress.done == 1

    asyncio.run(take())


def test_the_terminal_stops_there_too_and_offers_the_step_after_its_command() -> None:
    _, notices = asyncio.run(type_in_terminal(WITH_A_WRONG_COMMAND, "sim goto 3", "echo b"))
    assert "stopped at step 2: its command `echo b` doesn't complete it\nStep 2 of 3" in notices
    assert notices.split()[-3:] == ["sim", "goto", "2"]


def test_the_page_says_when_a_variant_of_the_steps_command_has_not_completed_it() -> None:
    lesson = load_lesson("swarm-init")
    join = "docker swarm join --token $(ssh node1 docker swarm join-token -q manager) node1:2377"

    async def take() -> None:
        async with open_workspace(lesson) as workspace:
            await workspace.start_lesson(lesson, 6)
            notices = []
            for line in ("docker swarm join-token worker", "docker swarm join --help", join, "ls"):
                await type_line(workspace, "node2", line)
                notices.append(workspace.poll(PollRequest()).lesson.notice)
            assert notices == [None, None, *2 * ["That didn't complete the step."]]
            await workspace.start_lesson(lesson, 6)
            assert workspace.poll(PollRequest()).lesson.notice is None

    asyncio.run(take())


@pytest.mark.parametrize("step", [0, 4])
def test_an_invalid_step_discards_nothing(step: int) -> None:
    message = f"expected a step from 1 to 3, found {step}"

    async def take() -> None:
        async with open_workspace(WITH_A_VARIABLE) as workspace:
            await workspace.start_lesson(WITH_A_VARIABLE, 2)
            with pytest.raises(ScenarioError, match=message):
                await workspace.start_lesson(WITH_A_VARIABLE, step)
            assert workspace.progress.done == 1

    asyncio.run(take())
    assert message in asyncio.run(type_in_terminal(WITH_A_VARIABLE, f"sim goto {step}"))[0]


def test_a_script_continues_after_going_to_a_step() -> None:
    async def run() -> str:
        output = io.StringIO()
        async with Playground(load_start_scenario()) as playground:
            terminal = Terminal(playground, output, io.StringIO(), is_interactive=False)
            await terminal.begin(WITH_A_VARIABLE)
            await run_script(terminal, ["sim goto 2", "echo $((6 * 7))"])
        return output.getvalue()

    assert "42" in asyncio.run(run())


def test_going_to_a_step_needs_a_lesson() -> None:
    assert "there is no lesson" in asyncio.run(type_in_terminal(None, "sim goto 1"))[0]


@pytest.mark.parametrize("line", ["echo a", "sim goto 2"])
def test_a_saved_session_names_its_lesson_and_its_progress(line, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    asyncio.run(type_in_terminal(WITH_A_WRONG_COMMAND, line, "sim save mine.yaml"))
    assert simswarm.run("mine.yaml").scenario.title == "Lesson echoes: 1 of 3 steps done"


def test_a_replayed_step_creates_no_real_file_and_is_echoed_safely(tmp_path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    lesson = build_lesson(("node1", "sim save a.yaml # \x1b[2J", "."), ("node1", "echo b", "b"))
    output, _ = asyncio.run(type_in_terminal(lesson, "sim goto 2", "sim save mine.yaml"))
    assert [path.name for path in tmp_path.iterdir()] == ["mine.yaml"]
    assert "\x1b" not in output
