"""Stores every committed version of every store object, as the reference for API responses.

All times use the simulation kernel's clock, which also runs while the swarm is forming.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import TypeVar

from simswarm.runner.events.client import Exchange
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.consensus import NewClusterForced, RaftRoleChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.nodes import ManagerSwitched, NodeLeft
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import StoredObject
from simswarm.swarm.store import Change, Deleted
from tests.oracles.base import RunContext

T = TypeVar("T", bound=StoredObject)
HISTORY_KINDS = (RaftRoleChanged, ProcessCrashed, NodeLeft, ManagerSwitched, NewClusterForced)
"""The trace record kinds that must be passed to `History.on_record`."""


@dataclass(slots=True)
class ObjectHistory:
    """All committed versions of one object, with its creation and deletion times."""

    created: Instant
    versions: list[StoredObject] = field(default_factory=list)
    deleted: Instant | None = None


class History:
    """The version history of all committed objects in a run, and the current Raft leaders."""

    def __init__(self, run: RunContext) -> None:
        self._run = run
        self.objects: dict[str, ObjectHistory] = {}
        """Object id → its version history."""
        self._leaders: set[str] = set()
        """The managers that currently consider themselves leader."""
        self._current_since: Instant | None = None
        """The time of the first commit under the current sole leader, or None before that commit.
        """
        self._departed: set[str] = set()
        """The nodes that have left the swarm and may have joined a different swarm."""
        self.is_forced = False
        """True after `--force-new-cluster`, which may undo commits."""

    def on_record(self, record: TraceRecord) -> None:
        """Track leader changes, departing nodes and `--force-new-cluster`."""
        self.is_forced |= isinstance(record, NewClusterForced)
        if isinstance(record, NodeLeft):
            self._departed.add(record.node)
        if isinstance(record, RaftRoleChanged) and record.role == "leader":
            self._leaders.add(record.node)
            self._current_since = None
        elif record.node in self._leaders:
            self._leaders.remove(record.node)
            self._current_since = None

    def on_committed(self, changes: Sequence[Change]) -> None:
        """Add the changes of a committed entry."""
        now = self._run.world.now
        if self._current_since is None and len(self._leaders) == 1:
            self._current_since = now
        for change in changes:
            entry = self.objects.setdefault(change.object.id, ObjectHistory(now))
            if isinstance(change, Deleted):
                entry.deleted = now
            else:
                entry.versions.append(change.object)

    def is_target_tracked(self, exchange: Exchange) -> bool:
        """Return True if a request was sent to a manager of the swarm that this history tracks."""
        view, target = self._run.view, exchange.target
        may_be_foreign = target in self._departed or target in view.truth.damaged_disks
        return target in view.members and not (may_be_foreign or self.is_forced)

    def is_current(self, exchange: Exchange) -> bool:
        """Return True if the leader had applied all commits when it responded.

        As in Docker, a deposed or newly elected leader may serve stale reads.
        """
        return self._current_since is not None and self._current_since < exchange.asked_at

    def is_leader(self, name: str) -> bool:
        """Return True if the named manager considers itself leader."""
        return name in self._leaders

    def get_versions(self, kind: type[T], id: str) -> list[T]:
        """Return all committed versions of an object, oldest first, or [] if it never existed."""
        entry = self.objects.get(id)
        return (
            []
            if entry is None
            else [version for version in entry.versions if isinstance(version, kind)]
        )

    def find_update(self, kind: type[T], id: str, version: int) -> tuple[T, T] | None:
        """Return an object before and after the update that replaced `version`, or None."""
        for old, new in pairwise(self.get_versions(kind, id)):
            # An entry may change an object several times, under one version.
            if old.meta.version == version != new.meta.version:
                return old, new
        return None

    def find_objects_existing_since(self, kind: type[T], since: Instant) -> Iterator[T]:
        """Yield the latest version of each existing object that was created before `since`."""
        for entry in self.objects.values():
            lasts = entry.created < since and entry.deleted is None
            if lasts and isinstance(newest := entry.versions[-1], kind):
                yield newest

    def find_versions_since(self, kind: type[T], since: Instant) -> Iterator[T]:
        """Yield all versions of the objects that were not deleted before `since`."""
        for entry in self.objects.values():
            if entry.deleted is None or entry.deleted >= since:
                yield from (version for version in entry.versions if isinstance(version, kind))
