"""Progress: a bar or a spinner on a terminal, else a line every ten seconds."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from simswarm.cli.state import say, state
from simswarm.swarm.base.printable import printable

LINE_PERIOD = 10.0
"""Seconds between two lines without a terminal."""


@contextmanager
def progress_bar(columns: Callable[[Any], Any], **task: Any) -> Iterator[Callable[..., None]]:
    """Show a bar. Yields a function that takes a line and the changed fields of the bar's task.

    `columns` returns the bar's columns from the module `rich.progress`. Without a terminal, the
    function prints its line every ten seconds, unless the output is JSON.
    """
    if state.shows_progress:
        from rich import progress
        from rich.console import Console

        console = Console(stderr=True, highlight=False, emoji=False, soft_wrap=True)
        # rich prints redirected lines above the bar, on stderr, where a pipe would miss them.
        bar = progress.Progress(
            *columns(progress), console=console, transient=True, redirect_stdout=sys.stdout.isatty()
        )
        with bar:
            id = bar.add_task(**{"description": "", **task})
            yield lambda line, **fields: bar.update(id, **fields)
        return
    next_line = time.monotonic() + LINE_PERIOD

    def tell(line: str, **_: Any) -> None:
        nonlocal next_line
        if state.progress and state.format == "text" and time.monotonic() >= next_line:
            next_line = time.monotonic() + LINE_PERIOD
            say(line)

    yield tell


@contextmanager
def simulated_time(verb: str = "simulated") -> Iterator[Callable[[int, int], None]]:
    """Show how far a run is. Yields a function of the simulated time and the expected end,
    which is 0 while the swarm forms, and while `begin: converged` waits."""

    def columns(rich: Any) -> Any:
        return rich.TextColumn("{task.description}"), rich.BarColumn(), rich.TimeElapsedColumn()

    def update(now: int, end: int) -> None:
        seconds = f"{now / 1e9:.1f}".removesuffix(".0")
        before = (
            f"waiting until the swarm has converged: {seconds} s" if now else "forming the swarm"
        )
        line = f"{verb} {seconds} of {end / 1e9:.0f} s" if end else before
        tell(f"  {line}", description=line, completed=now if end else 0, total=max(end, 1))

    with progress_bar(columns, total=1) as tell:
        yield update


def time_left(seconds: float) -> str:
    """Return `40 s left`, `12 min left` or `3.5 h left`."""
    if seconds < 100:
        return f"{max(seconds, 0):.0f} s left"
    return f"{seconds / 60:.0f} min left" if seconds < 6000 else f"{seconds / 3600:.1f} h left"


@contextmanager
def counted_runs(before: int = 0) -> Iterator[Callable[..., None]]:
    """Show finished runs, their rate and the time left. `before`: runs of an earlier call.

    Yields a function of the numbers of finished and of all runs, and of further remarks.
    """
    began = time.monotonic()

    def columns(rich: Any) -> Any:
        return rich.BarColumn(), rich.TextColumn("{task.description}")

    def update(done: int, total: int, *remarks: str) -> None:
        rate = max(done - before, 1) / max(time.monotonic() - began, 1e-3)
        speed = f"{rate:.1f} runs/s", time_left((total - done) / rate)
        line = ", ".join((f"{done:,} of {total:,} runs", *remarks, *speed))
        tell(line, completed=done, total=total, description=line)

    with progress_bar(columns, total=None) as tell:
        yield update


@contextmanager
def settling() -> Iterator[Callable[[int, int], None]]:
    """Show a plan's simulated time, its rate, and an upper limit of the time left for this stack.

    Yields a function of the simulated time and the time by which that stack must have settled.
    """
    began = time.monotonic()

    def update(now: int, limit: int) -> None:
        rate = max(now / 1e9, 1) / max(time.monotonic() - began, 1e-3)
        left = time_left((limit - now) / 1e9 / rate)
        show(f"simulated {now / 1e9:.0f} s, {rate:.1f} × real time, at most {left} for this stack")

    with activity("planning") as show:
        yield update


@contextmanager
def activity(name: str) -> Iterator[Callable[[str], None]]:
    """Show work of unknown length. Yields a function that takes its current state in words."""

    def columns(rich: Any) -> Any:
        words = rich.TextColumn("{task.description}", markup=False)
        return rich.SpinnerColumn(), words, rich.TimeElapsedColumn()

    with progress_bar(columns, description=name, total=None) as tell:
        yield lambda words: tell(f"  {words}", description=printable(words))
