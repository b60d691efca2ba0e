"""Checks that the engine has disk space for a container's directories.

Source: moby daemon/graphdriver/overlay2 (create, Get). The first error was recorded on 20.10.24.
"""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.checks.refusal import DATA_ROOT, Refusal, refuse

NO_SPACE_TO_PULL = f"write {DATA_ROOT}/tmp/GetImageBlobID: no space left on device"
NO_SPACE_TO_CREATE = f"mkdir {DATA_ROOT}/overlay2/ID-init: no space left on device"
NO_SPACE_TO_START = f"mkdir {DATA_ROOT}/overlay2/ID/merged: no space left on device"


def check_space_to_create(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Check that the container's layers can be created."""
    if machine.is_disk_full:
        yield refuse("image", NO_SPACE_TO_CREATE)


def check_space_to_start(config: ContainerConfig, machine: Machine) -> Iterator[Refusal]:
    """Check that the mount point of the container's file system can be created."""
    if machine.is_disk_full:
        yield refuse("image", NO_SPACE_TO_START)
