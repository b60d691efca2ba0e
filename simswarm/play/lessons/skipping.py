"""Go to a step of a lesson, by taking the earlier steps exactly as the lesson has them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from simswarm.play.lessons.model import Lesson
from simswarm.play.lessons.progress import LessonProgress
from simswarm.play.playground import Playground
from simswarm.printable import printable
from simswarm.serve.session import MANUAL, MAX_SPEED_FACTOR, TURN_SECONDS
from simswarm.swarm.base.errors import ScenarioError


def require_step(lesson: Lesson, number: int) -> None:
    """Raise `ScenarioError` unless a lesson has a step of this number, counted from 1."""
    if not 1 <= number <= len(lesson.steps):
        raise ScenarioError(f"expected a step from 1 to {len(lesson.steps)}, found {number}")


async def skip_to_step(
    playground: Playground,
    progress: LessonProgress,
    number: int,
    run_command: Callable[[str, str], Awaitable[None]],
) -> None:
    """Take the steps of a lesson that has just started, until a later one is the current step.

    Args:
        playground: The playground in which the lesson runs.
        progress: The result of `start_lesson`.
        number: The step to go to, counted from 1.
        run_command: Runs a command, the second argument, on a node. It should use the student's
            own prompts, because a later step may need their variables.

    Raises:
        ScenarioError: A step isn't done after its own command or wait. It stays the current step.
    """
    while (step := progress.current_step) is not None and (current := progress.done + 1) < number:
        if step.node is not None and step.command is not None:
            await run_command(step.node, step.command)
            problem = f"its command `{step.command}` doesn't complete it"
        else:
            await play_until_paused(playground)
            problem = f"it waits in vain until {step.wait_until}"
        if progress.done < current:
            raise ScenarioError(printable(f"the replay stopped at step {current}: {problem}"))


async def play_until_paused(playground: Playground) -> None:
    """Run the clock as fast as possible, until the lesson or the student pauses it."""
    playground.session.set_speed(MAX_SPEED_FACTOR)
    while playground.session.speed != MANUAL:
        # Pyodide doesn't wait for 2 ms or less, and a busy loop would starve the clock's timer.
        await asyncio.sleep(TURN_SECONDS)
