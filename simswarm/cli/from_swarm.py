"""Reads a running swarm for the option `--from-swarm` of `init` and `audit`."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import typer

from simswarm.cli.exits import LIVE, InvalidUsage, print_failure
from simswarm.cli.state import split_message, warn
from simswarm.swarm.base.errors import Unavailable

if TYPE_CHECKING:
    from simswarm.live.from_swarm.snapshot import Snapshot


def refuse_from_swarm_on_windows() -> None:
    """Raise `InvalidUsage` on Windows, which can't import the modules that read a swarm."""
    if sys.platform == "win32":
        raise InvalidUsage("--from-swarm needs Linux or macOS; on Windows, use WSL")


def read_running_swarm(context: str | None) -> Snapshot:
    """Read the swarm of a Docker context. If that fails, print the reason and exit with code 6."""
    from simswarm.live.from_swarm.snapshot import read_swarm

    try:
        return read_swarm(context)
    except Unavailable as error:
        warn(*split_message(f"error: {error.message}"))
        print_failure(LIVE, error.message)
        raise typer.Exit(LIVE) from None
