"""Run the system's commands, such as `ip` and `nft`."""

from __future__ import annotations

import asyncio
import shlex
from asyncio.subprocess import DEVNULL, PIPE

from simswarm.swarm.base.errors import Unavailable


async def run(*words: str, input: str | None = None) -> str:
    """Run a command to its end and return its output.

    Raises:
        Unavailable: it failed.
    """
    stdin = DEVNULL if input is None else PIPE
    process = await asyncio.create_subprocess_exec(*words, stdin=stdin, stdout=PIPE, stderr=PIPE)
    output, errors = await process.communicate(None if input is None else input.encode())
    if process.returncode:
        raise Unavailable(f"{shlex.join(words)}: {errors.decode(errors='replace').strip()}")
    return output.decode(errors="replace")


async def ip(*lines: str, namespace: str = "") -> None:
    """Run lines of `ip -batch`, in a named network namespace or in this one."""
    options = ("-netns", namespace) if namespace else ()
    await run("ip", *options, "-batch", "-", input="".join(f"{line}\n" for line in lines))
