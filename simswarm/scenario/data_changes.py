"""Compares the data directories of two versions of a service."""

from __future__ import annotations

from simswarm.scenario.service_data import DataDirectory, ServiceData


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
    """Return the directories in which a new version finds the files of an old directory."""
    candidates = after.persistent
    if old.is_exact and any(directory.is_exact for directory in after.directories):
        # The files may still be mounted, but the program looks for them elsewhere.
        candidates = [directory for directory in candidates if directory.is_exact]
    return [
        new
        for new in candidates
        if new.location.scope == old.location.scope and old.has_same_files(new)
    ]
