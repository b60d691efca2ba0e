"""Translates the steps of each manager's Raft into actions of the specification.

    on_step: input, effects, Raft's state before and after ──> adopt · merge · commit · give · …

The voters never change in the specification. So the trace begins when the swarm has formed: at the
first moment after `begin` at which all managers have the same log and no message is under way.

One step of a node may contain several actions of Raft. The input and the changed state show which.
The last action includes the member's state after the step (`see`), so that TLC rejects a step that
was translated wrongly or that Raft doesn't allow.

Invariants:
    I1. The observer never changes anything: a run has the same digest with and without it.
    I2. Every change appears in the trace; one without an explanation appears as `stutter`.

Not here: the meaning of each action (`SwarmRaft.tla`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import msgspec

from simswarm.check.raft.formal import tla
from simswarm.check.raft.formal.tla import Contents, Event, Head, without_irrelevant
from simswarm.swarm.base.effects import Deliver, Effect, Input, Reply, Send, Write, Written
from simswarm.swarm.base.errors import RemoteProtocolError, Unsupported
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.base.trace import FORCED_NEW_CLUSTER, TraceRecord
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

_ROLES = {role: tla.text(role.name.lower()) for role in Role}
# msgspec accepts a union type as a value; mypy has no way to say that
_records: msgspec.msgpack.Decoder[Any] = msgspec.msgpack.Decoder(Entry | HardState | Snapshot)

QUIET_PERIOD: Duration = 5 * MILLISECOND
"""After this time without a message, none is under way in the network in which swarms form."""


class TracedMember:
    """A running manager: its Raft member, and its state after the last step."""

    def __init__(self, name: str, consensus: Consensus, log: list[Head], hard: HardState) -> None:
        self.name = name
        self.consensus = consensus
        self.step_events: list[Event] = []
        """The events of the present step."""
        self.log = log
        newer = bool(log) and log[-1][0] > hard.term
        self.term = log[-1][0] if newer else hard.term
        self.commit = consensus.raw.raft.log.committed
        self.role = Role.FOLLOWER
        self.barrier = WriteBarrier()
        self.writes: dict[int, None] = {}
        """Unfinished writes of the log."""
        self.matched: dict[int, int] = {}
        """Member → index that it has acknowledged to this leader."""


class _FormingSwarm:
    """The managers while the swarm forms."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        self._clock = clock
        self._managers: dict[str, Consensus] = {}
        self._writing: dict[tuple[str, int], None] = {}
        self._last_sent: Instant = 0
        self.entries: list[Entry] = []
        """All committed entries."""

    def stepped(self, host: Host, input: Input, effects: Sequence[Effect]) -> None:
        """Follow a step of a node."""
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

    def idle_managers(self) -> Mapping[str, Consensus]:
        """Return the managers by name if all have the same log and no message is under way."""
        end = len(self.entries)
        for consensus in self._managers.values():
            log = consensus.raw.raft.log
            if not log.committed == log.last_index == end:
                return {}
        quiet = not self._writing and self._clock() - self._last_sent >= QUIET_PERIOD
        return self._managers if quiet else {}


