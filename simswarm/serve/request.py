"""Reads the parameters of an HTTP request to a node's engine, and passes calls to the swarm."""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, TypeAlias, TypeVar

from pydantic_core import SchemaError, SchemaValidator, core_schema
from starlette.requests import Request
from starlette.responses import Response

from simswarm.docker.api.bodies import decode, parse_json, read_json
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, metadata_json
from simswarm.docker.api.versions import Api
from simswarm.docker.client.filters import Filters
from simswarm.docker.client.script import expect_result
from simswarm.docker.flags import FALSE, TRUE
from simswarm.docker.units import moment
from simswarm.serve.daemons import ApiState, Daemon, Engines
from simswarm.serve.session import MANUAL, Session
from simswarm.serve.streams import json_line
from simswarm.serve.task_logs import TaskLogs
from simswarm.swarm.base.errors import DeadlineExceeded, NoQuorum, SimswarmError
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.manager.controlapi.api import ControlApi
from simswarm.swarm.manager.forwarding import NO_LEADER_TEXT
from simswarm.swarm.model import objects
from simswarm.swarm.model.secrets_configs import KINDS
from simswarm.swarm.node.node import Node
from simswarm.swarm.store import Store
from simswarm.swarm.wire import control
from simswarm.swarm.wire.logs import SubscribeLogs
from simswarm.worlds.sim.driver import Host

ResultT = TypeVar("ResultT", bound=control.Result)
ObjectT = TypeVar("ObjectT", bound=objects.StoredObject)

RETURN_TIME: Duration = 30 * MILLISECOND
"""Time from a commit to its answer. It stands for the time that a real client needs before its next
request, in which the allocator completes a new object."""
NEVER = "0001-01-01T00:00:00Z"
_WATCHING = re.compile(r"/(containers|exec)/[^/]+/(wait|attach|resize)")


@dataclass(eq=False)
class SwarmRequest(ABC):
    """A request to a node of a simulated or a live swarm, whose body has been read."""

    http: Request
    state: ApiState
    name: str
    """The node that receives the request."""
    path: str
    """The URL's path without the API version."""
    api: Api
    content: bytes
    ref: str
    """The name or id in the path."""

    @property
    def text(self) -> str:
        """The request in short, for the trace."""
        return f"{self.http.method} {self.path[:200]}"

    # ── parameters ───────────────────────────────────────────────────────────────────────────

    def body(self, kind: str) -> Json:
        """Decode the body as a struct of `go_structs.py`."""
        text = self.content.decode(errors="replace")
        if self.api.newest >= 42:
            return read_json(text, kind)
        return dict(decode(parse_json(text), kind))

    def query(self, key: str) -> str:
        """Return a parameter; empty if it is missing."""
        return self.http.query_params.get(key, "")

    def flag(self, key: str) -> bool:
        """Read a boolean: true unless it is empty, `0`, `no`, `false` or `none`."""
        return self.query(key).strip().lower() not in ("", "0", "no", "false", "none")

    def count(self, key: str) -> int | None:
        """Read a number of items; None for `all`, -1 and the like."""
        return int(self.query(key)) if re.fullmatch("[0-9]{1,18}", self.query(key)) else None

    def strict_flag(self, key: str, *, with_reason: bool = True) -> bool:
        """Read a boolean that Go's `strconv.ParseBool` must accept."""
        text = self.query(key)
        if text and text not in (*TRUE, *FALSE):
            reason = f': strconv.ParseBool: parsing "{text}": invalid syntax' if with_reason else ""
            raise ApiError(400, f"invalid value for {key}: {text}{reason}")
        return text in TRUE

    def stream_type(self, *, tty: bool) -> str | None:
        """Return the media type of a container's output; None if the engine names none."""
        if self.api.newest < 42:
            return None
        is_raw = tty or self.api.asked < 42
        return f"application/vnd.docker.{'raw' if is_raw else 'multiplexed'}-stream"

    def object_version(self, kind: str) -> int:
        """Read the version of the object to update."""
        text = self.query("version")
        if re.fullmatch("[0-9]{1,20}", text) and int(text) < 2**64:
            return int(text) or 2**63  # 0 must fail as "out of sequence", not as a missing version
        reason = f" '{text}': strconv.ParseUint: parsing \"{text}\": invalid syntax"
        raise ApiError(400, f"invalid {kind} version{reason * (kind not in ('secret', 'config'))}")

    def filters(self, known: Collection[str] | None, status: int = 500) -> Filters:
        """Read `filters`, with lists or objects as values. 20.10 refuses bad JSON with `status`."""
        try:
            given = parse_json(self.query("filters").strip() or "{}")
            if isinstance(given, dict):
                given = {key: [*one] if type(one) is dict else one for key, one in given.items()}
            by_key = decode(given, "map[string][]string")
        except ApiError as error:
            if self.api.newest >= 42:
                raise ApiError(400, "invalid filter") from None
            raise ApiError(status, error.message) from None
        for key in by_key:
            if known is not None and key not in known:
                raise ApiError(400, f"Invalid filter '{key}'")
        return tuple((key, value) for key, values in by_key.items() for value in values)

    def instant(self, key: str, prefix: str = "") -> Instant | None:
        """Read a Unix time, which can be compared with the results of `shown`.

        `prefix` begins the message for an invalid value.
        """
        text = self.query(key)
        found = re.fullmatch(r"(-?[0-9]{1,10})(?:\.([0-9]+))?", text)
        if text and found is None:
            raise ApiError(500, f'{prefix}strconv.ParseInt: parsing "{text}": invalid syntax')
        if found is None:
            return None
        nanoseconds = int(found[1]) * SECOND + int((found[2] or "")[:9].ljust(9, "0"))
        return max(0, nanoseconds)

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    def shown(self, wall: Instant) -> Instant:
        """Convert a time of the nodes' wall clocks to the real time that clients see."""
        return wall

    def timestamp(self, wall: Instant) -> str:
        """Convert a time of the nodes' wall clocks to real time, and format it."""
        return moment(self.shown(wall))

    def metadata(self, item: objects.StoredObject) -> Json:
        """Return an object's id, version and times for the client."""
        return metadata_json(item.id, item.meta, self.shown)

    # ── the swarm ────────────────────────────────────────────────────────────────────────────

    async def ask(
        self, message: control.Request | control.LocalRequest, expected: type[ResultT]
    ) -> ResultT:
        """Send a request to the node; raise `Refusal` unless it is answered as expected."""
        return expect_result(await self.send(message), expected)

    @abstractmethod
    async def send(self, message: control.Request | control.LocalRequest) -> control.Result:
        """Send a request to the node, and return its answer."""

    @abstractmethod
    def follow(
        self, message: Value, *, is_endless: bool
    ) -> AsyncGenerator[control.Result | None, None]:
        """Yield the parts of an answer. The caller recognises the last one, and closes this."""

    @abstractmethod
    def require_manager(self) -> None:
        """Refuse the request unless the node is a manager."""

    @abstractmethod
    def address(self, node: str) -> str:
        """Return a node's IP address."""

    @abstractmethod
    def manager_address(self, node: str) -> str:
        """Return the address and port at which a node accepts others."""

    def hide(self, payload: bytes) -> bytes:
        """Return what the swarm gets as the content of a secret or config."""
        return payload

    def has_secret_driver(self, name: str) -> bool:
        """True if a plugin of this name provides secrets."""
        return False


