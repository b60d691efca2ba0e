"""Keep the recent logs, votes and messages of the managers, for the page's Raft layer.

A full trace has the same facts, but would grow with every message of a session. This observer
keeps a bounded history, and never modifies the simulation.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Mapping
from dataclasses import dataclass, replace
from itertools import count, takewhile
from typing import Literal, TypeVar
from zlib import crc32

from simswarm.play.raft_entries import describe_entry
from simswarm.swarm.base.effects import Channel, Effect, Input
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.messages import FrameDelivered, FrameRecord, FrameSent
from simswarm.swarm.manager.replica import Replica
from simswarm.swarm.node import Node
from simswarm.swarm.raft import Entry
from simswarm.swarm.raft import messages as raft
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.consensus import SnapshotChunk
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.network.streams import Flow
from simswarm.worlds.sim.world import SimulatedWorld

KEPT_ENTRIES = 32
"""The length of a log's end. It exceeds what a card shows, to reach back to a lagging log."""
MESSAGE_WINDOW: Duration = 3 * SECOND
"""The time for which a message is reported, so that the page can show a burst one by one."""
HISTORY_LIMIT = 5000
"""The number of states per manager, of messages, and of entry descriptions that are kept."""
_CHANNELS = (Channel.CONSENSUS, Channel.BULK)

KeyT = TypeVar("KeyT")
ValueT = TypeVar("ValueT")
MessageKind = Literal["pre-vote", "vote", "append", "heartbeat"]
Fate = Literal["travelling", "arrived", "lost"]


@dataclass(frozen=True, slots=True)
class LogEntry:
    """An entry of a log, and what it contains in words."""

    index: int
    term: int
    text: str


@dataclass(frozen=True, slots=True)
class MemberState:
    """A manager's Raft state; while it is down, the state at its crash."""

    term: int
    vote: str | None
    """The node that got the manager's vote in this term."""
    commit: int
    entries: tuple[LogEntry, ...]
    """The end of the log."""
    overwritten: tuple[LogEntry, ...]
    """The entries of `entries` that a leader has replaced in this term."""


@dataclass(frozen=True, slots=True)
class Message:
    """A Raft message, with its fate so far."""

    number: int
    source: str
    target: str
    kind: MessageKind
    label: str
    fate: Fate
    """`lost` includes a message that waits at a cut link; TCP may still deliver it after a heal."""
    age: int = 0
    """The milliseconds since the message was sent, or since its fate has changed."""


@dataclass(frozen=True)
class RaftMoment:
    """The managers by name, and the newest message of each kind between them, oldest first."""

    members: dict[str, MemberState]
    messages: list[Message]


