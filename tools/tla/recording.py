"""Records the Raft steps of each manager as actions of the TLA+ specification.

    on_step: input, effects, Raft's state before and after ──> adopt · merge · commit · give · …

The voters never change in the specification. So the trace begins when the swarm has formed: at the
first moment after `begin` at which all managers have the same log and no message is in flight.

One step of a node may contain several actions of Raft. The input and the changed state show which.
The last action includes the member's state after the step (`see`), so that TLC rejects a step that
was translated wrongly or that Raft doesn't allow.

Invariants:
    I1. The observer never changes anything: a run has the same digest with and without it.
    I2. Every change appears in the trace; one without an explanation appears as `stutter`.

The meaning of each action is defined in `SwarmRaft.tla`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from simswarm.swarm.base.effects import Deliver, Effect, Input, Reply, Send, Write, Written
from simswarm.swarm.base.errors import RemoteProtocolError, Unsupported
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.trace.consensus import NewClusterForced
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    HardState,
    InstallSnapshot,
    LeaderHeartbeat,
    PreVote,
    PreVoteReply,
    RaftMessage,
    RequestVote,
    RequestVoteReply,
    Role,
)
from simswarm.swarm.raft.messages import Snapshot
from simswarm.swarm.raftmember.consensus import Consensus
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.consensus import SnapshotChunk, SnapshotStatus
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.machine.write_barrier import WriteBarrier
from tools.tla import module as tla
from tools.tla.module import EntryPayloadIds, Event, Head, remove_irrelevant_events

_ROLES = {role: tla.format_string(role.name.lower()) for role in Role}
# msgspec accepts a union type as a value; mypy has no way to say that
_records: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Entry | HardState | Snapshot)

QUIET_PERIOD: Duration = 5 * MILLISECOND
"""The idle time after which no message can still be in flight while the swarm forms."""


class TracedMember:
    """The Raft state of a running manager, as last recorded in the TLA+ trace."""

    def __init__(self, name: str, consensus: Consensus, log: list[Head], hard: HardState) -> None:
        self.name = name
        self.consensus = consensus
        self.step_events: list[Event] = []
        """The events of the current step."""
        self.log = log
        newer = bool(log) and log[-1][0] > hard.term
        self.term = log[-1][0] if newer else hard.term
        self.commit = consensus.raw.raft.log.committed
        self.role = Role.FOLLOWER
        self.barrier = WriteBarrier()
        self.writes: dict[int, None] = {}
        """The tokens of log writes that are still in progress."""
        self.matched: dict[int, int] = {}
        """Member → index that it has acknowledged to this leader."""


class _BootstrapTracker:
    """Tracks the managers during cluster bootstrap, to detect when the trace can begin."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        self._clock = clock
        self._managers: dict[str, Consensus] = {}
        self._writing: dict[tuple[str, int], None] = {}
        self._last_sent: Instant = 0
        self.entries: list[Entry] = []
        """All committed entries."""

    def on_step(self, host: Host, input: Input, effects: Sequence[Effect]) -> None:
        """Record the committed entries, writes and Raft messages of a node's step."""
        manager = getattr(host.node, "manager", None)
        if type(input) is Written:
            self._writing.pop((host.name, input.token), None)
        if not isinstance(manager, Manager):
            return
        consensus = self._managers[host.name] = manager.replica.consensus
        log = consensus.raw.raft.log
        if log.committed > len(self.entries) >= log.compacted_index:
            self.entries += log.entries(len(self.entries) + 1, log.committed)
        for effect in effects:
            if type(effect) is Write:
                self._writing[host.name, effect.token] = None
            elif type(effect) is Send and isinstance(codec.decode(effect.frame), RaftMessage):
                self._last_sent = self._clock()

    def get_idle_managers(self) -> Mapping[str, Consensus]:
        """Return the managers by name if all are idle with equal logs; otherwise return {}."""
        end = len(self.entries)
        for consensus in self._managers.values():
            log = consensus.raw.raft.log
            if not log.committed == log.last_index == end:
                return {}
        quiet = not self._writing and self._clock() - self._last_sent >= QUIET_PERIOD
        return self._managers if quiet else {}


