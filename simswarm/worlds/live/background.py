"""Run background tasks that are never awaited, without losing their exceptions.

An exception in such a task goes to the event loop's exception handler, which ends the node process:
after a bug a node must crash rather than continue in a broken state.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine
from typing import Any, TypeVar

T = TypeVar("T")
_running_tasks: set[asyncio.Task[Any]] = set()
"""Keeps running tasks from being garbage-collected: the event loop has only weak references."""


def spawn(work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    """Run a coroutine as a background task."""
    task = asyncio.get_running_loop().create_task(work)
    _running_tasks.add(task)
    task.add_done_callback(_on_task_done)
    return task


def _on_task_done(task: asyncio.Task[Any]) -> None:
    _running_tasks.discard(task)
    if task.cancelled():
        return
    error = task.exception()
    if error is not None:
        context = {"message": f"{task.get_name()} failed", "exception": error, "task": task}
        task.get_loop().call_exception_handler(context)