@dataclass(eq=False)
class ApiRequest(SwarmRequest):
    """A request to the engine of a simulated node."""

    engines: Engines

    @property
    def session(self) -> Session:
        return self.engines.session

    @property
    def host(self) -> Host:
        return self.engines.hosts[self.name]

    @property
    def daemon(self) -> Daemon:
        return self.engines.state.daemons[self.name]

    @property
    def node(self) -> Node:
        """The node's process; raises `ApiError` if it doesn't run."""
        node = self.engines.node(self.name)
        if node is None:
            raise self.no_answer()
        return node

    def no_answer(self) -> ApiError:
        """Return the error for a node that is down."""
        return ApiError(503, f"The simulated node {self.name} is down or paused.")

    def shown(self, wall: Instant) -> Instant:
        return self.session.timestamps.shown(wall)

    @property
    def is_read(self) -> bool:
        """True if the request changes nothing."""
        return self.http.method in ("GET", "HEAD") or _WATCHING.fullmatch(self.path) is not None

    @property
    def may_take_time(self) -> bool:
        """False if the request must be answered while the clock stands still."""
        return self.session.speed != MANUAL or not self.is_read

    @property
    def now(self) -> Instant:
        """The kernel's time. Its own `now` is a nanosecond later, and has no timestamp yet."""
        return self.session.world.origin + self.session.now

    @property
    def wall(self) -> Instant:
        """The time of the node's wall clock."""
        return self.host.wall(self.now)

    def address(self, node: str) -> str:
        return self.engines.address(node)

    def manager_address(self, node: str) -> str:
        return self.engines.manager_address(node)

    def hide(self, payload: bytes) -> bytes:
        return self.state.hide(payload)

    def has_secret_driver(self, name: str) -> bool:
        return name in self.session.runner.scenario.cluster.secret_drivers

    def require_manager(self) -> None:
        if self.node.manager is None:
            raise ApiError(503, self.node.lifecycle.refusal)

    def follow(
        self, message: Value, *, is_endless: bool
    ) -> AsyncGenerator[control.Result | None, None]:
        assert isinstance(message, SubscribeLogs), "events are read from the node"
        logs = TaskLogs(self.engines, self._leader_name(), message)
        return self.session.watch(logs.read, is_endless=is_endless)

    async def send(self, message: control.Request | control.LocalRequest) -> control.Result:
        """Send a request to the node, and return its answer.

        A read is taken from the leader's store directly if the node can reach the leader. Polling
        clients then neither change the run's digest (a hash of its steps) nor fill the recording.
        """
        if isinstance(message, control.Request) and not isinstance(message, control.UnlockSwarm):
            self.require_manager()
            leader = self._leader()
            try:
                if leader is not None and (found := leader.read(message)) is not None:
                    return found
            except SimswarmError as error:
                return control.CallFailed(error.code, error.message)
            if not self.may_take_time:
                return self._unanswered()
        result = await self.session.call(self.name, message, self.text)
        if result is None:
            raise self.no_answer()
        await self.session.spend(RETURN_TIME)
        return result

    def _unanswered(self) -> control.CallFailed:
        """Return the error with which a read ends if no leader can be reached in time."""
        if self._leader_name() == self.name:
            return control.CallFailed(NoQuorum.code, NO_LEADER_TEXT)
        return control.CallFailed(DeadlineExceeded.code, "context deadline exceeded")

    def _leader_name(self) -> str:
        """Return the node that this manager takes for the leader; else its own name."""
        assert self.node.manager is not None
        return self.node.manager.replica.consensus.remote_leader or self.name

    def _leader(self) -> ControlApi | None:
        name = self._leader_name()
        leader, view = self._peer(name), self.session.runner.simulation.view
        if leader is None or leader.manager is None:
            return None
        is_reachable = name == self.name or view.can_talk(self.name, name)
        return leader.manager.control_api if is_reachable else None

    def _peer(self, name: str) -> Node | None:
        """Return a running node of the same swarm."""
        own, other = self.node.credentials, self.engines.node(name)
        if own is None or other is None or other.credentials is None:
            return None
        return other if other.credentials.cluster_id == own.cluster_id else None

    @property
    def store(self) -> Store | None:
        """Some manager's store, for details that a real node gets with its tasks."""
        peers = map(self._peer, (self.name, *self.node.lifecycle.config.managers))
        return next((peer.manager.store for peer in peers if peer and peer.manager), None)


