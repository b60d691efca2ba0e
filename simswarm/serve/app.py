"""The ASGI application: checks a request, finds its handler, and words errors as dockerd does."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from email.utils import formatdate
from functools import partial
from ipaddress import ip_address
from typing import NamedTuple

from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import compile_path
from starlette.types import Receive, Scope, Send

from simswarm.docker.api.errors import ApiError, api_error, not_simulated
from simswarm.docker.api.versions import answer_in_version, api_of, error_in_version, negotiate
from simswarm.docker.errors import Refusal, rpc_error
from simswarm.files.problems import ScenarioErrors
from simswarm.serve.api_faults import ActiveFault, ToolRequest
from simswarm.serve.daemons import Engines
from simswarm.serve.endpoints import (
    cluster_volumes,
    containers,
    events,
    execs,
    images,
    logs,
    networks,
    nodes,
    secrets,
    services,
    steering,
    swarm,
    system,
    volumes,
)
from simswarm.serve.exchange import Exchange, logged_body
from simswarm.serve.request import ApiRequest, Handler, Routes, json_response
from simswarm.serve.session import MAX
from simswarm.serve.streams import Stream, while_connected
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration

Headers = list[tuple[bytes, bytes]]
BODY_LIMIT = 8 * 2**20
POLL_TIME: Duration = 500 * MILLISECOND
"""At the speed `max`, the time that passes before a client's poll is answered."""
BUG = "bug in simswarm"

_MODULES = (
    system,
    swarm,
    nodes,
    services,
    secrets,
    networks,
    containers,
    execs,
    logs,
    events,
    images,
    volumes,
    steering,
    cluster_volumes,
)
ROUTES: Routes = {route: handler for module in _MODULES for route, handler in module.ROUTES.items()}
_POLLED = re.compile(r"/(services(/.*)?|tasks|nodes|swarm|containers/json)")
_NOT_SIMULATED = re.compile(
    r"/(auth|commit|session|grpc|build(/.*)?|(containers|images|plugins|volumes)/.+)"
)
_VERSIONED = re.compile(r"/v([0-9]{1,9}(?:\.[0-9]{1,9})*)(/.*)", re.DOTALL)


class Target(NamedTuple):
    """The engine behind a socket."""

    engines: Engines
    node: str = ""
    """Empty: the default node."""
    host_names: tuple[str, ...] = ()
    """The names in its certificate."""
    allowed_names: tuple[str, ...] = ()
    """Further names for it, and the hosts of web pages that may use it."""
    is_for_steering: bool = False

    @property
    def is_refusing(self) -> bool:
        """True if clients can't connect. The main socket stays open while all managers are down."""
        if self.node and self.engines.hosts[self.node].node is None:
            return True
        return bool(self.refusals)

    @property
    def refusals(self) -> list[ActiveFault]:
        """The faults of the API that keep clients from connecting."""
        node = self.node or self.engines.default_node()
        return [] if self.is_for_steering else self.engines.faults.find_refusals(node)


class EngineApp:
    """Serves any number of sockets."""

    def __init__(
        self, targets: Mapping[str, Target], more: Routes, on_steered: Callable[[], Awaitable[None]]
    ) -> None:
        """`targets`: by the path of a Unix socket; `tcp` for TCP. `more`: additional routes.

        `on_steered` is awaited before a steering request is answered.
        """
        self._targets, self._on_steered = targets, on_steered
        self._routes = [
            (route.split()[0], compile_path(route.split()[1])[0], handler)
            for route, handler in {**ROUTES, **more}.items()
        ]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        serving = asyncio.ensure_future(self._serve(Request(scope, receive), send))
        with suppress(asyncio.CancelledError):  # the server stops
            await asyncio.wait([serving])
        if not serving.done() or serving.cancelled():
            scope["state"]["cut"]()
        elif (error := serving.exception()) is not None:
            scope["state"]["cut"]()
            if not isinstance(error, ClientDisconnect):
                _report_bug(Request(scope), error)

    async def _serve(self, http: Request, send: Send) -> None:
        address, port = http.scope["server"]
        target, path = self._targets[address if port is None else "tcp"], split_version(http)[1]
        try:
            if port is not None:
                _check_sender(http, target)
            content = await read_body(http)
        except ApiError as error:
            await _error_response(error)(http.scope, http.receive, send)
            return
        engines = target.engines
        engines.session.has_new_request = True
        node = target.node or engines.default_node()
        handle = partial(self._handle, engines, node, content)
        if is_steering(path):
            await respond(http, send, handle)
            return
        query, body, now = dict(http.query_params), logged_body(content), engines.session.now
        request = ToolRequest(http.method, path, query, body, node, now / SECOND)
        await Exchange(http, send, engines, request).run(partial(_answer, http, handle))

    async def _handle(
        self, engines: Engines, node: str, content: bytes, http: Request, headers: Headers
    ) -> object:
        """Answer a request. `headers` grows as in dockerd, with each check that is passed."""
        version, path = split_version(http)
        handler, ref = self._route(http.method, path)
        engine = engines.hosts[node].config.description.engine_version
        headers += _version_headers(engine)
        api = negotiate(engine, version)
        headers.append((b"Docker-Experimental", b"false"))
        request = ApiRequest(http, engines.state, node, path, api, content, ref, engines)
        if is_steering(path):
            try:
                result = await while_connected(http, handler(request))
            finally:
                await self._on_steered()
        else:
            if engines.session.speed == MAX and _is_poll(request):
                await engines.session.advance(POLL_TIME)
            if engines.node(node) is None:
                raise request.no_answer()
            if not request.is_read:
                engines.session.tick()
            result = await _in_version(handler, request)
        return result

    def _route(self, method: str, path: str) -> tuple[Handler, str]:
        for wanted, pattern, handler in self._routes:
            if method == wanted and (found := pattern.match(path)):
                return handler, found.groupdict().get("ref", "")
        if _NOT_SIMULATED.fullmatch(path):
            return _refuse, ""
        raise ApiError(404, "page not found")


