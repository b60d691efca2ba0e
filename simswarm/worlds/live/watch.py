"""Record the Raft activity of a manager in a live run, so that the supervisor can check it.

    Node.step ──> effects ──┬──> driver
                            └──> RaftActivity: booted(records) · wrote(mode, records) · stepped(…)

In a simulation, checkers read these facts from the manager in memory. Here they go to the trace
file; `check/raft/safety.py` checks both. A `RaftStepEvent` is recorded only when it differs from
the previous one. Log entries are recorded with a hash in place of their data (`redaction.py`).

Applied entries are recorded in `traces.py`, and the checks are implemented in `check/`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from simswarm.swarm.base.effects import Effect, Input, Write, WriteMode
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import Now
from simswarm.swarm.base.values import Value
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.node import Node
from simswarm.swarm.raft import Index, RaftID, Role, Term
from simswarm.worlds.live.redaction import redact_log_records


class RaftBootEvent(Value, frozen=True, tag="booted"):
    """An event: a manager has started, and recovered these records from its write-ahead log."""

    records: tuple[bytes, ...]
    raft_id: RaftID = 0
    """The manager's Raft ID. A node that rejoins the Raft group gets a new ID."""


class RaftWriteEvent(Value, frozen=True, tag="wrote"):
    """An event: a manager has requested a write of these records to its write-ahead log."""

    mode: WriteMode
    records: tuple[bytes, ...]


class RaftStepEvent(Value, frozen=True, tag="stepped"):
    """A manager's Raft state after a step."""

    committed: Index
    role: Role
    term: Term


RaftActivity = RaftBootEvent | RaftWriteEvent | RaftStepEvent


@dataclass(slots=True, eq=False, repr=False)
class RaftRecordingNode:
    """A wrapper that records a node's Raft activity while the node is a manager."""

    node: Node
    _sink: Callable[[RaftActivity], None]
    _started: Callable[[Manager], None]
    _last: RaftStepEvent | None = None
    _manager: Manager | None = None

    def step(self, input: Input, now: Now) -> list[Effect]:
        """Run one step of the node, and record its manager's Raft activity."""
        effects = self.node.step(input, now)
        self.observe(effects)
        return effects

    def observe(self, effects: list[Effect]) -> None:
        """Record the manager's start, log writes and Raft state changes during a step."""
        manager = self.node.manager
        if manager is not self._manager:
            self._manager = manager
            if manager is not None:
                self._started(manager)
                consensus = manager.replica.consensus
                records = redact_log_records(consensus.recovered)
                self._sink(RaftBootEvent(records, consensus.raw.raft.id))
        if manager is None:
            return
        for effect in effects:
            if isinstance(effect, Write):
                write = manager.replica.consensus.wal.get_plaintext_write(effect)
                if write is not None:
                    self._sink(RaftWriteEvent(write.mode, redact_log_records(write.records)))
        if manager.replica.consensus.wal.is_deferring:
            return  # A leader's snapshot is being written to disk; the log will begin after it.
        raft = manager.replica.consensus.raw.raft
        stepped = RaftStepEvent(raft.log.committed, raft.role, raft.term)
        if stepped != self._last:
            self._last = stepped
            self._sink(stepped)


def boot_with_raft_recording(
    config: NodeConfig,
    disk: Mapping[str, bytes],
    entropy: Entropy,
    now: Now,
    sink: Callable[[RaftActivity], None],
    on_manager_started: Callable[[Manager], None],
) -> tuple[RaftRecordingNode, list[Effect]]:
    """Boot a node, wrapped so that all of its Raft activity is reported to `sink`.

    `on_manager_started` is called with each manager that the node starts.
    """
    node, effects = Node.boot(config, disk, entropy, now)
    watched = RaftRecordingNode(node, sink, on_manager_started)
    watched.observe(effects)
    return watched, effects
