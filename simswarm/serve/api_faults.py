"""Fault injection for the Docker Engine API: define faults, and match them against requests.

These faults occur between a client and the swarm, so they are not part of a session's recording.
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
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, parse_duration

Kind = Literal["refuse", "cut", "hang", "end", "error"]
Interruption = Literal["cut", "end"]

_MATCHING_KEYS = ("method", "path", "node", "skip", "times")
_KEYS_BY_KIND = {
    "refuse": ("node", "for"),
    "cut": (*_MATCHING_KEYS, "when"),
    "hang": (*_MATCHING_KEYS, "when", "for"),
    "end": _MATCHING_KEYS,
    "error": (*_MATCHING_KEYS, "when", "status", "message"),
}


@dataclass
class ToolRequest:
    """An entry in the request log: one HTTP request that a client sent to the Engine API.

    `DockerSwarm.requests` lists these entries in order of arrival. Simulation control requests
    (`/simswarm/…`) are not logged.
    """

    method: str
    """The HTTP method, such as `GET` or `POST`."""
    path: str
    """The URL path without the API version and the query string, such as `/services/create`."""
    query: dict[str, str]
    """The parameters of the query string, by name."""
    body: Any
    """The request body: the decoded value if it is valid JSON, and a string otherwise.

    The value is None if the body is empty or larger than 1 MiB.
    """
    node: str
    """The name of the node that received the request."""
    time: float
    """The simulated time at which the request arrived, in seconds."""
    status: int | None = None
    """The HTTP status code of the response, or None if no response has been sent."""
    fault: str | None = None
    """The kind of injected fault that affected the request, such as `cut`, or None."""


class ApiFault(msgspec.Struct, frozen=True):
    """The definition of an API fault: its effect, and the requests that it applies to."""

    kind: Kind
    method: str = "*"
    path: str = "*"
    """A glob pattern that is matched against the request path without the API version."""
    node: str = "*"
    skip: Annotated[int, msgspec.Meta(ge=0)] = 0
    """The number of matching requests to let through before the fault is triggered."""
    times: Annotated[int, msgspec.Meta(ge=1)] | Literal["always"] = 1
    when: Literal["before", "after", "during"] = "before"
    """The phase of the fault: before or after the request takes effect, or during the response."""
    status: Annotated[int, msgspec.Meta(ge=200, le=599)] = 500
    message: str = "simswarm has injected this error"
    duration: str | None = msgspec.field(default=None, name="for")
    """The duration of the fault, in real time, because client timeouts use real time too."""

    @property
    def seconds(self) -> float:
        """The duration in seconds; infinite if the fault has no duration."""
        return math.inf if self.duration is None else parse_duration(self.duration) / SECOND

    def matches(self, request: ToolRequest) -> bool:
        """Return True if the fault's method, node and path all match the request."""
        return (
            self.method.upper() in ("*", request.method)
            and self.node in ("*", request.node)
            and fnmatchcase(request.path, self.path)
        )


def parse_fault(definition: JsonObject, nodes: Collection[str]) -> ApiFault:
    """Parse and validate the definition of an API fault.

    Raises:
        ApiError: The definition is invalid, or names a node that is not in `nodes`.
    """
    keys = _KEYS_BY_KIND.get(kind := str(definition.get("kind")))
    if keys is None:
        raise ApiError(
            400, f"unknown fault kind '{kind}'; expected one of {', '.join(_KEYS_BY_KIND)}"
        )
    if unknown_keys := [key for key in definition if key not in ("kind", *keys)]:
        raise ApiError(
            400,
            f"a '{kind}' fault doesn't accept '{unknown_keys[0]}'; valid keys: {', '.join(keys)}",
        )
    try:
        fault = msgspec.convert(definition, ApiFault)
        seconds = fault.seconds
    except (msgspec.ValidationError, ValueError) as error:
        raise ApiError(400, f"invalid fault: {error}") from None
    if seconds <= 0:
        raise ApiError(400, f"'for' must be a positive duration, found '{fault.duration}'")
    if fault.when == "during" and kind != "cut":
        raise ApiError(400, f"'when' must be before or after for a '{kind}' fault, found 'during'")
    if fault.node not in ("*", *nodes):
        raise ApiError(400, f"there is no node {fault.node} in the swarm")
    if not fault.path.startswith(("/", "*")) or re.match(r"/v[0-9]", fault.path):
        example = "a path without the API version, such as /services/*/update"
        raise ApiError(400, f"'path' must be {example}, found '{fault.path}'")
    return fault


@dataclass(eq=False)
class ActiveFault:
    """An injected API fault, with counters of the requests that it has skipped and affected."""

    fault: ApiFault
    added_at: float = field(default_factory=time.monotonic)
    skipped: int = 0
    hits: int = 0
    may_have_uncounted_hits: bool = False
    """True if the fault closed a socket on which refused connections can't be counted."""

    @property
    def was_never_triggered(self) -> bool:
        """True if the fault has definitely not affected any request or connection attempt."""
        return not self.hits and not self.may_have_uncounted_hits

    def try_trigger(self, request: ToolRequest) -> bool:
        """Return True if the request triggers this fault, and update the counters."""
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
    """An in-flight request, whose response has not been sent completely."""

    request: ToolRequest
    interruption: asyncio.Future[Interruption]
    is_stream: bool = False

    def interrupt(self, interruption: Interruption) -> None:
        """Signal the handler to abort or end the response. Later interruptions are ignored."""
        if not self.interruption.done():
            self.interruption.set_result(interruption)


class ApiFaults:
    """The faults injected into one swarm's Engine API, and the in-flight requests."""

    def __init__(self) -> None:
        self.active: list[ActiveFault] = []
        self.open: list[OpenRequest] = []

    def add(self, fault: ApiFault) -> None:
        """Activate an API fault. A fault that interrupts responses affects open streams first."""
        self.active.append(added := ActiveFault(fault))
        if fault.kind == "end" or fault.when == "during":
            for request in self.open:
                if (
                    request.is_stream
                    and not request.interruption.done()
                    and added.try_trigger(request.request)
                ):
                    request.interrupt("end" if fault.kind == "end" else "cut")

    def trigger_first(self, request: ToolRequest, *kinds: Kind) -> ActiveFault | None:
        """Trigger and return the oldest applicable fault of the given kinds, or return None."""
        candidates = (fault for fault in self.active if fault.fault.kind in kinds)
        return next((candidate for candidate in candidates if candidate.try_trigger(request)), None)

    def find_refusals(self, node: str) -> list[ActiveFault]:
        """Return the unexpired `refuse` faults that prevent connections to a node."""
        return [
            active
            for active in self.active
            if active.fault.kind == "refuse"
            and active.fault.node in ("*", node)
            and time.monotonic() < active.added_at + active.fault.seconds
        ]

    def cut_requests(self, node: str) -> None:
        """Abort the connections of all in-flight requests to a node."""
        for request in self.open:
            if request.request.node == node:
                request.interrupt("cut")
