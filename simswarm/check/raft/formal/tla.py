"""Writes Raft messages, records and events as TLA+ text.

Invariants:
    I1. Equal values have equal texts: messages are compared by their text.

Not here: which events occur (`watching.py`), and what they mean (`SwarmRaft.tla`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    EntryKind,
    Index,
    InstallSnapshot,
    LeaderHeartbeat,
    PreVote,
    PreVoteReply,
    RaftMessage,
    RequestVote,
    RequestVoteReply,
)

TRACE_MODULE = "RunTrace"
_IDLE = ('[k |-> "word"', '[k |-> "beat"')
"""Messages without effect until they are received."""
_OWN = ("say", "send")

Head = tuple[int, int]
"""An entry in the specification: its term, and a number that stands for its content."""


class Event(Value, frozen=True):
    """An action of the specification, with its parameters as text."""

    at: int
    action: str
    member: str
    fields: tuple[tuple[str, str], ...] = ()
    message: str = ""
    """The message that is prepared, sent or received."""


class Contents:
    """Assigns numbers to the contents of entries. 0 is the empty entry that a new leader
    appends."""

    def __init__(self) -> None:
        self._numbers: dict[bytes, int] = {b"": 0}
        self._changes: dict[Index, int] = {}
        """Index → number of each membership change before the trace begins."""

    def formed(self, entry: Entry) -> Head:
        """Return an entry from the time when managers were still joining."""
        if entry.kind is EntryKind.NORMAL:
            return self.head(entry)
        content = b"change %d" % entry.index
        number = self._numbers.setdefault(content, len(self._numbers))
        self._changes[entry.index] = number
        return entry.term, number

    def head(self, entry: Entry) -> Head:
        """Return an entry.

        Raises:
            Unsupported: the entry changes the membership.
        """
        if entry.kind is not EntryKind.NORMAL:
            if entry.index in self._changes:
                return entry.term, self._changes[entry.index]
            raise Unsupported("the managers changed: the specification has the same voters always")
        return entry.term, self._numbers.setdefault(entry.data, len(self._numbers))


def record(fields: Iterable[tuple[str, str]]) -> str:
    """Return `[name |-> value, …]`."""
    return "[" + ", ".join(f"{name} |-> {value}" for name, value in fields) + "]"


def text(value: str) -> str:
    """Return a string literal."""
    return f'"{value}"'


def entries(heads: Sequence[Head]) -> str:
    """Return a sequence of entries."""
    return "<<" + ", ".join(f"<<{term}, {value}>>" for term, value in heads) + ">>"


def message(raft_message: RaftMessage, names: Mapping[int, str], contents: Contents) -> str:
    """Return a message; empty if it only carries its sender's term.

    Raises:
        Unsupported: the specification has no such message.
    """
    more: tuple[tuple[str, str], ...] = ()
    match raft_message:
        case PreVote() | PreVoteReply(granted=True):
            return ""
        case RequestVote(last_index=last, last_term=term):
            kind, more = "vote", (("n", str(last)), ("nt", str(term)))
        case RequestVoteReply(granted=True):
            kind = "grant"
        case AppendEntries(previous_index=before, previous_term=term, commit=commit):
            heads = entries([contents.head(entry) for entry in raft_message.entries])
            kind = "append"
            more = (("p", str(before)), ("pt", str(term)), ("e", heads), ("c", str(commit)))
        case AppendEntriesReply(rejected=False, index=index):
            kind, more = "ack", (("n", str(index)),)
        case LeaderHeartbeat(commit=commit):
            kind, more = "beat", (("c", str(commit)),)
        case InstallSnapshot(snapshot=state):
            kind, more = "snap", (("n", str(state.index)), ("nt", str(state.term)))
        case _:
            kind = "word"
    head = (("k", text(kind)), ("t", str(raft_message.term)))
    way = (("s", text(names[raft_message.source])), ("d", text(names[raft_message.target])))
    return record(head + way + more)


def module(events: Sequence[Event], members: Sequence[str], note: str) -> str:
    """Return the module `RunTrace` with the members and the events, one per line."""
    named = ", ".join(text(name) for name in members)
    lines = [
        f"---- MODULE {TRACE_MODULE} ----",
        f"\\* {note}",
        f"Members == {{{named}}}",
        'Nobody == ""',
        "Events == <<",
    ]
    for number, event in enumerate(events, 1):
        fields = [("a", text(event.action)), ("i", text(event.member)), *event.fields]
        if event.message:
            fields.append(("m", event.message))
        comma = "," if number < len(events) else ""
        lines.append(f"{record(fields)}{comma} \\* {number}  {event.at / 1e9:.6f} s")
    return "\n".join([*lines, ">>", "====", ""])


def without_irrelevant(events: Sequence[Event]) -> list[Event]:
    """Remove events that the specification doesn't need, to keep TLC's state space small.

        send  that is never received         removed: the network has lost the message
        send  of a message sent before       removed: the network may duplicate messages anyway
        say   of a word or a heartbeat       removed if it is never sent
        lose  after the last receipt         added

    The shorter trace is a valid behaviour if and only if the full one is.
    """
    heard: dict[str, int] = {}
    for position, event in enumerate(events):
        if event.message and event.action not in _OWN:
            heard[event.message] = position
    kept: list[Event] = []
    sent: dict[str, None] = {}
    for position, event in enumerate(events):
        message = event.message
        if not message:
            kept.append(event)
            continue
        last = heard.get(message, -1)
        if event.action in _OWN:
            needed = position < last and message not in sent
            if event.action == "send" and needed:
                sent[message] = None
            if needed or (event.action == "say" and not message.startswith(_IDLE)):
                kept.append(event)
            elif "see" in dict(event.fields):
                kept.append(Event(event.at, "stutter", event.member, event.fields))
            continue
        kept.append(event)
        if position == last:
            kept.append(Event(event.at, "lose", event.member, (), message))
    return kept
