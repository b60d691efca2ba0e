"""Messages between a supervisor and a node process: JSON lines on a Unix socket.

    supervisor ── Start, Moved, Links, Mark, ClientCall, CancelCall, Stop ──> node process
    supervisor <── Listening, Booted, Answer, Halted ────────────────── node process

Not here: the trace, which a node writes to a file so that nothing is lost if it is killed
(`traces.py`).
"""

from __future__ import annotations

from typing import TypeVar

import msgspec

from simswarm.swarm.base.effects import Address
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.config import NodeConfig
from simswarm.worlds.live.faults import LinkTable
from simswarm.worlds.live.sharedkey import Endpoint

T = TypeVar("T")
Endpoints = tuple[tuple[Address, Endpoint], ...]
"""The host and port of each node, sorted by name."""


class ProcessConfig(Value, frozen=True):
    """The configuration of a node process (`nodes/NAME/config.json`)."""

    swarm: str
    """The label of all containers of this swarm."""
    node: NodeConfig
    folder: str
    """The node's own folder, with its disk, trace and log. Paths are relative to the swarm's
    folder, in which the process works.
    """
    socket: str
    """Path of the control socket."""
    engine: str = "docker"
    """`docker`, or `none` for containers that exist only in memory."""
    level: str = "normal"
    disk: str = ""
    """The folder of the node's disk; default: in `folder`."""
    endpoint: Endpoint = ("127.0.0.1", 0)
    """The address at which the node listens; port 0 is any free one."""
    gossip_port: int = 0
    """On a host, the port for streams of gossip, so that a firewall can tell them apart."""


class Start(Value, frozen=True, tag="start"):
    """Boot the node; `endpoints` are the addresses of all nodes."""

    endpoints: Endpoints


class Moved(Value, frozen=True, tag="moved"):
    """Addresses of new nodes, and of nodes that have moved."""

    endpoints: Endpoints


class Links(Value, frozen=True, tag="links"):
    """The complete table of faults on the node's outgoing links."""

    table: LinkTable


class Mark(Value, frozen=True, tag="mark"):
    """Write a line to the trace that confirms that it is complete up to now."""


class ClientCall(Value, frozen=True, tag="call"):
    """Forward a client's request to this node."""

    id: int
    client: str
    frame: bytes


class CancelCall(Value, frozen=True, tag="cancel"):
    """Cancel a client's call."""

    id: int


class AllowPrivileges(Value, frozen=True, tag="privileges"):
    """Allow or forbid containers with power over the host (`live/container_settings.py`).

    This is an order and not a part of the configuration, so that no file can grant it.
    """

    allowed: bool


class Stop(Value, frozen=True, tag="stop"):
    """Stop gracefully."""


Order = Start | Moved | Links | Mark | ClientCall | CancelCall | AllowPrivileges | Stop


class Listening(Value, frozen=True, tag="listening"):
    """The first line of every connection: the process runs, and its node listens at `endpoint`."""

    name: str
    pid: int
    endpoint: Endpoint
    booted: bool


class Booted(Value, frozen=True, tag="booted"):
    """The node has booted."""


class Answer(Value, frozen=True, tag="answer"):
    """An answer to a client's call on this connection."""

    id: int
    frame: bytes
    last: bool


class Halted(Value, frozen=True, tag="halted"):
    """The process is about to end, for this reason."""

    reason: str
    code: int = 0
    """The exit code, for supervisors that aren't the parent process."""


Report = Listening | Booted | Answer | Halted

_encode = msgspec.json.Encoder().encode
_orders: msgspec.json.Decoder[Order] = msgspec.json.Decoder(Order)
_reports: msgspec.json.Decoder[Report] = msgspec.json.Decoder(Report)
_config = msgspec.json.Decoder(ProcessConfig)


def line(message: Order | Report) -> bytes:
    """Encode a message as a line."""
    return _encode(message) + b"\n"


def read_order(text: bytes) -> Order:
    """Decode a message from the supervisor.

    Raises:
        RemoteProtocolError: not a message of this version.
    """
    return _read(_orders, text, "an order")


def read_report(text: bytes) -> Report:
    """Decode a message from a node process.

    Raises:
        RemoteProtocolError: not a message of this version.
    """
    return _read(_reports, text, "a report")


def write_config(config: ProcessConfig) -> bytes:
    """Encode a process configuration for its file."""
    return _encode(config) + b"\n"


def read_config(text: bytes) -> ProcessConfig:
    """Decode a process configuration.

    Raises:
        RemoteProtocolError: not a configuration of this version.
    """
    return _read(_config, text, "a node's configuration")


def _read(decoder: msgspec.json.Decoder[T], text: bytes, what: str) -> T:
    try:
        return decoder.decode(text)
    except (msgspec.DecodeError, ValueError) as error:
        raise RemoteProtocolError(f"not {what}: {error}") from None
