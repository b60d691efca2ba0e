"""The messages between a guest agent and a stand-in: JSON lines, with tuples as lists.

agent ──> stand-in    a `Role`; then ["outlook", Outlook], ["exit", code], ["unhealthy", null]
agent <── stand-in    [kind, fields] of a record for the trace
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Literal, NamedTuple

SOCKET_FILE = "stand-in.socket"
PROBE_FILE = "stand-in.port"
"""It has the loopback port on which health checks ask."""
CALL_PORT = 80
"""Every stand-in listens here, whatever other ports its service has."""


class Call(NamedTuple):
    """A request that a task sends for each request that it gets; one of the names must answer."""

    names: Sequence[str]
    timeout: float | None = None
    """None: the time that the caller has left."""
    is_kept: bool = False
    is_optional: bool = False


class Callee(NamedTuple):
    """The service behind a name."""

    service: str
    port: int = CALL_PORT
    is_real: bool = False
    """Its protocol isn't known, so a call only opens a connection; a proxy's call speaks HTTP."""


class Application(NamedTuple):
    """The behaviour of a service's tasks; see `sim/traffic/applications.py`."""

    takes: Sequence[float]
    """Equally likely times for a request."""
    needs_timeout: float
    patience: float
    """The time that a client waits, if its request doesn't say."""
    ports: Sequence[int] = (CALL_PORT,)
    names: Sequence[str] = ()
    """Its name and aliases, in lower case; empty if they aren't known."""
    calls: Sequence[Call] = ()
    upstreams: Sequence[Call] = ()
    callees: Mapping[str, Callee] = {}
    needs_to_start: Sequence[str] = ()
    needs_for_health: Sequence[str] = ()
    capacity: int | None = None
    resolve: Literal["always", "once"] | float = "always"
    retries: int = 0


class Outlook(NamedTuple):
    """The present state of the swarm, as far as a service on one node needs it."""

    selected: Mapping[str, Sequence[str]] = {}
    """By selector: the services that it matches."""
    tasks: Mapping[str, Sequence[tuple[str, str]]] | None = None
    """By called name: the service and address of each running task. None: no manager answers."""
    has_quorum: bool = True


class Life(NamedTuple):
    """The times of one container, drawn from the behaviour of its image. None means never."""

    started: float
    """On the monotonic clock. `listen`, `healthy` and `exit_after` count from here."""
    listen: float | None = 0.0
    healthy: float | None = 0.0
    sigterm: Literal["finish", "drop", "ignore"] = "drop"
    stop: float = 0.0
    exit_after: float | None = None
    exit_code: int = 0
    command: Sequence[str] = ()
    """A program to run; the container ends with it."""
    probe_hold: float = 0.0
    """The time for which a probe gets no answer unless the health changes."""
    probe_timeout: float = 30.0


class Role(NamedTuple):
    """Everything that a stand-in is told at its start."""

    task: str
    """Its name for readers, such as `web.2`."""
    service: str
    life: Life
    application: Application
    outlook: Outlook = Outlook()


def line(message: object) -> bytes:
    """Encode a message as a line."""
    return json.dumps(message).encode() + b"\n"


def decoded_role(message: Sequence[Any]) -> Role:
    """Rebuild a role from its JSON."""
    task, service, life, fields, outlook = message
    plain = Application(*fields)
    application = plain._replace(
        calls=[Call(*call) for call in plain.calls],
        upstreams=[Call(*call) for call in plain.upstreams],
        callees={name: Callee(*callee) for name, callee in plain.callees.items()},
    )
    return Role(task, service, Life(*life), application, Outlook(*outlook))
