"""Parse the parameters of Engine API requests, and forward control API calls to the swarm."""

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
from simswarm.docker.api.object_json import metadata_to_json
from simswarm.docker.api.versions import Api
from simswarm.docker.client.filters import Filters
from simswarm.docker.client.script import expect_result
from simswarm.docker.flags import FALSE, TRUE
from simswarm.docker.units import format_api_timestamp
from simswarm.serve.daemons import ApiState, Daemon, Engines
from simswarm.serve.node_control import NodeControl
from simswarm.serve.session import MANUAL, Session
from simswarm.serve.streams import encode_json_line
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.model import objects
from simswarm.swarm.model.secrets_configs import KINDS
from simswarm.swarm.node.node import Node
from simswarm.swarm.store import Store
from simswarm.swarm.wire import control
from simswarm.swarm.wire.logs import SubscribeLogs
from simswarm.worlds.sim.driver import Host

ResultT = TypeVar("ResultT", bound=control.Result)
ObjectT = TypeVar("ObjectT", bound=objects.StoredObject)

NEVER = "0001-01-01T00:00:00Z"
_READ_ONLY_POST_PATH = re.compile(r"/(containers|exec)/[^/]+/(wait|attach|resize)")


@dataclass(eq=False)
class SwarmRequest(ABC):
    """An Engine API request to a node of a simulated or live swarm, with its body already read."""

    http: Request
    state: ApiState
    name: str
    """The name of the node that receives the request."""
    path: str
    """The URL's path without the API version."""
    api: Api
    content: bytes
    ref: str
    """The object name or id in the URL path."""

    @property
    def text(self) -> str:
        """The method and the truncated path, used to describe the request in the trace."""
        return f"{self.http.method} {self.path[:200]}"

    # ── parameters ───────────────────────────────────────────────────────────────────────────

    def body(self, kind: str) -> JsonObject:
        """Decode the JSON body as the Go struct named `kind`, as defined in `go_structs.py`."""
        text = self.content.decode(errors="replace")
        if self.api.newest >= 42:
            return read_json(text, kind)
        return dict(decode(parse_json(text), kind))

    def query(self, key: str) -> str:
        """Return a query parameter, or an empty string if it is missing."""
        return self.http.query_params.get(key, "")

    def parse_bool(self, key: str) -> bool:
        """Parse a boolean query parameter: true unless empty, `0`, `no`, `false` or `none`."""
        return self.query(key).strip().lower() not in ("", "0", "no", "false", "none")

    def count(self, key: str) -> int | None:
        """Parse a non-negative integer parameter; return None for other values, such as `all`."""
        return int(self.query(key)) if re.fullmatch("[0-9]{1,18}", self.query(key)) else None

    def parse_strict_bool(self, key: str, *, with_reason: bool = True) -> bool:
        """Parse a boolean query parameter with the rules of Go's `strconv.ParseBool`."""
        text = self.query(key)
        if text and text not in (*TRUE, *FALSE):
            reason = f': strconv.ParseBool: parsing "{text}": invalid syntax' if with_reason else ""
            raise ApiError(400, f"invalid value for {key}: {text}{reason}")
        return text in TRUE

    def get_stream_media_type(self, *, tty: bool) -> str | None:
        """Return the media type for container output, or None on engines before API 1.42."""
        if self.api.newest < 42:
            return None
        is_raw = tty or self.api.requested < 42
        return f"application/vnd.docker.{'raw' if is_raw else 'multiplexed'}-stream"

    def parse_object_version(self, kind: str) -> int:
        """Parse the `version` parameter, which is the expected version of the object to update."""
        text = self.query("version")
        if re.fullmatch("[0-9]{1,20}", text) and int(text) < 2**64:
            return int(text) or 2**63  # 0 must fail as "out of sequence", not as a missing version
        if kind in ("secret", "config"):
            raise ApiError(400, f"invalid {kind} version")
        reason = f'strconv.ParseUint: parsing "{text}": invalid syntax'
        raise ApiError(400, f"invalid {kind} version '{text}': {reason}")

    def reveal_for(self, filters: Filters, items: Any) -> Any:
        """Return JSON with the real values of its labels, if a filter compares those."""
        has_value = any(key.startswith("label") and "=" in text for key, text in filters)
        return self.state.mask.reveal(items) if has_value else items

    def filters(self, allowed_keys: Collection[str] | None, status: int = 500) -> Filters:
        """Parse the `filters` query parameter into (key, value) pairs.

        Args:
            allowed_keys: The valid filter names, or None to accept any name.
            status: The HTTP status with which Engine 20.10 refuses invalid JSON.
        """
        try:
            parsed = parse_json(self.query("filters").strip() or "{}")
            if isinstance(parsed, dict):
                parsed = {
                    key: [*entry] if type(entry) is dict else entry for key, entry in parsed.items()
                }
            by_key = decode(parsed, "map[string][]string")
        except ApiError as error:
            if self.api.newest >= 42:
                raise ApiError(400, "invalid filter") from None
            raise ApiError(status, error.message) from None
        for key in by_key:
            if allowed_keys is not None and key not in allowed_keys:
                raise ApiError(400, f"Invalid filter '{key}'")
        return tuple((key, value) for key, values in by_key.items() for value in values)

    def parse_timestamp(self, key: str, prefix: str = "") -> Instant | None:
        """Parse a Unix timestamp parameter into nanoseconds, or return None if it is missing.

        The result is comparable with the results of `to_client_time`. If the value is invalid, the
        error message starts with `prefix`.
        """
        text = self.query(key)
        match = re.fullmatch(r"(-?[0-9]{1,10})(?:\.([0-9]+))?", text)
        if text and match is None:
            raise ApiError(500, f'{prefix}strconv.ParseInt: parsing "{text}": invalid syntax')
        if match is None:
            return None
        nanoseconds = int(match[1]) * SECOND + int((match[2] or "")[:9].ljust(9, "0"))
        return max(0, nanoseconds)

    # ── time ─────────────────────────────────────────────────────────────────────────────────

    def to_client_time(self, wall: Instant) -> Instant:
        """Convert a time on the nodes' wall clocks to the real time that is reported to clients."""
        return wall

    def timestamp(self, wall: Instant) -> str:
        """Convert a time on the nodes' wall clocks to a formatted timestamp for clients."""
        return format_api_timestamp(self.to_client_time(wall))

    def metadata(self, item: objects.StoredObject) -> JsonObject:
        """Return an object's id, version and timestamps as Engine API JSON."""
        return metadata_to_json(item.id, item.meta, self.to_client_time)

    # ── the swarm ────────────────────────────────────────────────────────────────────────────

    async def ask(
        self, message: control.Request | control.LocalRequest, expected: type[ResultT]
    ) -> ResultT:
        """Call the swarm's control API; raise `Refusal` if the response type is unexpected."""
        return expect_result(await self.send(message), expected)

    @abstractmethod
    async def send(self, message: control.Request | control.LocalRequest) -> control.Result:
        """Send a control request to the node, and return its response."""

    @abstractmethod
    def follow(
        self, message: Value, *, is_endless: bool
    ) -> AsyncGenerator[control.Result | None, None]:
        """Send a streaming request to the swarm's control API, and yield the response messages.

        The caller must detect the end of the stream and close the generator.
        """

    @abstractmethod
    def require_manager(self) -> None:
        """Refuse the request unless the node is a manager."""

    @abstractmethod
    def address(self, node: str) -> str:
        """Return a node's IP address."""

    @abstractmethod
    def manager_address(self, node: str) -> str:
        """Return the `address:port` on which a node listens for other swarm members."""

    def mask_payload(self, payload: bytes) -> bytes:
        """Return the data to store in the swarm for a secret or config; by default, `payload`."""
        return payload

    def has_secret_driver(self, name: str) -> bool:
        """Return True if a secret driver plugin with this name is installed."""
        return False


