"""Compares the data directories of two versions of a service."""

from __future__ import annotations

from simswarm.scenario.programs.service_data import DataDirectory, ServiceData, is_fixed_hostname
from simswarm.swarm.model.specs import Mount

KEEPS_OLD_VOLUME = (
    "a node that already has the volume keeps its old options, so the data splits between nodes"
)
"""The effect of a new definition for a volume that keeps its name."""


def _get_volume_definition(mount: Mount) -> dict[str, str]:
    """Return the driver and the driver options with which a node creates a mount's volume."""
    options = dict(mount.options)
    driver = (mount.driver or options.get("driver") or "local").removesuffix(":latest")
    return {"driver": driver} | {
        key: value for key, value in options.items() if key.startswith("driver_opts.")
    }


def is_volume_redefined(old: DataDirectory, after: ServiceData) -> bool:
    """Return True if the volume of an old directory keeps its name, but gets other options.

    Docker uses the driver and its options only to create a volume that a node doesn't have yet.
    """
    mount = old.location.mount
    if mount is None or mount.kind != "volume" or not mount.source:
        return False
    return any(
        new is not None
        and (new.kind, new.source) == (mount.kind, mount.source)
        and _get_volume_definition(new) != _get_volume_definition(mount)
        for new in (directory.location.mount for directory in after.directories)
    )


def find_abandoned_directories(before: ServiceData, after: ServiceData) -> list[DataDirectory]:
    """Return the directories with data that the new version doesn't use, even on the same node."""
    if before.is_in_memory:
        return []
    return [
        directory
        for directory in before.persistent
        if directory.content != "logs" and not find_continuations(directory, after)
    ]


def find_continuations(old: DataDirectory, after: ServiceData) -> list[DataDirectory]:
    """Return the directories in which a new version finds the files of an old directory.

    A first fixed host name is taken to be the current one, which no stack file shows.
    """
    candidates = after.persistent
    if old.is_exact and any(directory.is_exact for directory in after.directories):
        # The files may still be mounted, but the program looks for them elsewhere.
        candidates = [directory for directory in candidates if directory.is_exact]
    return [
        new
        for new in candidates
        if new.location.scope == old.location.scope
        if old.has_same_files(new) or _gets_first_hostname(old, new)
    ]


def _gets_first_hostname(old: DataDirectory, new: DataDirectory) -> bool:
    """Return True if two directories differ only in that the new one has a fixed host name."""
    if old.hostname is None or new.hostname is None:
        return False
    if is_fixed_hostname(old.hostname) or not is_fixed_hostname(new.hostname):
        return False
    old_parent = old.location.address.removesuffix(old.path.removeprefix(old.base))
    return new.location.address == old_parent + new.path.removeprefix(new.base)