class RaftHistory(Observer):
    """An observer of the Raft members of a world, and of the messages between them."""

    def __init__(self) -> None:
        self._states: dict[str, deque[tuple[Instant, MemberState | None]]] = defaultdict(
            lambda: deque(maxlen=HISTORY_LIMIT)
        )
        self._positions: dict[str, object] = {}
        self._messages: deque[tuple[Instant, Message]] = deque(maxlen=HISTORY_LIMIT)
        self._under_way: dict[tuple[str, str, int], tuple[bytes, Message]] = {}
        """The frames by their identity, because heartbeats are equal."""
        self._numbers = count(1)
        self._descriptions: dict[tuple[int, int, int], LogEntry] = {}

    def attach(self, world: SimulatedWorld) -> None:
        """Begin to observe a world whose nodes have not booted yet."""
        self._world = world
        world.add_observer(self)
        world.add_tap(self._on_frame)

    def read(self, at: Instant) -> RaftMoment:
        """Return the state at a session time, without what is too old to have been kept."""
        at += self._world.origin
        members = {
            name: state
            for name, states in self._states.items()
            if (state := next((state for t, state in reversed(states) if t <= at), None))
        }
        newest: dict[tuple[str, str, str], Message] = {}
        for t, message in reversed(self._messages):
            if t < at - MESSAGE_WINDOW:
                break
            key = (message.source, message.target, message.kind)
            if t <= at and (key not in newest or newest[key].number < message.number):
                newest[key] = replace(message, age=(at - t) // MILLISECOND)
        return RaftMoment(members, sorted(newest.values(), key=lambda message: message.number))

    def describe_events(self, after: Instant) -> list[str]:
        """Describe the messages, except heartbeats, and the new states after a session time."""
        after += self._world.origin
        events = [
            f"{message.source} to {message.target}: {message.label} ({message.fate})"
            for message in list_newer(self._messages, after)
            if message.kind != "heartbeat"
        ]
        for name, states in self._states.items():
            events += [_describe_state(name, state) for state in list_newer(states, after)]
        return events

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        self._record_state(host)

    def on_step(self, host: Host, input: Input, effects: list[Effect]) -> None:
        self._record_state(host)

    def _record_state(self, host: Host) -> None:
        manager = host.node.manager if isinstance(host.node, Node) else None
        position = None
        if manager is not None:
            member = manager.replica.consensus.raw.raft
            log = member.log
            position = (member.term, member.vote, log.committed, log.last_index, log.last_term)
        if position == self._positions.get(host.name):
            return
        self._positions[host.name] = position
        states = self._states[host.name]
        previous = states[-1][1] if states else None
        state = None if manager is None else self._read_state(manager.replica, previous)
        states.append((self._world.env.now, state))

    def _read_state(self, replica: Replica, previous: MemberState | None) -> MemberState:
        member = replica.consensus.raw.raft
        log = replica.consensus.raw.raft.log
        first = max(log.compacted_index, log.last_index - KEPT_ENTRIES) + 1
        entries = tuple(self._describe(entry, replica) for entry in log.entries(first))
        overwritten = tuple(
            entry
            for entry in (previous.entries if previous else ())
            if entry.index > log.compacted_index and log.term_at(entry.index) != entry.term
        )
        if not any(log.term_at(entry.index) for entry in overwritten):  # or lost in a crash
            overwritten = previous.overwritten if previous and previous.term == member.term else ()
        candidate = replica.consensus.group.members.get(member.vote)
        vote = candidate.name if candidate else "a former manager" if member.vote else None
        return MemberState(member.term, vote, log.committed, entries, overwritten)

    def _describe(self, entry: Entry, replica: Replica) -> LogEntry:
        """Describe an entry once, when the leader appends it and still has the state before it."""
        key = (entry.index, entry.term, crc32(entry.data))
        if key not in self._descriptions:
            text = describe_entry(entry, replica.store)
            self._descriptions[key] = LogEntry(entry.index, entry.term, text)
            _drop_oldest(self._descriptions)
        return self._descriptions[key]

    def _on_frame(self, event: type[FrameRecord], flow: Flow, frame: bytes, why: str) -> None:
        if flow.channel not in _CHANNELS:
            return
        source, target = flow.source.name, flow.target.name
        key = (source, target, id(frame))
        if event is FrameSent:
            if (words := _label_message(codec.decode(frame))) is None:
                return
            is_blocked = flow.link.stalls_streams or not flow.target.running
            fate: Fate = "lost" if is_blocked else "travelling"
            message = Message(next(self._numbers), source, target, *words, fate)
            self._under_way[key] = frame, message
            _drop_oldest(self._under_way)
        elif key in self._under_way:
            _, sent = self._under_way.pop(key)
            message = replace(sent, fate="arrived" if event is FrameDelivered else "lost")
            if message == sent:
                return
        else:
            return
        self._messages.append((self._world.env.now, message))


def list_newer(history: deque[tuple[Instant, ValueT]], after: Instant) -> list[ValueT]:
    """Return the values of a history that are newer than a time, oldest first."""
    newest_first = takewhile(lambda item: item[0] > after, reversed(history))
    return [value for _, value in newest_first][::-1]


def _describe_state(name: str, state: MemberState | None) -> str:
    if state is None:
        return f"{name} leaves the Raft group"
    vote = f"voted for {state.vote}" if state.vote else "no vote"
    text = f"{name}: term {state.term}, {vote}, commit index {state.commit}"
    return f"{text}, entry {state.overwritten[0].index} overwritten" if state.overwritten else text


def _drop_oldest(items: dict[KeyT, ValueT]) -> None:
    if len(items) > HISTORY_LIMIT:
        del items[next(iter(items))]


def _label_message(message: object) -> tuple[MessageKind, str] | None:
    """Return a message's kind and label, or None if it isn't shown, like a heartbeat's reply."""
    match message:
        case raft.PreVote():
            return "pre-vote", f"pre-vote for term {message.term}?"
        case raft.PreVoteReply():
            return "pre-vote", "pre-vote granted" if message.granted else "pre-vote refused"
        case raft.RequestVote():
            return "vote", f"vote for me in term {message.term}?"
        case raft.RequestVoteReply():
            answer = "granted" if message.granted else "refused"
            return "vote", f"vote {answer}, term {message.term}"
        case raft.AppendEntries(entries=()):
            return "append", f"commit index {message.commit}"
        case raft.AppendEntries():
            first, last = message.entries[0].index, message.entries[-1].index
            return "append", f"append {first}" if first == last else f"append {first}–{last}"
        case raft.AppendEntriesReply():
            return "append", f"{'no match at' if message.rejected else 'has up to'} {message.index}"
        case SnapshotChunk():
            return "append", f"snapshot up to {message.index}"
        case raft.LeaderHeartbeat():
            return "heartbeat", "heartbeat"
        case _:
            return None