@dataclass(eq=False)
class ApiRequest(SwarmRequest):
    """An Engine API request to a simulated node."""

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
    def node_control(self) -> NodeControl:
        return NodeControl(self.engines, self.name)

    @property
    def node(self) -> Node:
        """The node's running process. Raises `ApiError` if the node is down or paused."""
        return self.node_control.node

    def to_client_time(self, wall: Instant) -> Instant:
        return self.session.timestamps.to_client_time(wall)

    @property
    def is_read(self) -> bool:
        """True if the request is read-only."""
        return (
            self.http.method in ("GET", "HEAD")
            or _READ_ONLY_POST_PATH.fullmatch(self.path) is not None
        )

    @property
    def may_take_time(self) -> bool:
        """True if simulated time may pass during the request; False for reads at speed 0."""
        return self.session.speed != MANUAL or not self.is_read

    @property
    def now(self) -> Instant:
        """The current time on the simulation kernel's clock.

        The kernel's own `now` is one nanosecond later, and has no client timestamp yet.
        """
        return self.session.world.origin + self.session.now

    @property
    def wall(self) -> Instant:
        """The current time on the node's wall clock."""
        return self.host.wall(self.now)

    def address(self, node: str) -> str:
        return self.session.addresses.get_ip(node)

    def manager_address(self, node: str) -> str:
        return str(self.session.addresses.get_endpoint(node))

    def mask_payload(self, payload: bytes) -> bytes:
        return self.state.mask_payload(payload)

    def has_secret_driver(self, name: str) -> bool:
        return name in self.session.runner.scenario.cluster.secret_drivers

    def require_manager(self) -> None:
        self.node_control.require_manager()

    def follow(
        self, message: Value, *, is_endless: bool
    ) -> AsyncGenerator[control.Result | None, None]:
        assert isinstance(message, SubscribeLogs), "only log subscriptions can be followed"
        logs = self.node_control.subscribe_to_logs(message)
        return self.session.watch(logs.read, is_endless=is_endless)

    async def send(self, message: control.Request | control.LocalRequest) -> control.Result:
        return await self.node_control.send(message, self.text, may_take_time=self.may_take_time)

    @property
    def store(self) -> Store | None:
        """The Raft store of any running manager, or None if no manager is running."""
        return self.node_control.store


