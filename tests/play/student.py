"""Takes a lesson in process, with one prompt for each node, as in the browser."""

from __future__ import annotations

import asyncio
import io
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from simswarm.play.lessons import Lesson, LessonProgress, start_lesson
from simswarm.play.lessons.model import Step
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.prompt import Prompt
from simswarm.play.terminal import Terminal
from simswarm.serve.app import BUG_PREFIX
from simswarm.serve.session import MANUAL, MAX_SPEED_FACTOR


class Student:
    def __init__(self, playground: Playground, progress: LessonProgress) -> None:
        self.playground, self.progress = playground, progress
        terminal = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=False)
        self._prompts = {node: Prompt(playground, terminal, node) for node in playground.nodes}

    async def type(self, node: str, line: str) -> str:
        """Run a command line on a node, and return its output."""
        await self._prompts[node].execute(line)
        output = self.playground.history[-1].output
        assert BUG_PREFIX not in output, output
        return output

    async def play(self, speed: float = MAX_SPEED_FACTOR) -> None:
        """Start the clock, and wait until the lesson has stopped it."""
        self.playground.session.set_speed(speed)
        while self.playground.session.speed != MANUAL:
            await asyncio.sleep(0.001)

    async def do(self, step: Step) -> str:
        """Run a step's command and return its output, or play the step unless it is done."""
        if step.node is not None and step.command is not None:
            return await self.type(step.node, step.command)
        if self.progress.current_step is step:
            await self.play()
        return ""


@asynccontextmanager
async def take_lesson(lesson: Lesson, seed: int = 1) -> AsyncIterator[Student]:
    async with Playground(load_start_scenario(settings={"seed": seed})) as playground:
        yield Student(playground, await start_lesson(playground, lesson))
