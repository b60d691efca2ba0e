"""Prepare a host container to run a nested Docker engine (Docker-in-Docker).

Source: moby hack/dind, and cgroups(7).
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from simswarm.worlds.live.guest.boot import ENGINE_SOCKET
from simswarm.worlds.live.guest.subprocesses import run

_PREPARE = f"""
# A container that isn't privileged has these mounts, but can't write to them.
for folder in /sys /sys/fs/cgroup /sys/fs/cgroup/*; do
  if mountpoint -q "$folder"; then mount -o remount,bind,rw "$folder"; fi
done

# With cgroup v2, a group that has processes can't give its controllers to groups below it.
cd /sys/fs/cgroup
if [ -f cgroup.controllers ]; then
  mkdir -p agent
  wanted=$(sed 's/[^ ]*/+&/g' cgroup.controllers)
  for attempt in $(seq 100); do
    for pid in $(cat cgroup.procs); do echo "$pid" >agent/cgroup.procs || true; done
    if echo "$wanted" >cgroup.subtree_control; then break; fi
  done
fi

ln -sf {ENGINE_SOCKET} /run/docker.sock
"""


async def prepare() -> None:
    """Set up cgroups so that task containers can use them.

    Raises:
        Unavailable: The host container does not have the required privileges.
    """
    await run("sh", "-e", input=_PREPARE)


def remove_leftover_cgroups() -> None:
    """Remove the container cgroups left over from before a reboot, except those in use."""
    root = Path("/sys/fs/cgroup")
    for pattern in ("docker/*/", "*/docker/*/"):  # cgroup v2, and v1
        for group in root.glob(pattern):
            with contextlib.suppress(OSError):
                group.rmdir()
