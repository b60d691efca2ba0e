"""Watch Docker's swarm: read the managers' roles, and take snapshots of the leader's objects.

    poll = the roles in the managers' logs ──> if one leads: its tasks, services and nodes

Only the leader is asked, because it responds from its own store: other managers would wait for it.
Without a leader nothing can change.

Invariants:
    I1. `observed_until` is the start of the last poll that has ended with a snapshot, or has found
        that no running manager leads. So nothing is evaluated on stale data.
    I2. If no poll ends for `LONGEST_SILENCE`, the observation ends.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Literal, Protocol

from simswarm.docker.api.errors import ApiError
from simswarm.docker.units import parse_rfc3339
from simswarm.live.docker_swarm.history import History, Snapshot
from simswarm.live.hosts.engine_api import EngineAPI
from simswarm.live.supervisor.following import LONGEST_SILENCE, STALL, ObservationLostError
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import RaftRoleChanged, RaftRoleName
from simswarm.swarm.base.trace.nodes import ManagerSwitched
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.live.guest.commands import LoggedRole
from simswarm.worlds.live.traces import Applied, Entry, Observed

PERIOD: Duration = 250 * MILLISECOND
URGENT_PERIOD: Duration = 100 * MILLISECOND
"""The shorter polling period, used while a scheduled callback is waiting for the next poll."""
FULL_PERIOD: Duration = 2 * SECOND
"""The polling period for state that only commands change: networks, cluster, worker roles."""
CATCH_UP_PERIOD: Duration = 2 * SECOND
"""The time after an election during which snapshots older than the last one are ignored."""


class PolledNode(Protocol):
    """The interface of a Docker node that `Poller` polls."""

    name: str
    api: EngineAPI
    up: bool
    paused: bool
    is_starting: bool
    last_end: Instant
    """The time at which the node's dockerd last exited."""

    async def read_raft_role_changes(self) -> tuple[LoggedRole, ...]:
        """Return the Raft role changes that the node's dockerd has logged since the last call."""

    def convert_wall_time(self, at: Instant) -> Instant:
        """Convert a time on the node's wall clock to the supervisor's monotonic clock."""


