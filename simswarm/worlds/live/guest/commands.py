"""The protocol between the supervisor and a guest agent: JSON lines on one multiplexed channel.

supervisor ── CommandRequest(id, command) ──> agent
supervisor <── CommandResponse(id, result), Observation, Exited, ProgramFailed ── agent
"""

from __future__ import annotations

from typing import Literal

import msgspec

from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.consensus import RaftRoleName
from simswarm.swarm.base.trace.faults import LinkKind
from simswarm.swarm.base.trace.kinds import AnyRecord
from simswarm.swarm.base.values import Value
from simswarm.worlds.live.stub.role import Application, SwarmView
from simswarm.worlds.sim.distributions import Distribution
from simswarm.worlds.sim.machine.images import ImageBehaviour
from simswarm.worlds.sim.network.faults import LinkFault

AGENT_SOCKET = "/run/simswarm.sock"
MAX_LINE_BYTES = 64 * 1024 * 1024
ANY_SERVICE = ""
"""The name of the default `Service`, used for services that are unknown to the host."""

Target = Literal["agent", "engine", "node", "trace"] | int
"""The target of a channel: the agent, dockerd's API, the node's control socket, its trace, or a TCP
port on the host's own LAN address.
"""
Program = Literal["engine", "node"]
"""A process that the guest agent manages: dockerd (`engine`) or simswarm's node (`node`)."""


class ReadClock(Value, frozen=True, tag="clock"):
    """Command to read the host's monotonic and wall clocks; the result is a `Now`."""


class Peer(Value, frozen=True):
    """A host on the LAN: its number, and the address and port of its VXLAN tunnel endpoint."""

    number: int
    address: str
    port: int


class JoinLAN(Value, frozen=True, tag="lan"):
    """Command to join the LAN with the given host number and peers."""

    number: int
    peers: tuple[Peer, ...]


class PingPeers(Value, frozen=True, tag="ping"):
    """Command to ping other hosts; returns the largest working payload size per host, or 0."""

    numbers: tuple[int, ...]


class StartProbes(Value, frozen=True, tag="start_probes"):
    """Command to receive probes, and to send them to `targets` as the host with this number."""

    number: int
    targets: tuple[Peer, ...]


class CountProbes(Value, frozen=True, tag="count_probes"):
    """Command to read the host's `ProbeCounts`."""


class ProbeCounts(Value, frozen=True):
    """The numbers of probes that a host has sent to each target, and has received."""

    sent: int
    received: dict[int, tuple[int, int]]
    """The highest number among the probes from each sender, and their count."""


class IncomingFault(Value, frozen=True):
    """A fault on one kind of traffic from one peer; a loss of 1,000,000 ppm cuts the link."""

    peer: int
    kind: LinkKind
    fault: LinkFault
    latency: Distribution | None = None
    """The scenario's baseline network latency, if it exceeds that of the real LAN."""
    own_latency: Duration = 0
    """The real LAN's latency, which is subtracted from `latency`."""


class UseFaults(Value, frozen=True, tag="faults"):
    """Command to replace all faults on this host's incoming links; they persist across boots."""

    faults: tuple[IncomingFault, ...]


class MeasureRoundTrips(Value, frozen=True, tag="round_trips"):
    """Command to ping a peer; returns the round-trip times in seconds."""

    peer: int


class SyncDisk(Value, frozen=True, tag="sync"):
    """Command to flush all pending writes to the host's disk.

    The result is the reason why this disk cannot simulate lost writes, or an empty string if it
    can.
    """


class StartEngine(Value, frozen=True, tag="engine"):
    """Command to power on the host and start dockerd if needed; returns dockerd's version."""


class StartNode(Value, frozen=True, tag="node"):
    """Command to start dockerd and simswarm's node; completes when its control socket is open."""

    config: bytes
    key: bytes
    """The secret key shared by all nodes of the swarm (`live/sharedkey.py`)."""


class PowerOff(Value, frozen=True, tag="off"):
    """Command to power off the host; returns the size of the node's trace in bytes."""

    lose: str
    """The data to discard from the host's disk at power-off."""
    is_silent: bool = False
    """If True, bring the network links down before power-off, even if no data is to be lost."""


class Kill(Value, frozen=True, tag="kill"):
    """Command to kill a program with SIGKILL; returns the size of the node's trace in bytes."""

    program: Program


class GetTraceSize(Value, frozen=True, tag="trace_size"):
    """Command that returns the size of the node's trace in bytes."""


class Signal(Value, frozen=True, tag="signal"):
    """Command to send a signal to a program, if it is running. SIGCONT also ends a `Freeze`."""

    program: Program
    name: Literal["SIGSTOP", "SIGCONT", "SIGTERM"]


class Freeze(Value, frozen=True, tag="freeze"):
    """Command to stop all processes and silence the links, at most until its sender disconnects."""


class MakeDirectories(Value, frozen=True, tag="folders"):
    """Command to create the source directories of bind mounts, if they don't exist."""

    paths: tuple[str, ...]


class ListPrograms(Value, frozen=True, tag="programs"):
    """Command to list the running programs."""


class ReadLog(Value, frozen=True, tag="log"):
    """Command to read the last lines of a program's log."""

    program: Program


class SendRequest(Value, frozen=True, tag="request"):
    """Command to send an HTTP request; returns a `RequestResult` when it completes."""

    host: str
    """A DNS name if a task sends the request; otherwise this host's LAN address."""
    port: int
    timeout: Duration
    head: str = ""
    """The request line and headers. If empty, only a connection is opened."""
    task: str = ""
    """The ID of the task whose container sends the request; empty for an external client."""
    keep: str = ""
    """The key of a shared persistent connection; empty to use a new connection."""