Handler: TypeAlias = Callable[[ApiRequest], Awaitable[Any]]
"""An endpoint handler. It returns a response, a value to send as JSON, or None for no body."""
Routes: TypeAlias = Mapping[str, Handler]
"""The handlers by method and path, such as `GET /nodes/{ref}`. The first matching route wins."""
SwarmHandler: TypeAlias = Callable[[SwarmRequest], Awaitable[Any]]
SwarmRoutes: TypeAlias = Mapping[str, SwarmHandler]
"""Routes that only need the swarm's control API, and can therefore also serve a live swarm."""


def json_response(value: object, status: int = 200) -> Response:
    """Return an HTTP response with `value` encoded as its JSON body."""
    return Response(encode_json_line(value), status, media_type="application/json")


def matches_pattern(name: str, pattern: str) -> bool:
    """Return True if the regex `pattern` is found in `name`; False if the regex is invalid."""
    validator = _compile_pattern(pattern)
    return validator is not None and validator.isinstance_python(name)


def is_valid_pattern(pattern: str) -> bool:
    """Return True if `matches_pattern` supports the regex."""
    return _compile_pattern(pattern) is not None


@lru_cache(maxsize=16)
def _compile_pattern(pattern: str) -> SchemaValidator | None:
    """Compile a pattern with pydantic's regex engine, which runs in linear time like Go's."""
    # Go's `\w` is ASCII. With all of Unicode, repetitions soon exceed the engine's size limit.
    narrowed = re.sub(
        r"\\.", lambda match: "[[:word:]]" if match[0] == r"\w" else match[0], pattern
    )
    try:
        return SchemaValidator(core_schema.str_schema(pattern=narrowed, regex_engine="rust-regex"))
    except SchemaError:
        return None


def resolve(kind: str, ref: str, items: Sequence[ObjectT]) -> ObjectT:
    """Look up an object by id, name or id prefix, in that order.

    Raises:
        ApiError: No object matches, or the reference is ambiguous.
    """
    fold = str.lower if kind in KINDS else str  # only secret and config names are case-insensitive
    matches = (
        [item for item in items if item.id == ref]
        or [item for item in items if fold(_get_object_name(item)) == fold(ref)]
        or [item for item in items if item.id.startswith(ref)]
    )
    if len(matches) > 1:
        raise ApiError(400, f"{kind} {ref} is ambiguous ({len(matches)} matches found)")
    if not matches:
        raise ApiError(404, f"{kind} {ref} not found")
    return matches[0]


def _get_object_name(item: objects.StoredObject) -> str:
    return item.name if isinstance(item, objects.Node | objects.Task) else item.spec.name
