"""The protocol between a guest agent and a stub: JSON lines, with tuples encoded as lists.

agent ──> stub    a `Role`; then ["outlook", SwarmView], ["exit", code], ["unhealthy", null]
agent <── stub    [kind, fields] of a trace record
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple

SOCKET_FILE = "stub.socket"
PROBE_FILE = "stub.port"
"""The file that contains the loopback port to which health checks connect."""
CALL_PORT = 80
"""The port on which every stub listens, in addition to its service's ports."""


class Call(NamedTuple):
    """A downstream call made for each incoming request; it succeeds if any of `names` responds."""

    names: Sequence[str]
    timeout: float | None = None
    """The timeout per attempt in seconds, or None to use the caller's remaining time."""
    is_kept: bool = False
    is_optional: bool = False
    uses_dns: bool = False
    cache_time: float = 0.0
    lookup_error: str = ""


class Callee(NamedTuple):
    """The service and port to which the hostname in a downstream call resolves."""

    service: str
    port: int = CALL_PORT
    is_real: bool = False
    """True if the service runs a real image rather than the stub. Since its protocol is unknown,
    callers other than proxies only open a TCP connection.
    """


class Application(NamedTuple):
    """The behaviour of a service's tasks; see `sim/traffic/applications.py`."""

    takes: Sequence[float]
    """Processing times in seconds; each request picks one uniformly at random."""
    needs_timeout: float
    patience: float
    """The client timeout in seconds, for requests that have no timeout header."""
    ports: Sequence[int] = (CALL_PORT,)
    names: Sequence[str] = ()
    """The service's name and aliases, in lowercase; empty if they are unknown."""
    calls: Sequence[Call] = ()
    sites: Mapping[str, Sequence[Call]] = {}
    cached_names: Sequence[str] = ()
    callees: Mapping[str, Callee] = {}
    needs_to_start: Sequence[str] = ()
    needs_for_health: Sequence[str] = ()
    capacity: int | None = None
    resolve: Literal["always", "once"] | float = "always"
    retries: int = 0


class SwarmView(NamedTuple):
    """The part of the swarm's current state that a service's stubs on one node need."""

    selected: Mapping[str, Sequence[str]] = {}
    """The services that each selector matches."""
    tasks: Mapping[str, Sequence[tuple[str, str]]] | None = None
    """The (service, address) of each running task by name, or None if no manager responds."""
    has_quorum: bool = True


class Lifecycle(NamedTuple):
    """A container's timings in seconds, sampled from its image's behaviour; None means never."""

    started: float
    """The monotonic start time; `listen`, `healthy` and `exit_after` are relative to it."""
    listen: float | None = 0.0
    healthy: float | None = 0.0
    sigterm: Literal["finish", "drop", "ignore"] = "drop"
    stop: float = 0.0
    exit_after: float | None = None
    exit_code: int = 0
    command: Sequence[str] = ()
    """A program to run; the container exits when the program does."""
    probe_hold: float = 0.0
    """The time for which a probe's response is delayed, unless the health changes."""
    probe_timeout: float = 30.0
    queue_timeout: float | None = None
    """The time for which a probe waits for a free worker, or None if it needs no worker."""


class Role(NamedTuple):
    """The configuration that a stub receives at startup."""

    task: str
    """The human-readable task name, such as `web.2`."""
    service: str
    node: str
    image: str
    life: Lifecycle
    application: Application
    swarm_view: SwarmView = SwarmView()


def encode_line(message: object) -> bytes:
    """Serialize a message as one line of JSON."""
    return json.dumps(message).encode() + b"\n"


def decode_role(message: Sequence[Any]) -> Role:
    """Deserialize a `Role` from parsed JSON."""
    task, service, node, image, life, fields, swarm_view = message
    plain = Application(*fields)
    application = plain._replace(
        calls=[Call(*call) for call in plain.calls],
        sites={to: [Call(*call) for call in calls] for to, calls in plain.sites.items()},
        callees={name: Callee(*callee) for name, callee in plain.callees.items()},
    )
    return Role(task, service, node, image, Lifecycle(*life), application, SwarmView(*swarm_view))
