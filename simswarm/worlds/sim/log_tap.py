"""Records every change to a member's Raft log as a `raft.log` record, if full tracing is on.

An observer reads the logs after each step, so runs at level normal pay nothing for it. The record
also has role and term, because a step that violates an invariant ends a hunt before its effects,
such as `raft.role`, are performed.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from simswarm.swarm.base.effects import Effect, Input
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.trace.consensus import RaftLogChanged
from simswarm.swarm.raft import EntryKind
from simswarm.swarm.raft.membership import decode_change
from simswarm.swarm.raftmember.consensus import ROLE_NAMES, Consensus
from simswarm.swarm.raftmember.group import decode_members
from simswarm.swarm.wire.summaries import summarize_change, summarize_membership
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.recorder import Recorder


@dataclass(slots=True)
class _RecordedLog:
    """The state of a member's Raft log as last recorded in the trace."""

    member: Consensus
    terms: dict[int, int] = field(default_factory=dict)
    """The term of each log entry, by index."""
    last_index: int = 0
    position: tuple[object, ...] = ()
    names: dict[int, str] = field(default_factory=dict)
    """The names of the members that entries add. The group has them only once they are applied."""

    def get_name(self, id: int) -> str:
        """Return the name of the member with this Raft id."""
        known = self.member.group.members.get(id)
        return self.names.get(id, f"#{id}") if known is None else known.name

    def describe_config_entries(self, first: int) -> Iterator[str]:
        """Yield `INDEX=TEXT` for each configuration entry from the index `first` on."""
        for entry in self.member.raw.raft.log.entries(first):
            if entry.kind is not EntryKind.CONFIG:
                continue
            try:
                change = decode_change(entry.data)
                self.names |= {new.raft_id: new.name for new in decode_members(change.context)}
            except StorageCorrupt:  # Tracing must not end a run earlier than the member would.
                yield f"{entry.index}=unreadable"
            else:
                yield f"{entry.index}={summarize_change(change, self.get_name)}"


class LogTap(Observer):
    """Observes the logs of all Raft members of a world."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._logs: dict[str, _RecordedLog] = {}

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        self._record_changes(host, "Boot")

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        self._record_changes(host, type(input).__name__)

    def on_crash(self, host: Host) -> None:
        self._logs.pop(host.name, None)

    def _record_changes(self, host: Host, cause: str) -> None:
        member = host.consensus
        if member is None:
            return
        recorded = self._logs.get(host.name)
        if recorded is None or recorded.member is not member:
            recorded = self._logs[host.name] = _RecordedLog(member)
        raft = member.raw.raft
        log = member.raw.raft.log
        position = (
            log.last_index,
            log.last_term,
            log.committed,
            log.compacted_index,
            raft.role,
            raft.term,
            raft.membership,
        )
        if position == recorded.position:
            return
        last_match = max(min(recorded.last_index, log.last_index), log.compacted_index)
        while last_match > log.compacted_index and recorded.terms.get(last_match) != log.term_at(
            last_match
        ):
            last_match -= 1
        added = {
            index: log.term_at(index) or 0 for index in range(last_match + 1, log.last_index + 1)
        }
        recorded.terms.update(added)
        recorded.last_index = log.last_index
        recorded.position = position
        record = RaftLogChanged(
            previous=last_match + 1,
            terms=tuple(added.values()),
            commit=log.committed,
            compacted=log.compacted_index,
            role=ROLE_NAMES[raft.role],
            term=raft.term,
            input=cause,
            membership=summarize_membership(raft.membership, recorded.get_name),
            changes=tuple(recorded.describe_config_entries(last_match + 1)),
        )
        self._recorder.record(host.name, record)
