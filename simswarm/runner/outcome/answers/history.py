"""Keeps every committed version of every object, and tells which answers can be compared with them.

All times are those of the simulator's kernel, which also runs while the swarm forms.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import TypeVar

from simswarm.runner.client import Exchange
from simswarm.runner.outcome.base import Observed
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord
from simswarm.swarm.model.objects import StoredObject
from simswarm.swarm.store import Change, Deleted

T = TypeVar("T", bound=StoredObject)
HISTORY_KINDS = ("raft.role", "process.crash", "node.left", "node.manager", FORCED_NEW_CLUSTER)
"""The kinds of records that `History` needs."""


@dataclass(slots=True)
class Life:
    """The versions of one object."""

    created: Instant
    versions: list[StoredObject] = field(default_factory=list)
    deleted: Instant | None = None


class History:
    """The committed objects of a run, and its leaders."""

    def __init__(self, run: Observed) -> None:
        self._run = run
        self.lives: dict[str, Life] = {}
        """By the object's id."""
        self._leaders: set[str] = set()
        """The managers that take themselves for the leader."""
        self._current_since: Instant | None = None
        """The first commit of the only leader."""
        self._strangers: set[str] = set()
        """The nodes that have left, and may be in another swarm."""
        self.is_forced = False
        """True after `--force-new-cluster`, which may undo commits."""

    def on_record(self, record: TraceRecord) -> None:
        """Follow a trace record."""
        self.is_forced |= record.kind == FORCED_NEW_CLUSTER
        if record.kind == "node.left":
            self._strangers.add(record.node)
        if record.get("role", None) == "leader":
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
            life = self.lives.setdefault(change.object.id, Life(now))
            if isinstance(change, Deleted):
                life.deleted = now
            else:
                life.versions.append(change.object)

    def covers(self, exchange: Exchange) -> bool:
        """True if a manager of the swarm that has this history was asked."""
        view, target = self._run.view, exchange.target
        is_stranger = target in self._strangers or target in view.truth.damaged_disks
        return target in view.members and not (is_stranger or self.is_forced)

    def is_current(self, exchange: Exchange) -> bool:
        """True if the leader knew all commits when it answered. As in Docker, one that was deposed
        or has just been elected may not."""
        return self._current_since is not None and self._current_since < exchange.asked_at

    def leads(self, name: str) -> bool:
        """True if a manager takes itself for the leader."""
        return name in self._leaders

    def versions(self, kind: type[T], id: str) -> list[T]:
        """Return the versions of an object, oldest first; none if it never existed."""
        life = self.lives.get(id)
        return [] if life is None else [one for one in life.versions if isinstance(one, kind)]

    def update(self, kind: type[T], id: str, version: int) -> tuple[T, T] | None:
        """Return an object at a version and after its next change, if there is one."""
        for old, new in pairwise(self.versions(kind, id)):
            # An entry may change an object several times, under one version.
            if old.meta.version == version != new.meta.version:
                return old, new
        return None

    def lasting(self, kind: type[T], since: Instant) -> Iterator[T]:
        """Return the newest version of each object that has existed since before a time."""
        for life in self.lives.values():
            lasts = life.created < since and life.deleted is None
            if lasts and isinstance(newest := life.versions[-1], kind):
                yield newest

    def recent(self, kind: type[T], since: Instant) -> Iterator[T]:
        """Return all versions of the objects that weren't deleted before a time."""
        for life in self.lives.values():
            if life.deleted is None or life.deleted >= since:
                yield from (one for one in life.versions if isinstance(one, kind))
