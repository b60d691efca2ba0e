"""Determines whether the source of a bind mount exists on a simulated machine.

A machine with a configured list of directories has only those. A machine without a list has every
path that is not in another machine's list.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import PurePosixPath
from posixpath import normpath

from simswarm.swarm.base.values import Value

STANDARD_PATHS = ("/proc", "/sys", "/var/lib/docker", "/var/run/docker.sock", "/run/docker.sock")
"""Paths that every machine with Docker has."""


class Folders(Value, frozen=True):
    """The directories that exist on one machine."""

    own: tuple[str, ...] | None = None
    listed: tuple[str, ...] = ()
    """The directories that are configured for any machine."""

    @classmethod
    def of(cls, name: str, by_machine: Mapping[str, tuple[str, ...]]) -> Folders:
        """Return the directories of machine `name`, given the configured lists by machine."""
        listed = tuple(folder for folders in by_machine.values() for folder in folders)
        return cls(by_machine.get(name), listed)

    def has(self, path: str) -> bool:
        """True if an absolute path exists."""
        if self.own is None and not _is_under_any_directory(path, self.listed):
            return True
        known = (*(self.own or ()), *STANDARD_PATHS)
        return _is_under_any_directory(path, known) or any(
            _is_under_any_directory(folder, (path,)) for folder in known
        )


def _is_under_any_directory(path: str, folders: Iterable[str]) -> bool:
    return any(PurePosixPath(normpath(path)).is_relative_to(folder) for folder in folders)
