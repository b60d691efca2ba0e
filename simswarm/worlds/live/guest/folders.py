"""Create the sources of bind mounts in a host."""

from __future__ import annotations

import os
from collections.abc import Iterable

from simswarm.worlds.live.guest.commands import run


async def make_folders(paths: Iterable[str]) -> None:
    """Create empty folders to which any user of a container may write, where there is nothing.

    Raises:
        Unavailable: one can't be created.
    """
    # The kernel's paths can't be created; the engine reports those that are missing.
    wanted = (path for path in paths if not path.startswith(("/proc/", "/sys/")))
    if missing := [path for path in wanted if not os.path.lexists(path)]:
        await run("mkdir", "--parents", "--mode=777", "--", *missing)
