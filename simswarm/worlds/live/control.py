"""The control protocol between a supervisor and a node process: JSON lines on a Unix socket.

    supervisor ── Start, Moved, Links, Mark, ClientCall, CancelCall, Stop ──> node process
    supervisor <── Listening, Booted, CallResponse, Halted ────────────────── node process

The trace is not part of this protocol. A node writes it to a file, so that no records are lost if
the node is killed (`traces.py`).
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


class StrategyFile(Value, frozen=True):
    """A user's placement function as source code, because a host has its own version of Python."""

    source: str
    """`FILE:FUNCTION`, on the user's machine."""
    text: bytes


class ProcessConfig(Value, frozen=True):
    """The configuration of a node process (`nodes/NAME/config.json`)."""

    swarm: str
    """The label of all containers of this swarm."""
    node: NodeConfig
    folder: str
    """The node's directory, which contains its disk, trace and log.

    Paths are relative to the swarm's directory, which is the working directory of the process.
    """
    socket: str
    """Path of the control socket."""
    engine: str = "docker"
    """`docker`, or `none` for containers that exist only in memory."""
    level: str = "normal"
    disk: str = ""
    """The directory of the node's disk; by default a subdirectory of `folder`."""
    endpoint: Endpoint = ("127.0.0.1", 0)
    """The address on which the node listens; port 0 selects a free port."""
    gossip_port: int = 0
    """A separate TCP port for gossip in a host container, so firewall rules can match it."""
    strategy: StrategyFile | None = None
    """The code of the function that `node.strategy` names."""


class Start(Value, frozen=True, tag="start"):
    """Command to boot the node; `endpoints` are the addresses of all nodes."""

    endpoints: Endpoints


class Moved(Value, frozen=True, tag="moved"):
    """Command that gives a node the addresses of new peers and of peers that have moved."""

    endpoints: Endpoints


class Links(Value, frozen=True, tag="links"):
    """Command to replace all faults on the node's outgoing links."""

    table: LinkTable


class Mark(Value, frozen=True, tag="mark"):
    """Command to write a `Watermark`, which confirms that the trace is complete up to now."""


class ClientCall(Value, frozen=True, tag="call"):
    """Forward a client's request to this node."""

    id: int
    client: str
    frame: bytes


class CancelCall(Value, frozen=True, tag="cancel"):
    """Cancel a client's call."""

    id: int


class AllowPrivileges(Value, frozen=True, tag="privileges"):
    """Command to allow or forbid privileged container settings (`container_settings.py`).

    This is a command rather than a configuration field, so that no file can grant privileges.
    """

    allowed: bool


class Stop(Value, frozen=True, tag="stop"):
    """Command to stop the node gracefully."""


ControlCommand = Start | Moved | Links | Mark | ClientCall | CancelCall | AllowPrivileges | Stop


class Listening(Value, frozen=True, tag="listening"):
    """The first message from a node process to its supervisor; it reports the node's address."""

    name: str
    pid: int
    endpoint: Endpoint
    booted: bool


class Booted(Value, frozen=True, tag="booted"):
    """Notification that the node has booted."""


class CallResponse(Value, frozen=True, tag="answer"):
    """A response to a `ClientCall` that was sent on this connection."""

    id: int
    frame: bytes
    last: bool


class Halted(Value, frozen=True, tag="halted"):
    """Notification that the node process is about to exit, with the reason."""

    reason: str
    code: int = 0
    """The exit code, for supervisors that aren't the parent process."""


Report = Listening | Booted | CallResponse | Halted

_encode = msgspec.json.Encoder().encode
_command_decoder: msgspec.json.Decoder[ControlCommand] = msgspec.json.Decoder(ControlCommand)
_report_decoder: msgspec.json.Decoder[Report] = msgspec.json.Decoder(Report)
_config_decoder = msgspec.json.Decoder(ProcessConfig)


def encode_line(message: ControlCommand | Report | ProcessConfig) -> bytes:
    """Serialize a message or a configuration as one line of JSON."""
    return _encode(message) + b"\n"


def decode_command(text: bytes) -> ControlCommand:
    """Decode a message from the supervisor.

    Raises:
        RemoteProtocolError: The message is malformed or from another version.
    """
    return _decode_message(_command_decoder, text, "a command")


def decode_report(text: bytes) -> Report:
    """Decode a message from a node process.

    Raises:
        RemoteProtocolError: The message is malformed or from another version.
    """
    return _decode_message(_report_decoder, text, "a report")


def decode_config(text: bytes) -> ProcessConfig:
    """Decode a process configuration.

    Raises:
        RemoteProtocolError: The configuration is malformed or from another version.
    """
    return _decode_message(_config_decoder, text, "a node's configuration")


def _decode_message(decoder: msgspec.json.Decoder[T], text: bytes, description: str) -> T:
    try:
        return decoder.decode(text)
    except (msgspec.DecodeError, ValueError) as error:
        raise RemoteProtocolError(f"can't decode {description}: {error}") from None
