"""Describes faults of the Engine API itself, and chooses the requests that meet them.

These faults are between a client and the swarm, so no recording has them.
"""

from __future__ import annotations

import asyncio
import math
import re
import time
from collections.abc import Collection
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Annotated, Any, Literal

import msgspec

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json
from simswarm.swarm.base.time import SECOND, parse_duration

Kind = Literal["refuse", "cut", "hang", "end", "error"]
Interruption = Literal["cut", "end"]

_SELECTION = ("method", "path", "node", "skip", "times")
_KEYS = {
    "refuse": ("node", "for"),
    "cut": (*_SELECTION, "when"),
    "hang": (*_SELECTION, "when", "for"),
    "end": _SELECTION,
    "error": (*_SELECTION, "when", "status", "message"),
}


@dataclass
class ToolRequest:
    """A request of a client to the Engine API."""

    method: str
    path: str
    """Without the API version and the query, such as `/services/create`."""
    query: dict[str, str]
    body: Any
    """Decoded if it is JSON, else text. None if it is empty or larger than 1 MiB."""
    node: str
    """The node that got the request."""
    time: float
    """Simulated seconds at its arrival."""
    status: int | None = None
    """None as long as the client has got no answer."""
    fault: str | None = None
    """The kind of the fault that it has met."""


class Fault(msgspec.Struct, frozen=True):
    """A fault, and the requests that meet it."""

    kind: Kind
    method: str = "*"
    path: str = "*"
    """A shell pattern for the path without the API version."""
    node: str = "*"
    skip: Annotated[int, msgspec.Meta(ge=0)] = 0
    """The number of matching requests that pass first."""
    times: Annotated[int, msgspec.Meta(ge=1)] | Literal["always"] = 1
    when: Literal["before", "after", "during"] = "before"
    """Before or after the request takes effect, or during its answer."""
    status: Annotated[int, msgspec.Meta(ge=200, le=599)] = 500
    message: str = "simswarm has injected this error"
    duration: str | None = msgspec.field(default=None, name="for")
    """In real time, since the clients' time-outs are."""

    @property
    def seconds(self) -> float:
        return math.inf if self.duration is None else parse_duration(self.duration) / SECOND

    def matches(self, request: ToolRequest) -> bool:
        return (
            self.method.upper() in ("*", request.method)
            and self.node in ("*", request.node)
            and fnmatchcase(request.path, self.path)
        )


def parse_fault(given: Json, nodes: Collection[str]) -> Fault:
    """Read a fault.

    Raises:
        ApiError: it is invalid.
    """
    keys = _KEYS.get(kind := str(given.get("kind")))
    if keys is None:
        raise ApiError(400, f"kind: expected one of {', '.join(_KEYS)}, found '{kind}'")
    if unknown := [key for key in given if key not in ("kind", *keys)]:
        raise ApiError(400, f"'{kind}' doesn't take '{unknown[0]}'; it takes {', '.join(keys)}")
    try:
        fault = msgspec.convert(given, Fault)
        seconds = fault.seconds
    except (msgspec.ValidationError, ValueError) as error:
        raise ApiError(400, f"invalid fault: {error}") from None
    if seconds <= 0:
        raise ApiError(400, f"for: expected a duration above 0s, found '{fault.duration}'")
    if fault.when == "during" and kind != "cut":
        raise ApiError(400, f"when: '{kind}' takes before or after")
    if fault.node not in ("*", *nodes):
        raise ApiError(400, f"there is no node {fault.node}")
    if not fault.path.startswith(("/", "*")) or re.match(r"/v[0-9]", fault.path):
        example = "a path without the API version, such as /services/*/update"
        raise ApiError(400, f"path: expected {example}, found '{fault.path}'")
    return fault


@dataclass(eq=False)
class ActiveFault:
    """A fault that was added, with its counts."""

    fault: Fault
    added_at: float = field(default_factory=time.monotonic)
    skipped: int = 0
    hits: int = 0
    has_unseen_hits: bool = False
    """True if clients may have been refused at a socket that can't count them."""

    @property
    def is_unmet(self) -> bool:
        """True if it is certain that no client has met the fault."""
        return not self.hits and not self.has_unseen_hits

    def takes(self, request: ToolRequest) -> bool:
        """Count a request; return True if it meets the fault."""
        if self.hits == self.fault.times or not self.fault.matches(request):
            return False
        if self.skipped < self.fault.skip:
            self.skipped += 1
            return False
        self.hits += 1
        request.fault = self.fault.kind
        return True


@dataclass(eq=False)
class OpenRequest:
    """A request whose answer isn't complete."""

    request: ToolRequest
    interruption: asyncio.Future[Interruption]
    is_stream: bool = False

    def interrupt(self, how: Interruption) -> None:
        if not self.interruption.done():
            self.interruption.set_result(how)


class ApiFaults:
    """The faults of one swarm's API."""

    def __init__(self) -> None:
        self.active: list[ActiveFault] = []
        self.open: list[OpenRequest] = []

    def add(self, fault: Fault) -> None:
        """Add a fault. Open streams meet it first, if it ends or cuts an answer."""
        self.active.append(added := ActiveFault(fault))
        if fault.kind == "end" or fault.when == "during":
            for one in self.open:
                if one.is_stream and not one.interruption.done() and added.takes(one.request):
                    one.interrupt("end" if fault.kind == "end" else "cut")

    def take(self, request: ToolRequest, *kinds: Kind) -> ActiveFault | None:
        """Return the oldest fault of these kinds that a request meets."""
        candidates = (one for one in self.active if one.fault.kind in kinds)
        return next((one for one in candidates if one.takes(request)), None)

    def find_refusals(self, node: str) -> list[ActiveFault]:
        """Return the faults that keep clients from connecting to a node."""
        return [
            active
            for active in self.active
            if active.fault.kind == "refuse"
            and active.fault.node in ("*", node)
            and time.monotonic() < active.added_at + active.fault.seconds
        ]

    def cut_requests(self, node: str) -> None:
        """Cut the open requests to a node."""
        for one in self.open:
            if one.request.node == node:
                one.interrupt("cut")
