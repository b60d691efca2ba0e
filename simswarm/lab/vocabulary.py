"""The inputs and effects of a user's node: messages, timers, saved records, clients' commands.

    given ──> YourNode.step(given, now) ──> [effect, …]

`step` does no IO: it returns the effects that the lab performs. `now` is in milliseconds of the
member's own clock. A crash drops the object; its durable records are given to the next one.

Invariants:
    I1. `durable=True` holds a message or an answer until everything saved so far is on the disk,
        and a crash drops it.
    I2. Equal inputs must lead to equal effects: the only source of randomness is `Setup.random`.

Not here: the translation to the simulator's inputs and effects (`adapter.py`).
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
    """The data that a member has when it boots."""

    name: str
    members: tuple[str, ...]
    """The names of all members, its own included."""
    files: Mapping[str, tuple[bytes, ...]]
    """File → its complete records. A record torn by a power loss is left out."""
    random: Random
    """The only source of randomness that a node may use; it differs at every boot."""
    max_election_timeout: int
    """Milliseconds: the longest election timeout that the lab allows for."""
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


# ── what a node receives ─────────────────────────────────────────────────────────────────────


class Start(Value, frozen=True):
    """The first input of every boot."""


class Message(Value, frozen=True):
    """A message from another member."""

    source: str
    data: bytes


class PeerLost(Value, frozen=True):
    """The connection with a member has broken, and messages in it may be lost. The next `Send`
    opens a new one. Runs with datagrams have no connections."""

    peer: str


class Timeout(Value, frozen=True):
    """A timer has expired."""

    name: str


class Saved(Value, frozen=True):
    """The first `count` saves since the node's start are durable."""

    count: int


class Request(Value, frozen=True):
    """A client's command. Return `Answer` or `NotLeader` with its id, or neither."""

    id: int
    data: bytes
    """The encoded command, for the log."""

    @property
    def command(self) -> Command:
        """Return the decoded command."""
        return decode_command(self.data)


class Stop(Value, frozen=True):
    """Shut down cleanly."""


Input = Start | Message | PeerLost | Timeout | Saved | Request | Stop


# ── what a node asks for ─────────────────────────────────────────────────────────────────────


class Send(Value, frozen=True):
    """Send bytes to a member. They may be lost, doubled, late, and overtake one another."""

    to: str
    data: bytes
    durable: bool = False
    """Only after everything saved so far is on the disk."""


class Timer(Value, frozen=True):
    """Start or restart a timer that expires after `after` milliseconds."""

    name: str
    after: int


class Save(Value, frozen=True):
    """Append records to a file, or replace its content."""

    records: tuple[bytes, ...]
    replace: bool = False
    file: str = LOG


class Answer(Value, frozen=True):
    """A client's command has taken effect."""

    id: int
    output: Output
    durable: bool = False


class NotLeader(Value, frozen=True):
    """Refuse the command, because another member leads (empty if it isn't known)."""

    id: int
    leader: str = ""


Effect = Send | Timer | Save | Answer | NotLeader


# ── nodes ────────────────────────────────────────────────────────────────────────────────────


class View(NamedTuple):
    """A node's state, which it may show so that the lab can check more (`watching.py`)."""

    term: int
    leads: bool
    log: Sequence[tuple[int, Any]]
    """Pairs of term and content; equal content must compare equal."""
    committed: int
    """The index of the last committed entry."""
    first: int = 1
    """The index of the first entry of `log`: more than 1 after compaction."""


class Node(Protocol):
    """A user's node. It may also have the methods `view() -> View`, for more checks, and
    `describe(data: bytes) -> str`, which puts a message into words for reports."""

    def step(self, given: Input, now: int) -> Sequence[Effect]:
        """React to one input."""
        ...


MakeNode = Callable[[Setup], Node]
"""Creates a member at each of its boots; usually the node's class."""
