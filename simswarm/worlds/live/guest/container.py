"""Prepare a host's container for a Docker engine of its own.

Source: the steps that Docker-in-Docker needs (moby hack/dind), and cgroups(7).
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from simswarm.worlds.live.guest.boot import ENGINE_SOCKET
from simswarm.worlds.live.guest.commands import run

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
    """Make control groups usable for the tasks' containers.

    Raises:
        Unavailable: the container lacks the privileges for it.
    """
    await run("sh", "-e", input=_PREPARE)


def remove_control_groups() -> None:
    """Remove the groups of a boot's containers, which outlive it. The kernel keeps those in use."""
    root = Path("/sys/fs/cgroup")
    for pattern in ("docker/*/", "*/docker/*/"):  # cgroup v2, and v1
        for group in root.glob(pattern):
            with contextlib.suppress(OSError):
                group.rmdir()
