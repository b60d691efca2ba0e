"""Run the guest agent: `python -m simswarm.worlds.live.guest`."""

import asyncio
import os
from typing import Any, NoReturn

from simswarm.worlds.live.guest.agent import Agent


def _end_after_bug(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> NoReturn:
    """End the host, so that the supervisor loses its stream and gives no verdict."""
    loop.default_exception_handler(context)
    os._exit(70)


async def _run() -> NoReturn:
    asyncio.get_running_loop().set_exception_handler(_end_after_bug)
    await Agent().run()
    os._exit(0)  # The kernel ends everything else with the container.


if __name__ == "__main__":
    asyncio.run(_run())
