"""Create the source directories of bind mounts on a host."""

from __future__ import annotations

import os
from collections.abc import Iterable

from simswarm.worlds.live.guest.subprocesses import run


async def make_directories(paths: Iterable[str]) -> None:
    """Create a world-writable directory at each path that does not exist yet.

    Raises:
        Unavailable: A directory cannot be created.
    """
    # Paths in procfs and sysfs can't be created; the engine reports them if they are missing.
    wanted = (path for path in paths if not path.startswith(("/proc/", "/sys/")))
    if missing := [path for path in wanted if not os.path.lexists(path)]:
        await run("mkdir", "--parents", "--mode=777", "--", *missing)