@dataclass(eq=False, repr=False)
class Poller:
    """Polls the state of a real Docker swarm. All times use the supervisor's monotonic clock."""

    _nodes: Mapping[str, PolledNode]
    _history: History
    _add: Callable[[str, Entry], None]
    """Callback that receives each trace entry and the name of its node."""
    _on_started: Callable[[str, Instant], None]
    """Callback that is invoked with the start time when a node's dockerd has started."""
    _on_host_fault: Callable[[str, float], None]
    observed_until: Instant = field(default_factory=time.monotonic_ns)
    unreachable: list[tuple[str, str]] = field(default_factory=list)
    """The latest snapshot's leader, with the address of each manager that it couldn't reach."""
    _roles: dict[str, tuple[Instant, LoggedRole]] = field(default_factory=dict)
    """The latest Raft role of each node that has had one, with the time it was logged."""
    _term: int = 0
    """The term of the last snapshot."""
    _last_commit_at: Instant = 0
    """The time of the last change. The trace drops a record that follows one of a later change."""
    _last_start: Instant = 0
    _last_end: Instant = 0
    _next_full: Instant = 0
    _wanted: Instant = 0
    """The time of the latest `request_poll` call; a poll must start after it."""
    _polling: asyncio.Task[None] | None = None
    _snapshot: tuple[str, asyncio.Task[Snapshot]] | None = None
    """The name of the node being queried, and the task that takes the snapshot."""
    _failure: str = ""

    def request_poll(self, *, after_write: bool = False) -> None:
        """Request an immediate poll, so that a pending response can be delivered sooner.

        If `after_write` is true, the poll also reads the rarely changing objects, such as networks.
        """
        self._wanted = time.monotonic_ns()
        if after_write:
            self._next_full = 0

    def reset_term(self) -> None:
        """Accept leaders of lower terms, because a manager has created a new Raft group."""
        self._term = 0

    def cancel_snapshot(self, name: str) -> None:
        """Cancel a pending snapshot request to a node that was crashed or paused."""
        if self._snapshot is not None and self._snapshot[0] == name:
            self._snapshot[1].cancel()

    def step(self, now: Instant, due: float) -> None:
        """Start a poll if one is due. `due` is the time of the earliest scheduled callback.

        Raises:
            Unobserved: no poll has ended for too long.
        """
        if self._polling is not None and self._polling.done():
            polled = self._polling
            self._polling = None
            polled.result()
        if self._failure and now - self.observed_until > LONGEST_SILENCE:
            raise ObservationLostError(f"{self._failure} for {LONGEST_SILENCE // SECOND} s")
        period = URGENT_PERIOD if self.observed_until < due <= now else PERIOD
        is_due = now - self._last_start >= period or self._wanted > self._last_start
        if self._polling is None and is_due:
            self._last_start = now
            self._polling = asyncio.get_running_loop().create_task(self._poll(now))

    async def wait_for_first_poll(self) -> None:
        """Poll until the nodes' earlier roles and the swarm's current objects have been read.

        Raises:
            ObservationLostError: no poll has ended for too long.
        """
        while not self._last_end:
            self.step(time.monotonic_ns(), math.inf)
            await asyncio.sleep(URGENT_PERIOD / SECOND)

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
            raise ObservationLostError(error.message) from None
        leader = self._find_leader()
        if leader is not None and not await self._record_leader_snapshot(leader, is_full=is_full):
            self._next_full = 0 if is_full else self._next_full
            return
        now = time.monotonic_ns()
        silence = now - (self._last_end or start)
        self._last_end = now
        if silence > STALL + PERIOD:
            self._on_host_fault("the swarm wasn't observed for {}", silence / SECOND)
        self.observed_until = start
        self._failure = ""

    async def _read_roles(self, node: PolledNode) -> None:
        for logged in await node.read_raft_role_changes():
            at = node.convert_wall_time(parse_rfc3339(logged.time))
            before = self._roles.get(node.name)
            if logged.role == "started":
                self._on_started(node.name, at)
                continue
            if not node.up and at > node.last_end > 0:
                continue  # It was logged between the record of the crash and the crash itself.
            self._roles[node.name] = at, logged
            record = _build_role_record(node.name, logged.role, logged.term, before and before[1])
            self._add(node.name, Observed(at, record))

    def _find_leader(self) -> PolledNode | None:
        """Return the leader of the highest term, unless it is down or paused."""
        leaders = [
            (logged.term, name)
            for name, (since, logged) in self._roles.items()
            if logged.role == "leader" and logged.term >= self._term
            if self._nodes[name].up and since > self._nodes[name].last_end
        ]
        leader = self._nodes[max(leaders)[1]] if leaders else None
        return None if leader is None or leader.paused else leader

    async def _record_leader_snapshot(self, leader: PolledNode, *, is_full: bool) -> bool:
        """Record the changes in the leader's snapshot; return False if it is unusable."""
        self._failure = f"the leader {leader.name} has not responded"
        reading = asyncio.create_task(_take_snapshot(leader.api, is_full=is_full))
        self._snapshot = leader.name, reading
        await asyncio.wait([reading])
        if reading.cancelled():
            return False
        try:
            snapshot = reading.result()
        except (ApiError, OSError):
            return False
        now = time.monotonic_ns()
        (since, logged) = self._roles[leader.name]
        is_behind = logged.term != self._term and snapshot.version < self._history.index
        if is_behind and now - since < CATCH_UP_PERIOD:
            return False
        self._term = logged.term
        statuses = filter(None, (node.get("ManagerStatus") for node in snapshot.nodes))
        self.unreachable = [
            (leader.name, status["Addr"].partition(":")[0])
            for status in statuses
            if status.get("Reachability") == "unreachable"
        ]
        at = max(since, self._last_commit_at)
        for commit in self._history.follow(snapshot):
            at = (
                now if commit.at is None else min(now, max(at, leader.convert_wall_time(commit.at)))
            )
            self._add(leader.name, Applied(at, commit.version, commit.changes))
            for record in commit.records:
                self._add(leader.name, Observed(at, record))
            self._last_commit_at = at
        return True


async def _take_snapshot(api: EngineAPI, *, is_full: bool) -> Snapshot:
    """Read a snapshot of the swarm's objects from the Engine API.

    Tasks are read first, so the snapshot always includes the changes that caused a task to change.
    """
    tasks = await api.get("/tasks")
    snapshot = Snapshot(tasks, *await asyncio.gather(api.get("/services"), api.get("/nodes")))
    if not is_full:
        return snapshot
    # `/networks` would hide an error of the swarm, which `/swarm` then shows.
    return snapshot._replace(networks=await api.get("/networks"), cluster=await api.get("/swarm"))


def _build_role_record(
    name: str, role: RaftRoleName | Literal["stopped"], term: int, before: LoggedRole | None
) -> TraceRecord:
    if role == "stopped":
        return ManagerSwitched(action="stop", raft_id=None)
    previous = before.term if before is not None and before.role == role else None
    leader = name if role == "leader" else None
    return RaftRoleChanged(role=role, term=term, leader=leader, previous_term=previous)