class FormalTrace:
    """Simulation observer that records all managers' Raft events for export as a TLA+ trace."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        """Create an empty trace. `clock` returns the current time in nanoseconds."""
        self._clock = clock
        self._contents = EntryPayloadIds()
        self._raw_events: list[Event] = []
        self._members: dict[str, TracedMember] = {}
        self._names: dict[int, str] = {0: ""}
        self._logs: dict[str, list[Head]] = {}
        """Each member's log when it was last up."""
        self._longest_committed: list[Head] = []
        """The longest log that was ever committed."""
        self.members: tuple[str, ...] = ()
        self._forming = _BootstrapTracker(clock)
        self._has_begun = False

    def events(self, origin: Instant = 0) -> list[Event]:
        """Return the events to export, with timestamps relative to `origin`."""
        return [
            replace(event, at=event.at - origin)
            for event in remove_irrelevant_events(self._raw_events)
        ]

    def begin(self) -> bool:
        """Start recording if the swarm has formed and is idle; return True if recording started."""
        group = self._forming.get_idle_managers()
        if not group:
            return False
        self._has_begun = True
        leader = next(name for name, member in group.items() if member.raw.raft.role is Role.LEADER)
        self._longest_committed = [
            self._contents.encode_bootstrap_entry(entry) for entry in self._forming.entries
        ]
        self._names |= {member.raw.raft.id: name for name, member in group.items()}
        self.members = tuple(self._names[number] for number in sorted(self._names) if number)
        states = []
        for name, consensus in group.items():
            raft = consensus.raw.raft
            hard = HardState(raft.term, raft.vote, raft.log.committed)
            traced = self._members[name] = TracedMember(
                name, consensus, list(self._longest_committed), hard
            )
            traced.role = raft.role
            if raft.role is Role.LEADER:
                traced.matched = dict.fromkeys(self._names, len(traced.log))
            vote, role = tla.format_string(self._names[raft.vote]), _ROLES[raft.role]
            state = tla.format_record((("term", str(raft.term)), ("vote", vote), ("role", role)))
            states.append((name, state))
        fields = (
            ("d", tla.format_record(states)),
            ("log", tla.format_entries(self._longest_committed)),
        )
        self._raw_events.append(self._build_event(leader, "begin", *fields))
        return True

    # ── called by the world ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Record a manager's restart, with the state that it recovered from disk."""
        if not self._has_begun:
            return
        manager = getattr(host.node, "manager", None)
        if not isinstance(manager, Manager):
            return
        consensus = manager.replica.consensus
        for number, member in consensus.group.members.items():
            self._names[number] = member.name
        self.members = tuple(self._names[number] for number in sorted(self._names) if number)
        if host.boot_number > 1 and not consensus.recovered and self._logs.get(host.name):
            raise Unsupported(
                f"{host.name} lost its disk, which the TLA+ specification doesn't model"
            )
        snapshot, base, heads, hard = self._decode_disk(consensus.recovered)
        log = [*self._logs.get(host.name, ())[:base], *heads]
        traced = self._members[host.name] = TracedMember(host.name, consensus, log, hard)
        disk = tla.format_record(
            (
                ("term", str(hard.term)),
                ("vote", tla.format_string(self._names[hard.vote])),
                ("snap", str(snapshot)),
                ("base", str(base)),
                ("log", tla.format_entries(heads)),
            )
        )
        self._record_event(traced, "restart", ("d", disk), ("c", str(traced.commit)))
        self._record_inferred_actions(traced, None)
        self._record_effects(traced, effects)
        self._record_state_after_step(traced)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Record the Raft actions of a node's step, before the step's effects are executed."""
        if not self._has_begun:
            self._forming.on_step(host, input, effects)
            return
        traced = self._members.get(host.name)
        if traced is None:
            return
        if type(input) is Written:
            self._on_write_completed(traced, input)
        message = (
            _decode_raft_message(traced.consensus, input, effects)
            if type(input) is Deliver
            else None
        )
        self._record_inferred_actions(traced, message, effects)
        self._record_effects(traced, effects)
        self._record_state_after_step(traced)

    def on_record(self, record: TraceRecord) -> None:
        """Raise `Unsupported` on `--force-new-cluster`, which the specification doesn't model."""
        if isinstance(record, NewClusterForced):
            raise Unsupported(
                f"{record.node} ran --force-new-cluster, which the TLA+ specification doesn't model"
            )

    def on_crash(self, host: Host) -> None:
        traced = self._members.pop(host.name, None)
        if traced is not None:
            self._logs[host.name] = traced.log
            self._raw_events.append(self._build_event(host.name, "crash"))

    # ── one step ─────────────────────────────────────────────────────────────────────────────

    def _on_write_completed(self, member: TracedMember, write_result: Written) -> None:
        """Record the completion of a write, and the sending of the messages that waited for it."""
        if write_result.token in member.writes:
            del member.writes[write_result.token]
            if write_result.error is None:
                self._record_event(member, "synced")
        for effect in member.barrier.release(
            write_result.token, failed=write_result.error is not None
        ):
            if encoded := self._format_message(effect):
                self._record_event(member, "send", message=encoded)

    def _record_inferred_actions(
        self,
        member: TracedMember,
        received_message: RaftMessage | None,
        effects: Sequence[Effect] = (),
    ) -> None:
        """Infer and record a step's TLA+ actions from the changes to the member's Raft state."""
        raft = member.consensus.raw.raft
        if received_message is not None and not raft.fatal_error:
            self._on_message(member, received_message, effects)
        if raft.term == member.term + 1 and raft.role in (Role.CANDIDATE, Role.LEADER):
            self._record_event(member, "campaign")
            member.term, member.role = raft.term, Role.CANDIDATE
        if raft.role is Role.LEADER and member.role is not Role.LEADER:
            self._record_event(member, "lead")
            member.role = Role.LEADER
            member.matched = {}
        elif raft.role is Role.PRECANDIDATE and member.role is not Role.PRECANDIDATE:
            self._record_event(member, "ask")
        elif raft.role is Role.FOLLOWER and member.role is not Role.FOLLOWER:
            self._record_event(member, "stepdown")
        if raft.role is Role.LEADER:
            if raft.log.committed > member.commit:
                self._record_event(member, "commit", ("n", str(raft.log.committed)))
            for entry in raft.log.entries(len(member.log) + 1):
                content = self._contents.encode_entry(entry)[1]
                self._record_event(member, "propose", ("v", str(content)))

    def _on_message(
        self, member: TracedMember, received_message: RaftMessage, effects: Sequence[Effect]
    ) -> None:
        """Record a peer's message, and the changes that it caused."""
        raft = member.consensus.raw.raft
        encoded = tla.format_message(received_message, self._names, self._contents)
        if encoded and member.term < received_message.term <= raft.term:
            self._record_event(member, "adopt", message=encoded)
            member.term, member.role = received_message.term, Role.FOLLOWER
        if not encoded or received_message.term != member.term or received_message.term > raft.term:
            return
        leads = member.role is Role.LEADER
        match received_message:
            case RequestVote() if any(_grants_vote(effect, received_message) for effect in effects):
                self._record_event(member, "grant", message=encoded)
            case RequestVoteReply(granted=True) if member.role is Role.CANDIDATE:
                self._record_event(member, "count", message=encoded)
            case AppendEntries() | InstallSnapshot() if not leads:
                action = "merge" if isinstance(received_message, AppendEntries) else "install"
                self._record_event(member, action, message=encoded)
                member.role = Role.FOLLOWER
            case LeaderHeartbeat() if not leads:
                if raft.log.committed > member.commit or member.role is not Role.FOLLOWER:
                    self._record_event(member, "learn", message=encoded)
                    member.role = Role.FOLLOWER
            case AppendEntriesReply(rejected=False, index=index, source=source) if leads:
                if member.matched.get(source, 0) < index <= len(member.log):
                    member.matched[source] = index
                    self._record_event(member, "acknowledged", message=encoded)

    def _record_effects(self, member: TracedMember, effects: Sequence[Effect]) -> None:
        """Record the writes and messages of the step."""
        for effect in effects:
            if type(effect) is Write:
                member.barrier.on_write_started(effect.token)
                write = member.consensus.wal.get_plaintext_write(effect)
                if write is not None and write.records:
                    member.writes[write.token] = None
                    self._record_event(member, "give", ("w", self._format_write(write)))
            elif isinstance(effect, Send | Reply):
                encoded = self._format_message(effect)
                if encoded and not encoded.startswith(('[k |-> "grant"', '[k |-> "ack"')):
                    self._record_event(member, "say", message=encoded)
                if not member.barrier.hold_if_blocked(effect) and encoded:
                    self._record_event(member, "send", message=encoded)

    def _record_state_after_step(self, member: TracedMember) -> None:
        """Record the member's state and log after the step."""
        raft = member.consensus.raw.raft
        log = raft.log
        before = (member.term, member.role, member.commit)
        fields: tuple[tuple[str, str], ...] = ()
        start = self._find_first_changed_log_index(member)
        if start:
            tail = [self._contents.encode_entry(entry) for entry in log.entries(start)]
            member.log[start - 1 :] = tail
            fields = (("tail", f"<<{start}, {tla.format_entries(tail)}>>"),)
        member.term, member.role, member.commit = raft.term, raft.role, log.committed
        if raft.role is Role.LEADER and log.committed > len(self._longest_committed):
            self._longest_committed = member.log[: log.committed]
        if not member.step_events:
            if not start and before == (member.term, member.role, member.commit):
                return
            self._record_event(member, "stutter")
        numbers = f"{log.committed}, {log.last_index}, {log.last_term}"
        vote = tla.format_string(self._names[raft.vote])
        see = ("see", f"<<{raft.term}, {vote}, {_ROLES[raft.role]}, {numbers}>>")
        last = member.step_events[-1]
        member.step_events[-1] = replace(last, fields=(*last.fields, see, *fields))
        self._raw_events.extend(member.step_events)
        member.step_events = []

    def _find_first_changed_log_index(self, member: TracedMember) -> int:
        """Return the first index at which the log changed in this step, or 0 if it is unchanged."""
        log, known = member.consensus.raw.raft.log, member.log
        floor = log.compacted_index
        if floor > len(known) or (floor and log.term_at(floor) != known[floor - 1][0]):
            # a leader's snapshot has replaced the log
            member.log = self._longest_committed[:floor]
            return floor + 1
        if log.last_index == len(known) and (not known or log.last_term == known[-1][0]):
            return 0
        at = min(log.last_index, len(known))
        while at > log.compacted_index and log.term_at(at) != known[at - 1][0]:
            at -= 1
        return at + 1

    # ── translation to text ──────────────────────────────────────────────────────────────────

    def _build_event(
        self, name: str, action: str, *fields: tuple[str, str], message: str = ""
    ) -> Event:
        return Event(self._clock(), action, name, fields, message)

    def _record_event(
        self, member: TracedMember, action: str, *fields: tuple[str, str], message: str = ""
    ) -> None:
        """Add an event to a member's current step."""
        member.step_events.append(self._build_event(member.name, action, *fields, message=message))

    def _format_message(self, effect: Send | Reply) -> str:
        if type(effect) is not Send:
            return ""
        message = codec.decode(effect.frame)
        if isinstance(message, SnapshotChunk):
            message = _build_snapshot_message(message)
        if not isinstance(message, RaftMessage):
            return ""
        return tla.format_message(message, self._names, self._contents)

    def _format_write(self, write: Write) -> str:
        heads: list[Head] = []
        base, hard, term = 0, "<<>>", 0
        first = 1
        for payload in write.records:
            match _records.decode(payload):
                case Snapshot(index=index, term=term):
                    base = index
                case Entry() as entry:
                    first = first if heads else entry.index
                    heads.append(self._contents.encode_entry(entry))
                case HardState(term=at, vote=vote):
                    hard = f"<<{at}, {tla.format_string(self._names[vote])}>>"
        numbers = (("base", str(base)), ("bt", str(term)), ("f", str(first)))
        return tla.format_record((*numbers, ("e", tla.format_entries(heads)), ("h", hard)))

    def _decode_disk(self, payloads: Sequence[bytes]) -> tuple[int, int, list[Head], HardState]:
        """Decode the log records on a disk.

        Return the snapshot's last index, the index before the first entry, the entries, and the
        hard state.
        """
        snapshot, base, heads, hard = 0, 0, list[Head](), HardState(0, 0, 0)
        for payload in payloads:
            match _records.decode(payload):
                case Snapshot(index=index):
                    snapshot = base = index
                case Entry() as entry:
                    if not heads or entry.index <= base:
                        base, heads = entry.index - 1, []
                    heads[entry.index - 1 - base :] = [self._contents.encode_entry(entry)]
                case HardState() as hard:
                    pass
        return snapshot, base, heads, hard


