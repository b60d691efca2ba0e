"""The interface of a node under test: the inputs that it receives and the effects that it returns.

    given ──> YourNode.step(given, now) ──> [effect, …]

`step` does no IO: it returns the effects that the lab performs. `now` is in milliseconds of the
member's own clock. A crash drops the object; its durable records are given to the next one.

Invariants:
    I1. `durable=True` delays a message or response until all earlier saves are on disk. A crash
        before then discards it.
    I2. Equal inputs must lead to equal effects: the only source of randomness is `Setup.random`.

`adapter.py` translates these types to and from the simulator's own inputs and effects.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Any, NamedTuple, Protocol

from simswarm.hunt.register_commands import Command, Output, decode_command
from simswarm.swarm.base.values import Value

LOG = "log"
"""The default file for records."""


class Setup(NamedTuple):
    """The configuration and disk contents that a node receives in its constructor at every boot."""

    name: str
    """The member's name, such as `m1`."""
    members: tuple[str, ...]
    """The names of all members, its own included."""
    files: Mapping[str, tuple[bytes, ...]]
    """The complete records of each file, by file name. Records torn by a power loss are omitted."""
    random: Random
    """The only source of randomness that a node may use; it differs at every boot."""
    max_election_timeout: int
    """The longest election timeout that the node may use, in milliseconds."""
    seed: int = 0
    """The seed of `random`."""

    @property
    def others(self) -> tuple[str, ...]:
        """The names of the other members."""
        return tuple(name for name in self.members if name != self.name)

    @property
    def log(self) -> tuple[bytes, ...]:
        """The records of the default file."""
        return self.files.get(LOG, ())


# ── inputs ───────────────────────────────────────────────────────────────────────────────────


class Start(Value, frozen=True):
    """The first input that a node receives after every boot."""


class Message(Value, frozen=True):
    """A message from another member."""

    source: str
    """The name of the sender."""
    data: bytes
    """The payload that the sender passed to `Send`."""


class PeerLost(Value, frozen=True):
    """A notification that the connection to another member broke.

    Messages in flight may be lost. The next `Send` opens a new connection. This input doesn't occur
    in runs that use datagrams.
    """

    peer: str
    """The name of the other member."""


class Timeout(Value, frozen=True):
    """A notification that a timer has expired."""

    name: str
    """The name that was passed to `Timer`."""


class Saved(Value, frozen=True):
    """A notification that `Save` effects have reached the disk."""

    count: int
    """The number of `Save` effects since this boot that are durable, counted from the first."""


class Request(Value, frozen=True):
    """A client request. Reply with `Response` or `NotLeader`, or let the client time out."""

    id: int
    """The request's identifier, which the reply must repeat."""
    data: bytes
    """The serialized command, to be appended to the log unchanged."""

    @property
    def command(self) -> Command:
        """Return the decoded command."""
        return decode_command(self.data)


class Stop(Value, frozen=True):
    """An input event that asks the node to shut down gracefully."""


Input = Start | Message | PeerLost | Timeout | Saved | Request | Stop


# ── effects ──────────────────────────────────────────────────────────────────────────────────


class Send(Value, frozen=True):
    """An effect that sends a message, which the network may lose, duplicate, delay or reorder."""

    to: str
    """The name of the recipient."""
    data: bytes
    """The payload."""
    durable: bool = False
    """If True, the message is sent only after all earlier saves are on disk."""


class Timer(Value, frozen=True):
    """An effect that starts or restarts a timer. The node receives `Timeout` when it expires."""

    name: str
    """The timer's name. A running timer with the same name is replaced."""
    after: int
    """The delay in milliseconds."""


class Save(Value, frozen=True):
    """An effect that writes records to a file. The node receives `Saved` once they are durable."""

    records: tuple[bytes, ...]
    """The records to write."""
    replace: bool = False
    """If True, the records replace the file's contents; otherwise they are appended."""
    file: str = LOG
    """The file's name, which is its key in `Setup.files` after a restart."""


class Response(Value, frozen=True):
    """An effect that returns the result of an executed command to the client."""

    id: int
    """The identifier of the `Request`."""
    output: Output
    """A string or None for a read, a boolean for a compare-and-set, and otherwise None."""
    durable: bool = False
    """If True, the response is sent only after all earlier saves are on disk."""


class NotLeader(Value, frozen=True):
    """An effect that refuses a request because this member is not the leader."""

    id: int
    """The identifier of the `Request`."""
    leader: str = ""
    """The name of the current leader, or an empty string if it is unknown."""


Effect = Send | Timer | Save | Response | NotLeader


# ── nodes ────────────────────────────────────────────────────────────────────────────────────


class View(NamedTuple):
    """A snapshot of a node's Raft state, which lets the lab check Raft's safety properties."""

    term: int
    """The current term."""
    leads: bool
    """True if the node considers itself the leader."""
    log: Sequence[tuple[int, Any]]
    """The log entries as `(term, content)` pairs. Contents are compared by equality."""
    committed: int
    """The index of the last committed entry."""
    first: int = 1
    """The index of the first entry of `log`: more than 1 after compaction."""


class Node(Protocol):
    """The interface of a node under test.

    Two more methods are optional: `view() -> View` enables the checks of Raft's safety properties,
    and `describe(data: bytes) -> str` formats a message for reports.
    """

    def step(self, given: Input, now: int) -> Sequence[Effect]:
        """Process one input event, and return the resulting effects instead of performing I/O.

        Args:
            given: The input, such as a `Message`, `Timeout` or `Request`.
            now: The member's monotonic clock, in milliseconds.

        Returns:
            The effects that the lab should perform, in order.
        """
        ...


MakeNode = Callable[[Setup], Node]
"""A factory that creates a node at every boot; usually the node's class."""
