"""Records the Raft activity of a manager in a live run, so that the supervisor can check it.

    Node.step ──> effects ──┬──> driver
                            └──> RaftSeen: booted(records) · wrote(mode, records) · stepped(…)

In a simulation, checkers read these facts from the manager in memory. Here they go to the trace
file; `check/raft/safety.py` checks both. A `RaftStepped` is recorded only when it differs from the
last one.

Not here: the entries that managers apply (`traces.py`), the checks (`check/`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from simswarm.swarm.base.effects import Effect, Input, Write, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Now
from simswarm.swarm.base.values import Value
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node import Node
from simswarm.swarm.raft import Index, RaftID, Role, Term


class RaftBooted(Value, frozen=True, tag="booted"):
    """A manager has started with these records from its log file."""

    records: tuple[bytes, ...]
    raft_id: RaftID = 0
    """Its id in the group: a machine that rejoins the group gets a new one."""


class RaftWrote(Value, frozen=True, tag="wrote"):
    """A manager has requested to write these records to its log file."""

    mode: WriteMode
    records: tuple[bytes, ...]


class RaftStepped(Value, frozen=True, tag="stepped"):
    """A manager's Raft state after a step."""

    committed: Index
    role: Role
    term: Term


RaftSeen = RaftBooted | RaftWrote | RaftStepped


class WatchedNode:
    """A wrapper that records a node's Raft activity while the node is a manager."""

    def __init__(
        self, node: Node, sink: Callable[[RaftSeen], None], started: Callable[[Manager], None]
    ) -> None:
        self.node = node
        self._sink = sink
        self._started = started
        self._last: RaftStepped | None = None
        self._manager: Manager | None = None

    def step(self, input: Input, now: Now) -> list[Effect]:
        """Let the node take a step, and record what its manager did."""
        effects = self.node.step(input, now)
        self.observe(effects)
        return effects

    def observe(self, effects: list[Effect]) -> None:
        """Record what the manager did in a step."""
        manager = self.node.manager
        if manager is not self._manager:
            self._manager = manager
            if manager is not None:
                self._started(manager)
                replica = manager.replica
                self._sink(RaftBooted(replica.consensus.recovered, replica.consensus.raw.raft.id))
        if manager is None:
            return
        for effect in effects:
            if isinstance(effect, Write):
                write = manager.replica.consensus.wal.plaintext(effect)
                if write is not None:
                    self._sink(RaftWrote(write.mode, write.records))
        if manager.replica.consensus.wal.is_deferring:
            return  # A leader's snapshot is being written to disk; the log will begin after it.
        raft = manager.replica.consensus.raw.raft
        stepped = RaftStepped(raft.log.committed, raft.role, raft.term)
        if stepped != self._last:
            self._last = stepped
            self._sink(stepped)


def boot_watched(
    config: NodeConfig,
    disk: Mapping[str, bytes],
    entropy: Entropy,
    now: Now,
    sink: Callable[[RaftSeen], None],
    started: Callable[[Manager], None],
) -> tuple[WatchedNode, list[Effect]]:
    """Boot a node and observe it from its first effect on.

    `started` is called with each manager that the node starts.
    """
    node, effects = Node.boot(config, disk, entropy, now)
    watched = WatchedNode(node, sink, started)
    watched.observe(effects)
    return watched, effects
