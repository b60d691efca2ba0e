"""Watch Docker's swarm: read the managers' roles, and take snapshots of the leader's objects.

    poll = the roles in the managers' logs ──> if one leads: its tasks, services and nodes

Only the leader is asked, because it answers from its own store: other managers would wait for it.
Without a leader nothing can change.

Invariants:
    I1. `observed_until` is the start of the last poll that has ended with a snapshot, or has found
        that no running manager leads. So nothing is judged on older data.
    I2. If no poll ends for `LONGEST_SILENCE`, the observation ends.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Protocol

from simswarm.docker.api.errors import ApiError
from simswarm.docker.units import parse_rfc3339
from simswarm.live.docker_swarm.history import History, Snapshot
from simswarm.live.hosts.engine_api import EngineAPI
from simswarm.live.supervisor.following import LONGEST_SILENCE, STALL, Unobserved
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.worlds.live.guest.orders import LoggedRole
from simswarm.worlds.live.traces import Applied, Entry, Observed

PERIOD: Duration = 250 * MILLISECOND
URGENT_PERIOD: Duration = 100 * MILLISECOND
"""The period while something waits for the observed time."""
FULL_PERIOD: Duration = 2 * SECOND
"""The period for what only commands change: networks, the cluster, and the roles of workers."""
CATCHING_UP: Duration = 2 * SECOND
"""For this time, a new leader that shows older objects than the last one isn't believed."""


class PolledNode(Protocol):
    """A host with its dockerd."""

    name: str
    api: EngineAPI
    up: bool
    paused: bool
    is_starting: bool
    last_end: Instant
    """The time at which its dockerd last ended."""

    async def read_roles(self) -> tuple[LoggedRole, ...]:
        """Return the roles that it has logged since the last call."""

    def from_wall(self, at: Instant) -> Instant:
        """Translate a time of its wall clock into one of the supervisor's monotonic clock."""


