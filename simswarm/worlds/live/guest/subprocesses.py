"""Run system commands, such as `ip` and `nft`, as subprocesses."""

from __future__ import annotations

import asyncio
import shlex
from asyncio.subprocess import DEVNULL, PIPE

from simswarm.swarm.base.errors import Unavailable


async def run(*words: str, input: str | None = None) -> str:
    """Run a command to completion and return its standard output.

    Raises:
        Unavailable: The command exited with a non-zero status.
    """
    stdin = DEVNULL if input is None else PIPE
    process = await asyncio.create_subprocess_exec(*words, stdin=stdin, stdout=PIPE, stderr=PIPE)
    output, errors = await process.communicate(None if input is None else input.encode())
    if process.returncode:
        raise Unavailable(f"{shlex.join(words)}: {errors.decode(errors='replace').strip()}")
    return output.decode(errors="replace")


async def ip(*lines: str, namespace: str = "") -> None:
    """Run commands with `ip -batch`, in the named network namespace or else the current one."""
    options = ("-netns", namespace) if namespace else ()
    await run("ip", *options, "-batch", "-", input="".join(f"{line}\n" for line in lines))