class FormalTrace:
    """Observes a world and records the events of its managers."""

    def __init__(self, clock: Callable[[], Instant]) -> None:
        """`clock` returns nanoseconds."""
        self._clock = clock
        self._contents = Contents()
        self._raw: list[Event] = []
        self._members: dict[str, TracedMember] = {}
        self._names: dict[int, str] = {0: ""}
        self._logs: dict[str, list[Head]] = {}
        """Each member's log when it was last up."""
        self._longest_committed: list[Head] = []
        """The longest log that was ever committed."""
        self.members: tuple[str, ...] = ()
        self._forming = _FormingSwarm(clock)
        self._begun = False

    def events(self, origin: Instant = 0) -> list[Event]:
        """Return the relevant events, with times relative to `origin`."""
        return [replace(event, at=event.at - origin) for event in without_irrelevant(self._raw)]

    def begin(self) -> bool:
        """Begin the trace if the swarm has formed and no message is under way."""
        group = self._forming.idle_managers()
        if not group:
            return False
        self._begun = True
        leader = next(name for name, member in group.items() if member.raw.raft.role is Role.LEADER)
        self._longest_committed = [self._contents.formed(entry) for entry in self._forming.entries]
        self._names |= {member.raw.raft.id: name for name, member in group.items()}
        self.members = tuple(self._names[number] for number in sorted(self._names) if number)
        states = []
        for name, consensus in group.items():
            raft = consensus.raw.raft
            hard = HardState(raft.term, raft.vote, raft.log.committed)
            seen = self._members[name] = TracedMember(
                name, consensus, list(self._longest_committed), hard
            )
            seen.role = raft.role
            if raft.role is Role.LEADER:
                seen.matched = dict.fromkeys(self._names, len(seen.log))
            vote, role = tla.text(self._names[raft.vote]), _ROLES[raft.role]
            state = tla.record((("term", str(raft.term)), ("vote", vote), ("role", role)))
            states.append((name, state))
        fields = (("d", tla.record(states)), ("log", tla.entries(self._longest_committed)))
        self._raw.append(self._event(leader, "begin", *fields))
        return True

    # ── called by the world ──────────────────────────────────────────────────────────────────

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Follow a node that has booted from a disk with these contents."""
        if not self._begun:
            return
        manager = getattr(host.node, "manager", None)
        if not isinstance(manager, Manager):
            return
        consensus = manager.replica.consensus
        for number, member in consensus.group.members.items():
            self._names[number] = member.name
        self.members = tuple(self._names[number] for number in sorted(self._names) if number)
        if host.boot_number > 1 and not consensus.recovered and self._logs.get(host.name):
            raise Unsupported(f"{host.name} lost its disk: Raft gives no guarantees then")
        snapshot, base, heads, hard = self._disk(consensus.recovered)
        log = [*self._logs.get(host.name, ())[:base], *heads]
        seen = self._members[host.name] = TracedMember(host.name, consensus, log, hard)
        disk = tla.record(
            (
                ("term", str(hard.term)),
                ("vote", tla.text(self._names[hard.vote])),
                ("snap", str(snapshot)),
                ("base", str(base)),
                ("log", tla.entries(heads)),
            )
        )
        self._record(seen, "restart", ("d", disk), ("c", str(seen.commit)))
        self._changes(seen, None)
        self._effects(seen, effects)
        self._finish_step(seen)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        """Follow a step of a node, before its effects are performed."""
        if not self._begun:
            self._forming.stepped(host, input, effects)
            return
        seen = self._members.get(host.name)
        if seen is None:
            return
        if type(input) is Written:
            self._written(seen, input)
        message = _message(seen.consensus, input, effects) if type(input) is Deliver else None
        self._changes(seen, message, effects)
        self._effects(seen, effects)
        self._finish_step(seen)

    def on_record(self, record: TraceRecord) -> None:
        """Refuse the trace when a manager continues alone, as Raft has no such step."""
        if record.kind == FORCED_NEW_CLUSTER:
            raise Unsupported(
                f"{record.node} was made a cluster of its own, which Raft has no step for"
            )

    def on_crash(self, host: Host) -> None:
        seen = self._members.pop(host.name, None)
        if seen is not None:
            self._logs[host.name] = seen.log
            self._raw.append(self._event(host.name, "crash"))

    # ── one step ─────────────────────────────────────────────────────────────────────────────

    def _written(self, seen: TracedMember, written: Written) -> None:
        """Record the end of a write: the messages that waited for it leave before the step."""
        if written.token in seen.writes:
            del seen.writes[written.token]
            if written.error is None:
                self._record(seen, "synced")
        for effect in seen.barrier.release(written.token, failed=written.error is not None):
            if encoded := self._in_tla(effect):
                self._record(seen, "send", message=encoded)

    def _changes(
        self, seen: TracedMember, received: RaftMessage | None, effects: Sequence[Effect] = ()
    ) -> None:
        """Derive the actions of a step from the state that has changed."""
        raft = seen.consensus.raw.raft
        if received is not None and not raft.fatal_error:
            self._on_message(seen, received, effects)
        if raft.term == seen.term + 1 and raft.role in (Role.CANDIDATE, Role.LEADER):
            self._record(seen, "campaign")
            seen.term, seen.role = raft.term, Role.CANDIDATE
        if raft.role is Role.LEADER and seen.role is not Role.LEADER:
            self._record(seen, "lead")
            seen.role = Role.LEADER
            seen.matched = {}
        elif raft.role is Role.PRECANDIDATE and seen.role is not Role.PRECANDIDATE:
            self._record(seen, "ask")
        elif raft.role is Role.FOLLOWER and seen.role is not Role.FOLLOWER:
            self._record(seen, "stepdown")
        if raft.role is Role.LEADER:
            if raft.log.committed > seen.commit:
                self._record(seen, "commit", ("n", str(raft.log.committed)))
            for entry in raft.log.entries(len(seen.log) + 1):
                content = self._contents.head(entry)[1]
                self._record(seen, "propose", ("v", str(content)))

    def _on_message(
        self, seen: TracedMember, received: RaftMessage, effects: Sequence[Effect]
    ) -> None:
        """Record a peer's message, and the changes that it caused."""
        raft = seen.consensus.raw.raft
        encoded = tla.message(received, self._names, self._contents)
        if encoded and seen.term < received.term <= raft.term:
            self._record(seen, "adopt", message=encoded)
            seen.term, seen.role = received.term, Role.FOLLOWER
        if not encoded or received.term != seen.term or received.term > raft.term:
            return
        leads = seen.role is Role.LEADER
        match received:
            case RequestVote() if any(_grants(effect, received) for effect in effects):
                self._record(seen, "grant", message=encoded)
            case RequestVoteReply(granted=True) if seen.role is Role.CANDIDATE:
                self._record(seen, "count", message=encoded)
            case AppendEntries() | InstallSnapshot() if not leads:
                action = "merge" if isinstance(received, AppendEntries) else "install"
                self._record(seen, action, message=encoded)
                seen.role = Role.FOLLOWER
            case LeaderHeartbeat() if not leads:
                if raft.log.committed > seen.commit or seen.role is not Role.FOLLOWER:
                    self._record(seen, "learn", message=encoded)
                    seen.role = Role.FOLLOWER
            case AppendEntriesReply(rejected=False, index=index, source=source) if leads:
                if seen.matched.get(source, 0) < index <= len(seen.log):
                    seen.matched[source] = index
                    self._record(seen, "acknowledged", message=encoded)

    def _effects(self, seen: TracedMember, effects: Sequence[Effect]) -> None:
        """Record the writes and messages of the step."""
        for effect in effects:
            if type(effect) is Write:
                seen.barrier.writing(effect.token)
                write = seen.consensus.wal.plaintext(effect)
                if write is not None and write.records:
                    seen.writes[write.token] = None
                    self._record(seen, "give", ("w", self._write(write)))
            elif isinstance(effect, Send | Reply):
                encoded = self._in_tla(effect)
                if encoded and not encoded.startswith(('[k |-> "grant"', '[k |-> "ack"')):
                    self._record(seen, "say", message=encoded)
                if not seen.barrier.holds(effect) and encoded:
                    self._record(seen, "send", message=encoded)

    def _finish_step(self, seen: TracedMember) -> None:
        """Record the member's state and log after the step."""
        raft = seen.consensus.raw.raft
        log = raft.log
        before = (seen.term, seen.role, seen.commit)
        fields: tuple[tuple[str, str], ...] = ()
        start = self._difference(seen)
        if start:
            tail = [self._contents.head(entry) for entry in log.entries(start)]
            seen.log[start - 1 :] = tail
            fields = (("tail", f"<<{start}, {tla.entries(tail)}>>"),)
        seen.term, seen.role, seen.commit = raft.term, raft.role, log.committed
        if raft.role is Role.LEADER and log.committed > len(self._longest_committed):
            self._longest_committed = seen.log[: log.committed]
        if not seen.step_events:
            if not start and before == (seen.term, seen.role, seen.commit):
                return
            self._record(seen, "stutter")
        numbers = f"{log.committed}, {log.last_index}, {log.last_term}"
        vote = tla.text(self._names[raft.vote])
        see = ("see", f"<<{raft.term}, {vote}, {_ROLES[raft.role]}, {numbers}>>")
        last = seen.step_events[-1]
        seen.step_events[-1] = replace(last, fields=(*last.fields, see, *fields))
        self._raw.extend(seen.step_events)
        seen.step_events = []

    def _difference(self, seen: TracedMember) -> int:
        """Return the first index at which the log has changed; 0 if it hasn't."""
        log, known = seen.consensus.raw.raft.log, seen.log
        floor = log.compacted_index
        if floor > len(known) or (floor and log.term_at(floor) != known[floor - 1][0]):
            # a leader's snapshot has replaced the log
            seen.log = self._longest_committed[:floor]
            return floor + 1
        if log.last_index == len(known) and (not known or log.last_term == known[-1][0]):
            return 0
        at = min(log.last_index, len(known))
        while at > log.compacted_index and log.term_at(at) != known[at - 1][0]:
            at -= 1
        return at + 1

    # ── translation to text ──────────────────────────────────────────────────────────────────

    def _event(self, name: str, action: str, *fields: tuple[str, str], message: str = "") -> Event:
        return Event(self._clock(), action, name, fields, message)

    def _record(
        self, seen: TracedMember, action: str, *fields: tuple[str, str], message: str = ""
    ) -> None:
        """Add an event to the present step of a member."""
        seen.step_events.append(self._event(seen.name, action, *fields, message=message))

    def _in_tla(self, effect: Send | Reply) -> str:
        if type(effect) is not Send:
            return ""
        message = codec.decode(effect.frame)
        if isinstance(message, SnapshotChunk):
            message = _as_snapshot(message)
        if not isinstance(message, RaftMessage):
            return ""
        return tla.message(message, self._names, self._contents)

    def _write(self, write: Write) -> str:
        heads: list[Head] = []
        base, hard, term = 0, "<<>>", 0
        first = 1
        for payload in write.records:
            match _records.decode(payload):
                case Snapshot(index=index, term=term):
                    base = index
                case Entry() as entry:
                    first = first if heads else entry.index
                    heads.append(self._contents.head(entry))
                case HardState(term=at, vote=vote):
                    hard = f"<<{at}, {tla.text(self._names[vote])}>>"
        numbers = (("base", str(base)), ("bt", str(term)), ("f", str(first)))
        return tla.record((*numbers, ("e", tla.entries(heads)), ("h", hard)))

    def _disk(self, payloads: Sequence[bytes]) -> tuple[int, int, list[Head], HardState]:
        """Return a disk's content: the index that its snapshot covers, the index before the log,
        the entries of the log, and the other records."""
        snapshot, base, heads, hard = 0, 0, list[Head](), HardState(0, 0, 0)
        for payload in payloads:
            match _records.decode(payload):
                case Snapshot(index=index):
                    snapshot = base = index
                case Entry() as entry:
                    if not heads or entry.index <= base:
                        base, heads = entry.index - 1, []
                    heads[entry.index - 1 - base :] = [self._contents.head(entry)]
                case HardState() as hard:
                    pass
        return snapshot, base, heads, hard


