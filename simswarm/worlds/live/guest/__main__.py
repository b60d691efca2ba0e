"""Run the guest agent: `python -m simswarm.worlds.live.guest`."""

import asyncio
import os
from typing import Any, NoReturn

from simswarm.worlds.live.guest.agent import Agent
from simswarm.worlds.live.open_files import raise_open_files_limit


def _exit_on_unhandled_exception(
    loop: asyncio.AbstractEventLoop, context: dict[str, Any]
) -> NoReturn:
    """Exit the agent after an unhandled exception, which aborts the run without a verdict."""
    loop.default_exception_handler(context)
    os._exit(70)


async def _run_agent() -> NoReturn:
    asyncio.get_running_loop().set_exception_handler(_exit_on_unhandled_exception)
    await Agent().run()
    os._exit(0)  # The kernel kills the container's remaining processes.


if __name__ == "__main__":
    # Recent engines give a container 1,024 descriptors, and each pending request holds one.
    raise_open_files_limit()
    asyncio.run(_run_agent())
