"""The ASGI application: checks a request, finds its handler, and words errors as dockerd does."""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from ipaddress import ip_address
from typing import Any, NamedTuple

from starlette.requests import ClientDisconnect, Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import compile_path
from starlette.types import Receive, Scope, Send

from simswarm.docker.api.errors import ApiError, api_error, not_simulated
from simswarm.docker.errors import Refusal, rpc_error
from simswarm.problems import ScenarioErrors
from simswarm.runner.serve.daemons import Engines
from simswarm.runner.serve.endpoints import (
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
)
from simswarm.runner.serve.endpoints.system import API_VERSION, ENGINE_VERSION, MIN_API_VERSION
from simswarm.runner.serve.request import ApiRequest, Handler, Routes, json_response
from simswarm.runner.serve.session import MAX
from simswarm.runner.serve.streams import Stream
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND, Duration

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
    steering,
)
ROUTES: Routes = {route: handler for module in _MODULES for route, handler in module.ROUTES.items()}
_HEADERS = [
    (b"Api-Version", API_VERSION.encode()),
    (b"Ostype", b"linux"),
    (b"Server", f"Docker/{ENGINE_VERSION} (linux)".encode()),
]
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
    """Further names that clients may use for it."""


class EngineApp:
    """Serves any number of sockets."""

    def __init__(self, targets: Mapping[str, Target], more: Routes) -> None:
        """`targets`: by the path of a Unix socket; `tcp` for TCP. `more`: additional routes."""
        self._targets = targets
        self._routes = [
            (route.split()[0], compile_path(route.split()[1])[0], handler)
            for route, handler in {**ROUTES, **more}.items()
        ]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await respond(Request(scope, receive), send, self._handle)

    async def _handle(self, http: Request, headers: Headers) -> object:
        """Answer a request. `headers` grows as in dockerd, with each check that is passed."""
        address, port = http.scope["server"]
        target = self._targets[address if port is None else "tcp"]
        _check_sender(http, target)
        version, path = split_version(http)
        handler, ref = self._route(http.method, path)
        headers += _HEADERS
        if version_numbers(version) > version_numbers(API_VERSION):
            limit = f"Maximum supported API version is {API_VERSION}"
            raise ApiError(400, f"client version {version} is too new. {limit}")
        if version_numbers(version) < version_numbers(MIN_API_VERSION):
            limit = f"Minimum supported API version is {MIN_API_VERSION}"
            hint = "please upgrade your client to a newer version"
            return PlainTextResponse(f"client version {version} is too old. {limit}, {hint}\n", 400)
        headers.append((b"Docker-Experimental", b"false"))
        content, engines = await read_body(http), target.engines
        engines.session.has_new_request = True
        node = target.node or engines.default_node()
        request = ApiRequest(
            http, engines.state, node, path, version_numbers(version), content, ref, engines
        )
        if path.startswith("/simswarm/"):
            result = await _while_connected(http, handler(request))
        else:
            if engines.session.speed == MAX and _is_poll(request):
                await engines.session.advance(POLL_TIME)
            if engines.node(node) is None:
                raise request.no_answer()
            if not request.is_read:
                engines.session.tick()
            result = await handler(request)
        return result

    def _route(self, method: str, path: str) -> tuple[Handler, str]:
        for wanted, pattern, handler in self._routes:
            if method == wanted and (found := pattern.match(path)):
                return handler, found.groupdict().get("ref", "")
        if _NOT_SIMULATED.fullmatch(path):
            return _refuse, ""
        raise ApiError(404, "page not found")


async def respond(
    http: Request, send: Send, handle: Callable[[Request, Headers], Awaitable[object]]
) -> None:
    """Send what `handle` returns, as a `Handler` does, or its error in the words of dockerd.

    `handle` may add headers to the list that it gets.
    """
    with suppress(ClientDisconnect):
        headers: Headers = []
        response = await _response(http, handle(http, headers))
        response.raw_headers += headers
        sending = response(http.scope, http.receive, send)
        await (_while_connected(http, sending) if isinstance(response, Stream) else sending)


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
        logging.getLogger(__name__).exception("%s %r", http.method, http.scope["path"])
        error = ApiError(500, f"{BUG}: {bug!r}")
    message = error.message.encode(errors="replace").decode()
    return json_response({"message": message}, error.status)


def split_version(http: Request) -> tuple[str, str]:
    """Return a request's API version, and the rest of its path."""
    found = _VERSIONED.fullmatch(http.scope["path"])
    return (found[1], found[2]) if found else (API_VERSION, http.scope["path"])


async def _refuse(request: ApiRequest) -> None:
    raise not_simulated(request.text)


def version_numbers(version: str) -> tuple[int, ...]:
    """Parse an API version."""
    return tuple(map(int, version.split(".")))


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


async def _while_connected(http: Request, work: Awaitable[Any]) -> Any:
    """Await something; cancel it and raise `ClientDisconnect` if the client leaves first."""
    task, departure = asyncio.ensure_future(work), asyncio.ensure_future(http.receive())
    try:
        await asyncio.wait((task, departure), return_when=asyncio.FIRST_COMPLETED)
        if not task.done():
            raise ClientDisconnect
        return task.result()
    finally:
        task.cancel()
        departure.cancel()


def is_loopback(host: str) -> bool:
    """Return True if a name or address can only mean this machine."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost" or host.endswith(".localhost")


def _check_sender(http: Request, target: Target) -> None:
    """Refuse requests that a web page may have caused, directly or by DNS rebinding."""
    host, (address, port) = http.headers.get("host", "localhost"), http.scope["server"]
    name = re.sub(r":[0-9]+$", "", host).strip("[]").lower()
    # For a Unix socket, clients make a name up or send the socket's path.
    is_made_up = port is None and ("." not in name or name.startswith(("/", "%2f")))
    if not (is_made_up or is_loopback(name) or name in (address, *target.host_names)):
        raise ApiError(403, f"the Host header '{host}' does not name this server")
    if "origin" in http.headers or http.headers.get("sec-fetch-site", "none") != "none":
        raise ApiError(403, "requests from web pages (with an Origin header) are refused")
