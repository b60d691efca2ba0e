"""Messages between the supervisor and a guest agent: JSON lines on one channel of their stream.

supervisor ── Asked(id, order) ──> agent
supervisor <── Answered(id, result), Observation, Exited ── agent
"""

from __future__ import annotations

from typing import Literal

import msgspec

from simswarm.swarm.base.effects import Field
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.network.faults import LinkFault, LinkKind

AGENT_SOCKET = "/run/simswarm.sock"
MAX_LINE_BYTES = 64 * 1024 * 1024

Target = Literal["agent", "engine", "node", "trace"]
"""The other end of a channel: orders, dockerd's API, the node's control socket, or its trace."""
Program = Literal["engine", "node"]
"""dockerd, or simswarm's node."""


class ReadClock(Value, frozen=True, tag="clock"):
    """Return the host's `Now`."""


class Peer(Value, frozen=True):
    """A host, by its number on the LAN, with the address at which its end of the tunnel is."""

    number: int
    address: str
    port: int


class JoinLAN(Value, frozen=True, tag="lan"):
    """Use this number on the LAN, and these peers."""

    number: int
    peers: tuple[Peer, ...]


class PingPeers(Value, frozen=True, tag="ping"):
    """Return for each of these hosts the size of the largest ping that it answers; 0: none."""

    numbers: tuple[int, ...]


class IncomingFault(Value, frozen=True):
    """A fault of one kind of packets from one peer; a loss of a million cuts the link."""

    peer: int
    kind: LinkKind
    fault: LinkFault


class UseFaults(Value, frozen=True, tag="faults"):
    """Replace all faults of the links to this host. They last over boots."""

    faults: tuple[IncomingFault, ...]


class StartEngine(Value, frozen=True, tag="engine"):
    """Switch the host on and start dockerd, unless that is done; return its version once it
    answers."""


class StartNode(Value, frozen=True, tag="node"):
    """Do `StartEngine`, then start simswarm's node; return once its control socket is open."""

    config: bytes
    key: bytes
    """The key that the nodes share (`live/sharedkey.py`)."""


class PowerOff(Value, frozen=True, tag="off"):
    """End the boot without a word to any peer; return the size of the node's trace in bytes."""

    lose: str
    """`nothing`, `unsynced` or `disk`."""


class Kill(Value, frozen=True, tag="kill"):
    """End one program with SIGKILL; return the size of the node's trace in bytes."""

    program: Program


class Signal(Value, frozen=True, tag="signal"):
    """Send a signal to a program, if it runs."""

    program: Program
    name: Literal["SIGSTOP", "SIGCONT", "SIGTERM"]


class ListPrograms(Value, frozen=True, tag="programs"):
    """Return the programs that run."""


class ReadLog(Value, frozen=True, tag="log"):
    """Return the last lines of a program's output."""

    program: Program


class SendRequest(Value, frozen=True, tag="request"):
    """Send an HTTP request, and return its `RequestResult` when it has ended."""

    host: str
    """A name if a task sends it, otherwise this host's address on the LAN."""
    port: int
    timeout: Duration
    head: str = ""
    """The text of the request; empty: only open a connection."""
    task: str = ""
    """The id of the task whose container sends it; empty: a client outside the swarm."""
    keep: str = ""
    """Requests with the same key share a kept connection; empty: it has one of its own."""


class RequestResult(Value, frozen=True):
    """The end of a request; `sent` is on the host's monotonic clock."""

    sent: Instant
    latency: Duration = 0
    error: str = ""
    """In the simulator's words; empty if it succeeded."""
    unmeasured: str = ""
    """The reason why the result says nothing about the swarm; empty if it does."""
    address: str = ""
    status: int = 0
    task: str = ""
    cause: str = ""
    """Both are from the headers of a stand-in's answer."""
    age: Duration = 0
    """The age of its connection; 0 for a new one."""
    broken: str = ""
    """The error with which the kept connection broke."""
    is_kept: bool = False
    """True if a connection with its key is open now."""


class HasIPVS(Value, frozen=True, tag="ipvs"):
    """Return True if the kernel has IPVS, with which Docker balances connections."""


class CountGossipPeers(Value, frozen=True, tag="peers"):
    """Return the number of nodes that Docker's node knows on `ingress`, with itself."""


class Keep(Value, frozen=True, tag="keep"):
    """Keep running when no supervisor is connected."""


Order = (
    ReadClock
    | JoinLAN
    | PingPeers
    | UseFaults
    | StartEngine
    | StartNode
    | PowerOff
    | Kill
    | Signal
    | ListPrograms
    | ReadLog
    | SendRequest
    | HasIPVS
    | CountGossipPeers
    | Keep
)


class Asked(Value, frozen=True):
    """An order, with the number of its answer."""

    id: int
    order: Order


class Answered(Value, frozen=True, tag="answer"):
    """The result of an order as JSON, or the reason why it failed."""

    id: int
    result: msgspec.Raw
    error: str = ""


class Observation(Value, frozen=True, tag="observed"):
    """A record for the trace; `at` is on the host's monotonic clock."""

    at: Instant
    kind: str
    fields: tuple[tuple[str, Field], ...]


class Exited(Value, frozen=True, tag="exited"):
    """A program has ended, and neither `PowerOff` nor `Kill` is the reason."""

    program: Program
    code: int
    """Negative: the number of a signal."""


Message = Answered | Observation | Exited


def line(message: Asked | Message) -> bytes:
    """Encode a message as a line."""
    return msgspec.json.encode(message) + b"\n"
