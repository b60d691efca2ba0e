"""Record every change of a Raft member's log in the trace (`raft.log`) at level full.

An observer reads the logs after each step, so runs at level normal pay nothing for it. The record
also has role and term, because a step that violates an invariant ends a hunt before its effects,
such as `raft.role`, are performed.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.node.node import Node
from simswarm.swarm.raftmember.consensus import Consensus
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.recorder import Recorder


@dataclass(slots=True)
class _RecordedLog:
    """A member's log as far as the trace shows it."""

    member: Consensus
    terms: dict[int, int] = field(default_factory=dict)
    """By index."""
    last_index: int = 0
    position: tuple[int, ...] = ()


class LogTap:
    """Observes the logs of all Raft members of a world."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._logs: dict[str, _RecordedLog] = {}

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        self._record_changes(host, "Boot")

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        self._record_changes(host, type(given).__name__)

    def on_crash(self, host: Host) -> None:
        self._logs.pop(host.name, None)

    def on_record(self, record: TraceRecord) -> None:
        """Ignore records."""

    def _record_changes(self, host: Host, cause: str) -> None:
        member = _raft_member(host.node)
        if member is None:
            return
        known = self._logs.get(host.name)
        if known is None or known.member is not member:
            known = self._logs[host.name] = _RecordedLog(member)
        raft, log = member.raw.raft, member.raw.raft.log
        position = (
            log.last_index,
            log.last_term,
            log.committed,
            log.compacted_index,
            raft.role,
            raft.term,
        )
        if position == known.position:
            return
        kept = max(min(known.last_index, log.last_index), log.compacted_index)
        while kept > log.compacted_index and known.terms.get(kept) != log.term_at(kept):
            kept -= 1
        added = {index: log.term_at(index) or 0 for index in range(kept + 1, log.last_index + 1)}
        known.terms.update(added)
        known.last_index, known.position = log.last_index, position
        fields = (
            ("from", kept + 1),
            ("terms", tuple(added.values())),
            ("commit", log.committed),
            ("compacted", log.compacted_index),
            ("role", raft.role.name.lower()),
            ("term", raft.term),
            ("input", cause),
        )
        self._recorder.record(host.name, "raft.log", fields)


def _raft_member(node: object) -> Consensus | None:
    """Return the Raft member of a manager, or of a node that runs Raft alone, as in hunts."""
    owner = node.manager.replica if isinstance(node, Node) and node.manager else node
    member = getattr(owner, "consensus", None)
    return member if isinstance(member, Consensus) else None