def _build_snapshot_message(chunk: SnapshotChunk) -> InstallSnapshot:
    """Return the snapshot that a chunk belongs to, without its data."""
    snapshot = Snapshot(chunk.index, chunk.index_term, chunk.membership, b"")
    return InstallSnapshot(chunk.term, chunk.source, chunk.target, snapshot)


def _completes_snapshot(effects: Sequence[Effect]) -> bool:
    """Return True if the effects acknowledge the last chunk of a snapshot transfer."""
    sent = (codec.decode(effect.frame) for effect in effects if type(effect) is Send)
    return next((status.arrived for status in sent if isinstance(status, SnapshotStatus)), False)


def _decode_raft_message(
    consensus: Consensus, delivery: Deliver, effects: Sequence[Effect]
) -> RaftMessage | None:
    """Return the delivered Raft message, or None if the trace should ignore the delivery.

    Pre-vote requests, granted pre-votes, and messages with a wrong sender or recipient are ignored.
    """
    try:
        message = codec.decode(delivery.frame)
    except RemoteProtocolError:
        return None
    if isinstance(message, SnapshotChunk) and _completes_snapshot(effects):
        message = _build_snapshot_message(message)
    if not isinstance(message, RaftMessage) or isinstance(message, PreVote):
        return None
    if isinstance(message, PreVoteReply) and message.granted:
        return None
    known = consensus.group.find_id_by_address(delivery.source) == message.source
    return message if known and message.target == consensus.raw.raft.id else None


def _grants_vote(effect: Effect, request: RequestVote) -> bool:
    """Return True if this effect grants the requested vote."""
    if type(effect) is not Send or effect.target == "":
        return False
    message = codec.decode(effect.frame)
    return (
        isinstance(message, RequestVoteReply)
        and message.granted
        and (message.term, message.target) == (request.term, request.source)
    )
