"""Decides whether the source of a bind mount exists on a machine.

A machine with a list of folders has only those. A machine without one has every path that is not in
another machine's list.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from pathlib import PurePosixPath
from posixpath import normpath

from simswarm.swarm.base.values import Value

EVERYWHERE = ("/proc", "/sys", "/var/lib/docker", "/var/run/docker.sock", "/run/docker.sock")
"""Paths that every machine with Docker has."""


class Folders(Value, frozen=True):
    """The paths of one machine."""

    own: tuple[str, ...] | None = None
    listed: tuple[str, ...] = ()
    """The folders of all machines."""

    @classmethod
    def of(cls, name: str, by_machine: Mapping[str, tuple[str, ...]]) -> Folders:
        """Return the paths of a machine, given the lists of those that have one."""
        listed = tuple(folder for folders in by_machine.values() for folder in folders)
        return cls(by_machine.get(name), listed)

    def has(self, path: str) -> bool:
        """True if an absolute path exists."""
        if self.own is None and not _is_in(path, self.listed):
            return True
        known = (*(self.own or ()), *EVERYWHERE)
        return _is_in(path, known) or any(_is_in(folder, (path,)) for folder in known)


def _is_in(path: str, folders: Iterable[str]) -> bool:
    return any(PurePosixPath(normpath(path)).is_relative_to(folder) for folder in folders)