def _version_headers(engine: str) -> Headers:
    api = api_of(engine)
    return [
        (b"Api-Version", f"1.{api.newest}".encode()),
        (b"Ostype", b"linux"),
        (b"Server", f"Docker/{api.release} (linux)".encode()),
    ]


async def _in_version(handler: Handler, request: ApiRequest) -> object:
    """Call a handler, and give its answer or error the form of the request's versions."""
    try:
        return answer_in_version(await handler(request), request.path, request.api)
    except Refusal as refusal:
        raise error_in_version(api_error(refusal.error), request.api) from None
    except ApiError as error:
        raise error_in_version(error, request.api) from None


async def respond(
    http: Request, send: Send, handle: Callable[[Request, Headers], Awaitable[object]]
) -> None:
    """Send what `handle` returns, as a `Handler` does, or its error in the words of dockerd.

    `handle` may add headers to the list that it gets.
    """
    with suppress(ClientDisconnect):
        response = await _answer(http, handle)
        sending = response(http.scope, http.receive, send)
        await (while_connected(http, sending) if isinstance(response, Stream) else sending)


async def _answer(
    http: Request, handle: Callable[[Request, Headers], Awaitable[object]]
) -> Response:
    headers: Headers = []
    response = await _response(http, handle(http, headers))
    response.raw_headers += [*headers, (b"Date", formatdate(usegmt=True).encode())]
    return response


async def _response(http: Request, handling: Awaitable[object]) -> Response:
    try:
        result = await handling
        if isinstance(result, Response):
            return result
        return Response() if result is None else json_response(result)
    except ApiError as refusal:
        error = refusal
    except Refusal as refusal:
        error = api_error(refusal.error)
    except InvalidSpec as invalid:
        error = api_error(rpc_error(invalid.code, invalid.message))
    except ScenarioErrors as invalid:
        texts = (text for item in invalid.problems for text in (item.message, item.hint))
        error = ApiError(400, "; ".join(filter(None, texts)))
    except ClientDisconnect:
        raise
    except Exception as bug:
        _report_bug(http, bug)
        error = ApiError(500, f"{BUG}: {bug!r}")
    return _error_response(error)


def _error_response(error: ApiError) -> Response:
    message = error.message.encode(errors="replace").decode()
    if error.is_plain:
        return PlainTextResponse(f"{message}\n", error.status)
    return json_response({"message": message}, error.status)


def _report_bug(http: Request, bug: BaseException) -> None:
    """Pass an exception to the event loop's handler, which logs it unless it was replaced."""
    message = f"{BUG}: {http.method} {http.scope['path']!r}"
    asyncio.get_running_loop().call_exception_handler({"message": message, "exception": bug})


def is_steering(path: str) -> bool:
    """True for the paths that Docker doesn't have."""
    return path.startswith("/simswarm/")


def split_version(http: Request) -> tuple[str, str]:
    """Return a request's API version (empty if it names none), and the rest of its path."""
    found = _VERSIONED.fullmatch(http.scope["path"])
    return (found[1], found[2]) if found else ("", http.scope["path"])


async def _refuse(request: ApiRequest) -> None:
    raise not_simulated(request.text)


def _is_poll(request: ApiRequest) -> bool:
    """Return True for the reads with which clients wait, and for any read that is repeated."""
    if request.http.method != "GET" or request.path in ("/_ping", "/version"):
        return False
    previous, request.daemon.last_read = request.daemon.last_read, request.path
    return previous == request.path or _POLLED.fullmatch(request.path) is not None


async def read_body(http: Request) -> bytes:
    """Read a request's body; raise `ApiError` if it is too large."""
    content = bytearray()
    async for chunk in http.stream():
        content += chunk
        if len(content) > BODY_LIMIT:
            raise ApiError(413, f"the request's body has more than {BODY_LIMIT:,} bytes")
    return bytes(content)


def is_loopback(host: str) -> bool:
    """Return True if a name or address can only mean this machine."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")


def _host_name(authority: str) -> str:
    return re.sub(r":[0-9]+$", "", authority).strip("[]").lower()


def _check_sender(http: Request, target: Target) -> None:
    """Refuse requests over TCP that a web page may have caused, directly or by DNS rebinding."""
    host, hint = http.headers.get("host", "localhost"), "--allow-host NAME allows a name"
    name, own = _host_name(host), (http.scope["server"][0], *target.host_names)
    if not (is_loopback(name) or name in (*own, *target.allowed_names)):
        raise ApiError(403, f"the Host header '{host}' does not name this server; {hint}")
    site = http.headers.get("sec-fetch-site", "none")
    if "origin" in http.headers:
        page = _host_name(http.headers["origin"].partition("://")[2])
    elif site == "none":
        return
    else:
        page = name if site == "same-origin" else ""
    if page not in target.allowed_names:
        raise ApiError(403, f"requests from web pages (with an Origin header) are refused; {hint}")
