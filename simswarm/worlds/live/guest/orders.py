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
from simswarm.worlds.live.stand_in.role import Application, Outlook
from simswarm.worlds.sim.distributions import Distribution
from simswarm.worlds.sim.machine.images import ImageBehaviour
from simswarm.worlds.sim.network.faults import LinkFault, LinkKind

AGENT_SOCKET = "/run/simswarm.sock"
MAX_LINE_BYTES = 64 * 1024 * 1024
ANY_SERVICE = ""
"""The name of the `Service` that stands for all that a host hasn't been told of."""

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
    latency: Distribution | None = None
    """The network's latency without faults, if it is slower than the LAN."""
    own_latency: Duration = 0
    """The part of `latency` that the LAN takes by itself."""


class UseFaults(Value, frozen=True, tag="faults"):
    """Replace all faults of the links to this host. They last over boots."""

    faults: tuple[IncomingFault, ...]


class MeasureRoundTrips(Value, frozen=True, tag="round_trips"):
    """Ping a peer; return the seconds that each answer took."""

    peer: int


class SyncDisk(Value, frozen=True, tag="sync"):
    """Make all writes so far durable. Return the reason why the disk can't lose later ones, or an
    empty text."""


class StartEngine(Value, frozen=True, tag="engine"):
    """Switch the host on and start dockerd, unless that is done; return its version once it
    answers."""


class StartNode(Value, frozen=True, tag="node"):
    """Do `StartEngine`, then start simswarm's node; return once its control socket is open."""

    config: bytes
    key: bytes
    """The key that the nodes share (`live/sharedkey.py`)."""


class PowerOff(Value, frozen=True, tag="off"):
    """End the boot; return the size of the node's trace in bytes."""

    lose: str
    """`unsynced` or `disk`: a power loss, of which no peer hears. `nothing`: only the processes
    die, so the kernel closes their connections and refuses new ones."""
    is_silent: bool = False
    """Go silent even though nothing is lost."""


class Kill(Value, frozen=True, tag="kill"):
    """End one program with SIGKILL; return the size of the node's trace in bytes."""

    program: Program


class Signal(Value, frozen=True, tag="signal"):
    """Send a signal to a program, if it runs."""

    program: Program
    name: Literal["SIGSTOP", "SIGCONT", "SIGTERM"]


class MakeFolders(Value, frozen=True, tag="folders"):
    """Create folders for bind mounts, unless the host has these paths."""

    paths: tuple[str, ...]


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
    upstream: str = ""
    """The service to which a stand-in has passed it as a proxy."""
    cause: str = ""
    """The header in which a stand-in says why it has failed."""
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


class Describe(Value, frozen=True, tag="describe"):
    """Set the host name, and what dockerd reports in Docker's own swarm from its next start on."""

    hostname: str
    labels: tuple[str, ...]
    """The engine's labels, as `KEY=VALUE`; likewise its `generic` resources."""
    generic: tuple[str, ...]


class ReadRoles(Value, frozen=True, tag="roles"):
    """Return the `LoggedRoles` of dockerd's log after a position, in bytes."""

    position: int


class LoggedRole(Value, frozen=True):
    """A manager of Docker's own swarm has taken a role in Raft; or a dockerd has `started`, or
    `stopped` its manager."""

    time: str
    """On the host's wall clock, in RFC 3339."""
    role: str
    term: int


class LoggedRoles(Value, frozen=True):
    """Roles in order of time, and the position from which to read on."""

    roles: tuple[LoggedRole, ...]
    position: int


class Image(Value, frozen=True):
    """An image that tasks may name."""

    name: str
    behaviour: ImageBehaviour
    copy: str = ""
    """The name in the host of the user's own image; empty: the stand-in replaces it."""
    programs: tuple[str, ...] = ()
    """The paths of the entrypoints and health checks that the stand-in must have."""
    check: Literal["never", "if written", "always"] = "if written"
    """The case in which the stand-in has a health check of its own; written means `healthy`."""


class UseImages(Value, frozen=True, tag="images"):
    """Add or change images. Running containers keep their behaviour."""

    images: tuple[Image, ...]
    only_adds: bool = False
    """An image that the host knows only gets further programs."""


class Service(Value, frozen=True):
    """The part that the stand-ins of a service play."""

    name: str
    application: Application
    is_job: bool = False
    runs_commands: bool = False
    """The scenario's `cluster.commands`."""


class UseServices(Value, frozen=True, tag="services"):
    """Add or change services, for containers that start later."""

    services: tuple[Service, ...]
    only_adds: bool = False
    """A service that the host knows only gets further ports."""


class UseOutlook(Value, frozen=True, tag="outlook"):
    """Tell the present and later stand-ins of a service about the swarm."""

    service: str
    outlook: Outlook


class ExitContainer(Value, frozen=True, tag="exit"):
    """Let the container of a task exit. Only a stand-in can have another code than 137."""

    task: str
    code: int


class MakeUnhealthy(Value, frozen=True, tag="unhealthy"):
    """Let the stand-in of a task fail all further health checks."""

    task: str


ContainerOrder = UseImages | UseServices | UseOutlook | ExitContainer | MakeUnhealthy


class Keep(Value, frozen=True, tag="keep"):
    """Keep running when no supervisor is connected."""


Order = (
    ReadClock
    | JoinLAN
    | PingPeers
    | UseFaults
    | MeasureRoundTrips
    | SyncDisk
    | StartEngine
    | StartNode
    | PowerOff
    | Kill
    | Signal
    | MakeFolders
    | ListPrograms
    | ReadLog
    | Describe
    | ReadRoles
    | SendRequest
    | HasIPVS
    | CountGossipPeers
    | ContainerOrder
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