Handler: TypeAlias = Callable[[ApiRequest], Awaitable[Any]]
"""Returns a response, a value to send as JSON, or None for an empty answer."""
Routes: TypeAlias = Mapping[str, Handler]
"""Handlers by method and path: `GET /nodes/{ref}`. The first one that matches is used."""
SwarmHandler: TypeAlias = Callable[[SwarmRequest], Awaitable[Any]]
SwarmRoutes: TypeAlias = Mapping[str, SwarmHandler]
"""Routes that need nothing but the swarm's control API, and so serve a live swarm too."""


def json_response(value: object, status: int = 200) -> Response:
    """Return a value as JSON."""
    return Response(json_line(value), status, media_type="application/json")


def matches_pattern(name: str, pattern: str) -> bool:
    """Search a name for a regular expression. An invalid one matches nothing, as in dockerd."""
    validator = _compile(pattern)
    return validator is not None and validator.isinstance_python(name)


@lru_cache(maxsize=16)
def _compile(pattern: str) -> SchemaValidator | None:
    """Use pydantic's engine: like Go's, and unlike Python's, it takes linear time."""
    # Go's `\w` is ASCII. With all of Unicode, repetitions soon exceed the engine's size limit.
    narrowed = re.sub(
        r"\\.", lambda found: "[[:word:]]" if found[0] == r"\w" else found[0], pattern
    )
    try:
        return SchemaValidator(core_schema.str_schema(pattern=narrowed, regex_engine="rust-regex"))
    except SchemaError:
        return None


def resolve(kind: str, ref: str, items: Sequence[ObjectT]) -> ObjectT:
    """Find an object by its id, else by its name, else by a prefix of its id.

    Raises:
        ApiError: there is none, or several.
    """
    fold = str.lower if kind in KINDS else str  # only secret and config names are case-insensitive
    found = (
        [item for item in items if item.id == ref]
        or [item for item in items if fold(_name(item)) == fold(ref)]
        or [item for item in items if item.id.startswith(ref)]
    )
    if len(found) > 1:
        raise ApiError(400, f"{kind} {ref} is ambiguous ({len(found)} matches found)")
    if not found:
        raise ApiError(404, f"{kind} {ref} not found")
    return found[0]


def _name(item: objects.StoredObject) -> str:
    return item.name if isinstance(item, objects.Node | objects.Task) else item.spec.name