@dataclass(eq=False, repr=False)
class Poller:
    """Polls one swarm. Times are those of the supervisor's monotonic clock."""

    _nodes: Mapping[str, PolledNode]
    _history: History
    _add: Callable[[str, Entry], None]
    """Called with each entry and its node's name."""
    _on_started: Callable[[str, Instant], None]
    """Called when a node's dockerd has started, with the time of that."""
    _on_host_fault: Callable[[str], None]
    observed_until: Instant = field(default_factory=time.monotonic_ns)
    _roles: dict[str, tuple[Instant, LoggedRole]] = field(default_factory=dict)
    """The last role of each node that has had one, and since when."""
    _term: int = 0
    """The term of the last snapshot."""
    _last_start: Instant = 0
    _last_end: Instant = 0
    _next_full: Instant = 0
    _wanted: Instant = 0
    """Something waits for a poll that starts after this time."""
    _polling: asyncio.Task[None] | None = None
    _snapshot: tuple[str, asyncio.Task[Snapshot]] | None = None
    """The snapshot under way, and the node that is asked."""
    _failure: str = ""

    def hurry(self, *, after_write: bool = False) -> None:
        """Poll again without a pause, because an answer waits for the observed time."""
        self._wanted = time.monotonic_ns()
        if after_write:
            self._next_full = 0

    def begin_anew(self) -> None:
        """Accept leaders of lower terms, because a manager has created a new Raft group."""
        self._term = 0

    def stop_asking(self, name: str) -> None:
        """Give up a snapshot of a node that was crashed or paused."""
        if self._snapshot is not None and self._snapshot[0] == name:
            self._snapshot[1].cancel()

    def step(self, now: Instant, due: float) -> None:
        """Start a poll if it is time. Nothing is scheduled before `due`.

        Raises:
            Unobserved: no poll has ended for too long.
        """
        if self._polling is not None and self._polling.done():
            polled, self._polling = self._polling, None
            polled.result()
        if self._failure and now - self.observed_until > LONGEST_SILENCE:
            raise Unobserved(f"{self._failure} for {LONGEST_SILENCE // SECOND} s")
        period = URGENT_PERIOD if self.observed_until < due <= now else PERIOD
        is_due = now - self._last_start >= period or self._wanted > self._last_start
        if self._polling is None and is_due:
            self._last_start = now
            self._polling = asyncio.get_running_loop().create_task(self._poll(now))

    async def _poll(self, start: Instant) -> None:
        is_full = start >= self._next_full or not self._term
        if is_full:
            self._next_full = start + FULL_PERIOD
        managers = (*self._roles, *self._history.managers)
        asked = [
            node
            for name, node in self._nodes.items()
            if is_full or name in managers or node.is_starting
        ]
        try:
            await asyncio.gather(*map(self._read_roles, asked))
        except Unavailable as error:
            raise Unobserved(error.message) from None
        leader = self._leader()
        if leader is not None and not await self._follow(leader, is_full=is_full):
            self._next_full = 0 if is_full else self._next_full
            return
        now = time.monotonic_ns()
        silence, self._last_end = now - (self._last_end or start), now
        if silence > STALL + PERIOD:
            self._on_host_fault(f"the swarm wasn't observed for {silence / SECOND:.1f} s")
        self.observed_until, self._failure = start, ""

    async def _read_roles(self, node: PolledNode) -> None:
        for logged in await node.read_roles():
            at, before = node.from_wall(parse_rfc3339(logged.time)), self._roles.get(node.name)
            if logged.role == "started":
                self._on_started(node.name, at)
                continue
            if not node.up and at > node.last_end > 0:
                continue  # It was logged between the record of the crash and the crash itself.
            self._roles[node.name] = at, logged
            self._add(node.name, _role_record(at, node.name, logged, before and before[1]))

    def _leader(self) -> PolledNode | None:
        """Return the leader of the highest term, unless it is down or paused."""
        leaders = [
            (logged.term, name)
            for name, (since, logged) in self._roles.items()
            if logged.role == "leader" and logged.term >= self._term
            if self._nodes[name].up and since > self._nodes[name].last_end
        ]
        leader = self._nodes[max(leaders)[1]] if leaders else None
        return None if leader is None or leader.paused else leader

    async def _follow(self, leader: PolledNode, *, is_full: bool) -> bool:
        """Add the changes that a leader shows; False if it gives no usable snapshot."""
        self._failure = f"the leader {leader.name} has not answered"
        reading = asyncio.create_task(_take_snapshot(leader.api, is_full=is_full))
        self._snapshot = leader.name, reading
        await asyncio.wait([reading])
        if reading.cancelled():
            return False
        try:
            snapshot = reading.result()
        except (ApiError, OSError):
            return False
        now, (since, logged) = time.monotonic_ns(), self._roles[leader.name]
        is_behind = logged.term != self._term and snapshot.version < self._history.index
        if is_behind and now - since < CATCHING_UP:
            return False
        self._term, at = logged.term, since
        for commit in self._history.follow(snapshot):
            at = now if commit.at is None else min(now, max(at, leader.from_wall(commit.at)))
            self._add(leader.name, Applied(at, commit.version, commit.changes))
            for kind, fields in commit.records:
                self._add(leader.name, Observed(at, kind, fields))
        return True


async def _take_snapshot(api: EngineAPI, *, is_full: bool) -> Snapshot:
    """Read tasks first, so that the causes of their changes are never missing."""
    tasks = await api.get("/tasks")
    snapshot = Snapshot(tasks, *await asyncio.gather(api.get("/services"), api.get("/nodes")))
    if not is_full:
        return snapshot
    # `/networks` would hide an error of the swarm, which `/swarm` then shows.
    return snapshot._replace(networks=await api.get("/networks"), cluster=await api.get("/swarm"))


def _role_record(at: Instant, name: str, logged: LoggedRole, before: LoggedRole | None) -> Observed:
    if logged.role == "stopped":
        return Observed(at, "node.manager", (("action", "stop"), ("raft_id", None)))
    previous = before.term if before is not None and before.role == logged.role else None
    leader = name if logged.role == "leader" else None
    role = ("role", logged.role), ("term", logged.term)
    return Observed(at, "raft.role", (*role, ("leader", leader), ("previous_term", previous)))
