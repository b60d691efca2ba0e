"""Serializes Raft messages, log records and events as TLA+ expressions.

Invariants:
    I1. Equal values have equal serializations, because messages are compared as strings.

The events are recorded in `recording.py`, and their meaning is defined in `SwarmRaft.tla`.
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
_PASSIVE_PREFIXES = ('[k |-> "word"', '[k |-> "beat"')
"""Prefixes of the serialized messages that have no effect until they are received."""
_SENDER_ACTIONS = ("say", "send")

Head = tuple[int, int]
"""A log entry in the TLA+ specification: its term, and an integer id for its content."""


class Event(Value, frozen=True):
    """An action of the TLA+ specification, with its serialized parameters."""

    at: int
    action: str
    member: str
    fields: tuple[tuple[str, str], ...] = ()
    message: str = ""
    """The message that is prepared, sent or received."""


class EntryPayloadIds:
    """Maps log entry payloads to integer ids; id 0 is the no-op entry of a new leader."""

    def __init__(self) -> None:
        self._numbers: dict[bytes, int] = {b"": 0}
        self._changes: dict[Index, int] = {}
        """Index → number of each membership change before the trace begins."""

    def encode_bootstrap_entry(self, entry: Entry) -> Head:
        """Return the term and content id of an entry from before the start of the trace.

        Unlike `encode_entry`, this accepts membership changes, which occur while managers join.
        """
        if entry.kind is EntryKind.NORMAL:
            return self.encode_entry(entry)
        content = b"change %d" % entry.index
        number = self._numbers.setdefault(content, len(self._numbers))
        self._changes[entry.index] = number
        return entry.term, number

    def encode_entry(self, entry: Entry) -> Head:
        """Return the term and content id of a log entry.

        Raises:
            Unsupported: The entry changes the membership after the start of the trace.
        """
        if entry.kind is not EntryKind.NORMAL:
            if entry.index in self._changes:
                return entry.term, self._changes[entry.index]
            raise Unsupported(
                "the managers changed during the run, but the TLA+ specification "
                "assumes a fixed set of voters"
            )
        return entry.term, self._numbers.setdefault(entry.data, len(self._numbers))


def format_record(fields: Iterable[tuple[str, str]]) -> str:
    """Format fields as a TLA+ record: `[name |-> value, …]`."""
    return "[" + ", ".join(f"{name} |-> {value}" for name, value in fields) + "]"


def format_string(value: str) -> str:
    """Format a string as a TLA+ literal."""
    return f'"{value}"'


def format_entries(heads: Sequence[Head]) -> str:
    """Format log entries as a TLA+ sequence."""
    return "<<" + ", ".join(f"<<{term}, {value}>>" for term, value in heads) + ">>"


def format_message(
    raft_message: RaftMessage, names: Mapping[int, str], contents: EntryPayloadIds
) -> str:
    """Format a Raft message as a TLA+ record.

    Return an empty string for a pre-vote request or a granted pre-vote, which the specification
    doesn't model. Other messages without a counterpart become a `word`, which carries only the
    sender's term.
    """
    payload: tuple[tuple[str, str], ...] = ()
    match raft_message:
        case PreVote() | PreVoteReply(granted=True):
            return ""
        case RequestVote(last_index=last, last_term=term):
            kind, payload = "vote", (("n", str(last)), ("nt", str(term)))
        case RequestVoteReply(granted=True):
            kind = "grant"
        case AppendEntries(previous_index=before, previous_term=term, commit=commit):
            heads = format_entries([contents.encode_entry(entry) for entry in raft_message.entries])
            kind = "append"
            payload = (("p", str(before)), ("pt", str(term)), ("e", heads), ("c", str(commit)))
        case AppendEntriesReply(rejected=False, index=index):
            kind, payload = "ack", (("n", str(index)),)
        case LeaderHeartbeat(commit=commit):
            kind, payload = "beat", (("c", str(commit)),)
        case InstallSnapshot(snapshot=state):
            kind, payload = "snap", (("n", str(state.index)), ("nt", str(state.term)))
        case _:
            kind = "word"
    head = (("k", format_string(kind)), ("t", str(raft_message.term)))
    route = (
        ("s", format_string(names[raft_message.source])),
        ("d", format_string(names[raft_message.target])),
    )
    return format_record(head + route + payload)


def format_module(events: Sequence[Event], members: Sequence[str], note: str) -> str:
    """Return the source of the TLA+ module `RunTrace`, which lists the members and events."""
    member_list = ", ".join(format_string(name) for name in members)
    lines = [
        f"---- MODULE {TRACE_MODULE} ----",
        f"\\* {note}",
        f"Members == {{{member_list}}}",
        'Nobody == ""',
        "Events == <<",
    ]
    for number, event in enumerate(events, 1):
        fields = [
            ("a", format_string(event.action)),
            ("i", format_string(event.member)),
            *event.fields,
        ]
        if event.message:
            fields.append(("m", event.message))
        comma = "," if number < len(events) else ""
        lines.append(f"{format_record(fields)}{comma} \\* {number}  {event.at / 1e9:.6f} s")
    return "\n".join([*lines, ">>", "====", ""])


def remove_irrelevant_events(events: Sequence[Event]) -> list[Event]:
    """Remove events that the specification doesn't need, to keep TLC's state space small.

        send  that is never received         removed: the network has lost the message
        send  of a message sent before       removed: the network may duplicate messages anyway
        say   of a word or a heartbeat       removed if it is never sent
        lose  after the last receipt         added: the message is no longer needed

    The shorter trace is a valid behaviour if and only if the full one is.
    """
    last_received: dict[str, int] = {}
    for position, event in enumerate(events):
        if event.message and event.action not in _SENDER_ACTIONS:
            last_received[event.message] = position
    kept: list[Event] = []
    sent: dict[str, None] = {}
    for position, event in enumerate(events):
        message = event.message
        if not message:
            kept.append(event)
            continue
        last = last_received.get(message, -1)
        if event.action in _SENDER_ACTIONS:
            needed = position < last and message not in sent
            if event.action == "send" and needed:
                sent[message] = None
            if needed or (event.action == "say" and not message.startswith(_PASSIVE_PREFIXES)):
                kept.append(event)
            elif "see" in dict(event.fields):
                kept.append(Event(event.at, "stutter", event.member, event.fields))
            continue
        kept.append(event)
        if position == last:
            kept.append(Event(event.at, "lose", event.member, (), message))
    return kept