def _as_snapshot(chunk: SnapshotChunk) -> InstallSnapshot:
    """Return the snapshot that a chunk belongs to, without its data."""
    snapshot = Snapshot(chunk.index, chunk.index_term, chunk.membership, b"")
    return InstallSnapshot(chunk.term, chunk.source, chunk.target, snapshot)


def _completes(effects: Sequence[Effect]) -> bool:
    """Return True if the last chunk of a snapshot has arrived: the member then acknowledges it."""
    sent = (codec.decode(effect.frame) for effect in effects if type(effect) is Send)
    return next((status.arrived for status in sent if isinstance(status, SnapshotStatus)), False)


def _message(
    consensus: Consensus, delivery: Deliver, effects: Sequence[Effect]
) -> RaftMessage | None:
    """Return a peer's message if it belongs to Raft and its sender is genuine."""
    try:
        message = codec.decode(delivery.frame)
    except RemoteProtocolError:
        return None
    if isinstance(message, SnapshotChunk) and _completes(effects):
        message = _as_snapshot(message)
    if not isinstance(message, RaftMessage) or isinstance(message, PreVote):
        return None
    if isinstance(message, PreVoteReply) and message.granted:
        return None
    known = consensus.group.at(delivery.source) == message.source
    return message if known and message.target == consensus.raw.raft.id else None


def _grants(effect: Effect, request: RequestVote) -> bool:
    """Return True if this effect grants the requested vote."""
    if type(effect) is not Send or effect.target == "":
        return False
    message = codec.decode(effect.frame)
    return (
        isinstance(message, RequestVoteReply)
        and message.granted
        and (message.term, message.target) == (request.term, request.source)
    )