class RequestResult(Value, frozen=True):
    """The result of an HTTP request; `sent` is on the host's monotonic clock."""

    sent: Instant
    latency: Duration = 0
    error: str = ""
    """The error message, as the simulator would report it; empty on success."""
    unmeasured: str = ""
    """The reason why the result is not a valid measurement; empty if it is valid."""
    address: str = ""
    status: int = 0
    upstream: str = ""
    """The service to which a stub, acting as a proxy, forwarded the request."""
    cause: str = ""
    """The value of the response header in which a stub reports why the request failed."""
    age: Duration = 0
    """The age of the connection when the request was sent; 0 for a new connection."""
    broken: str = ""
    """The error that broke the persistent connection, if any."""
    is_kept: bool = False
    """True if a persistent connection with the request's key is still open."""


class HasIPVS(Value, frozen=True, tag="ipvs"):
    """Command to check whether the kernel supports IPVS, which Docker uses for load balancing."""


class CountGossipPeers(Value, frozen=True, tag="peers"):
    """Command to count dockerd's peers on the ingress network, including this node."""


class SetDescription(Value, frozen=True, tag="describe"):
    """Command to set the hostname, and dockerd's labels and resources for its next start."""

    hostname: str
    labels: tuple[str, ...]
    """Engine labels as `KEY=VALUE`. Generic resources (`generic`) have the same format."""
    generic: tuple[str, ...]


class ReadRoles(Value, frozen=True, tag="roles"):
    """Command to read Raft role changes (`LoggedRoles`) from a byte offset in dockerd's log."""

    position: int


class LoggedRole(Value, frozen=True):
    """An event in dockerd's log: a Raft role change, dockerd `started` or manager `stopped`."""

    time: str
    """The wall-clock time on the host, in RFC 3339 format."""
    role: RaftRoleName | Literal["started", "stopped"]
    term: int


class LoggedRoles(Value, frozen=True):
    """Role changes in chronological order, and the byte offset at which to resume reading."""

    roles: tuple[LoggedRole, ...]
    position: int


class Image(Value, frozen=True):
    """An image that tasks can reference, with its configured behaviour."""

    name: str
    behaviour: ImageBehaviour
    copy: str = ""
    """The name of the host's copy of the user's image; empty if the stub image replaces it."""
    programs: tuple[str, ...] = ()
    """The paths of the entrypoints and health checks that the stub image must contain."""
    check: Literal["never", "if written", "always"] = "if written"
    """Controls when the stub image has a built-in health check.

    With `if written`, it has one only if the image's behaviour sets `healthy`.
    """
    is_mapped: bool = False
    """True if `x-live.images` has put another of the user's images in the place of `name`."""


class UseImages(Value, frozen=True, tag="images"):
    """Command to add or update images. Running containers keep their behaviour."""

    images: tuple[Image, ...]
    only_adds: bool = False
    """If True, images that the host already has only get new programs and a newer copy."""


class Service(Value, frozen=True):
    """The configuration of a service's stub containers."""

    name: str
    application: Application
    is_job: bool = False
    is_one_shot: bool = False


class UseServices(Value, frozen=True, tag="services"):
    """Command to add or update services; it applies to containers that start later."""

    services: tuple[Service, ...]
    only_adds: bool = False
    """If True, services that the host already has are only extended with new ports."""


class UseSwarmView(Value, frozen=True, tag="outlook"):
    """Command to send the swarm's state to all current and future stub containers of a service."""

    service: str
    swarm_view: SwarmView


class ExitContainer(Value, frozen=True, tag="exit"):
    """Command to make a task's container exit; non-stub images support only exit code 137."""

    task: str
    code: int


class MakeUnhealthy(Value, frozen=True, tag="unhealthy"):
    """Command to make a task's stub container fail all subsequent health checks."""

    task: str


ContainerCommand = UseImages | UseServices | UseSwarmView | ExitContainer | MakeUnhealthy


class KeepRunning(Value, frozen=True, tag="keep"):
    """Command to keep the agent running when no supervisor is connected."""


Command = (
    ReadClock
    | JoinLAN
    | PingPeers
    | StartProbes
    | CountProbes
    | UseFaults
    | MeasureRoundTrips
    | SyncDisk
    | StartEngine
    | StartNode
    | PowerOff
    | Kill
    | GetTraceSize
    | Signal
    | Freeze
    | MakeDirectories
    | ListPrograms
    | ReadLog
    | SetDescription
    | ReadRoles
    | SendRequest
    | HasIPVS
    | CountGossipPeers
    | ContainerCommand
    | KeepRunning
)


class CommandRequest(Value, frozen=True):
    """A command, with an ID that matches it to its response."""

    id: int
    command: Command


class CommandResponse(Value, frozen=True, tag="answer"):
    """The JSON-encoded result of a command, or an error message."""

    id: int
    result: msgspec.Raw
    error: str = ""


class Observation(Value, frozen=True, tag="observed"):
    """A trace record; `at` is on the host's monotonic clock."""

    at: Instant
    record: AnyRecord


class Exited(Value, frozen=True, tag="exited"):
    """Notification that a program exited for a reason other than `PowerOff` or `Kill`."""

    program: Program
    code: int
    """The exit code, or the negated signal number if a signal killed the program."""


class ProgramFailed(Value, frozen=True, tag="failed"):
    """Notification that a container of the user's image exited with an error, or is unhealthy."""

    service: str
    image: str
    is_check: bool
    """True if `exit_code` and `output` are those of its last health check."""
    exit_code: int
    output: str
    """The end of its output, which may contain secrets."""


News = Observation | Exited | ProgramFailed
Message = CommandResponse | News


def encode_line(message: CommandRequest | Message) -> bytes:
    """Serialize a message as one line of JSON."""
    return msgspec.json.encode(message) + b"\n"
