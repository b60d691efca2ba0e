"""Discarded shells release their file descriptors without the garbage collector."""

from __future__ import annotations

import asyncio
import gc
import io
import os
from contextlib import aclosing

import pytest

from simswarm.play.lessons import load_shipped_lessons
from simswarm.play.playground import Playground, load_start_scenario
from simswarm.play.terminal import Terminal
from simswarm.play.web.workspace import Workspace

ROUNDS = 6
TOLERANCE = 8
"""The descriptors of two shells, which bashkit's threads may still be releasing."""


@pytest.fixture(autouse=True)
def without_garbage_collection():
    gc.disable()
    yield
    gc.enable()


def count_descriptors() -> int:
    return len(os.listdir("/dev/fd"))


def test_a_new_lesson_closes_idle_and_busy_shells():
    async def count_in_each_lesson() -> list[int]:
        lesson = load_shipped_lessons()[0]
        counts = []
        async with (
            Playground(load_start_scenario()) as playground,
            aclosing(Workspace(playground, [lesson])) as workspace,
            asyncio.timeout(60),
        ):
            for number in range(ROUNDS):
                await workspace.start_lesson(lesson)
                playground.session.set_speed(1)
                workspace.find_console(playground.nodes[0]).submit(f"mkdir /{number}; sleep 600")
                while not playground.files.is_directory(f"/{number}"):
                    await asyncio.sleep(0.01)
                counts.append(count_descriptors())
        return counts

    counts = asyncio.run(count_in_each_lesson())
    assert counts[-1] <= counts[0] + TOLERANCE, counts


def test_a_playground_closes_its_remaining_shells_and_its_files():
    async def count_after_a_session() -> int:
        async with Playground(load_start_scenario()) as playground:
            terminal = Terminal(playground, io.StringIO(), io.StringIO(), is_interactive=False)
            assert await terminal.prompt.execute("echo 1 | jq .") == 0
        return count_descriptors()

    counts = [asyncio.run(count_after_a_session()) for _ in range(ROUNDS)]
    assert counts[-1] <= counts[0] + TOLERANCE, counts
