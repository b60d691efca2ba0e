"""Takes a lesson in process, with one prompt for each node, as in the browser."""

from __future__ import annotations

import io
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from simswarm.play.lessons import Lesson, LessonProgress, start_lesson
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.prompt import Prompt
from simswarm.play.terminal import Terminal
from simswarm.serve.app import BUG_PREFIX
from simswarm.swarm.base.time import SECOND


class Student:
    def __init__(self, playground: Playground, progress: LessonProgress) -> None:
        self.playground, self.progress = playground, progress
        terminal = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=False)
        self._prompts = {node: Prompt(playground, terminal, node) for node in playground.nodes}

    async def type(self, node: str, line: str) -> str:
        """Run a command line on a node, and return its output."""
        await self._prompts[node].execute(line)
        self.progress.update()
        output = self.playground.history[-1].output
        assert BUG_PREFIX not in output, output
        return output

    async def wait(self, seconds: int) -> None:
        """Let time pass, and check the progress regularly, as the page does."""
        for _ in range(seconds):
            await self.playground.wait(SECOND)
            self.progress.update()


@asynccontextmanager
async def take_lesson(lesson: Lesson, seed: int = 1) -> AsyncIterator[Student]:
    async with Playground(load_start_scenario(settings={"seed": seed})) as playground:
        yield Student(playground, await start_lesson(playground, lesson))
