"""Serve the Docker Engine API of a live swarm on one Unix socket per node.

The server is a separate process whose working directory is the swarm's state directory.

Invariants:
    I1. Before a service is created or updated, all hosts have its image or a stub image for it.
        A host that is down gets a real image after its next boot; until then, it rejects the tasks.
    I2. A service gets privileged access to its hosts only if the user allowed that in `live env`.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import socket
import sys
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import Any

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import compile_path
from starlette.types import Receive, Scope, Send

from simswarm.docker.api.bodies import decode, parse_json
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.service_specs import convert_service_spec
from simswarm.docker.api.versions import adapt_response_to_version, negotiate_api_version
from simswarm.files.userfiles import remove_file
from simswarm.live.api.forwarding import ForwardedResponse, fetch_engine_info, forward_and_decode
from simswarm.live.api.node_request import ROUTES, NodeRequest, swarm_info
from simswarm.live.api.ports import PortForwarder
from simswarm.live.api.sockets import PORTS_PATH, get_api_socket_path
from simswarm.live.containers import prepare_services
from simswarm.live.hosts.engine_api import EngineAPI
from simswarm.live.hosts.fleet import Fleet
from simswarm.live.hosts.host import Host
from simswarm.live.hosts.task_images import TaskImages
from simswarm.live.supervisor.local_node import connect_to_socket
from simswarm.live.supervisor.state import StateFolder, SwarmRecord
from simswarm.serve.app import Headers, read_body, respond, split_api_version
from simswarm.serve.daemons import ApiState
from simswarm.serve.endpoints.networks import parse_network_spec
from simswarm.serve.listener import Listener, build_http_config
from simswarm.serve.request import json_response
from simswarm.swarm.agent.container import build_container_mounts
from simswarm.swarm.base.errors import SimswarmError, Unavailable
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.networks import MTU_OPTION, OVERLAY
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.container_settings import ALLOW_FLAG, privileges
from simswarm.worlds.live.control import AllowPrivileges, encode_line
from simswarm.worlds.live.guest import stub_image
from simswarm.worlds.live.guest.lan import MTU
from simswarm.worlds.live.interrupts import deferred_interrupts
from simswarm.worlds.live.node_process import MAX_SUPERVISORS

_WRITES_SERVICE = re.compile(r"POST /services/(create|[^/]+/update)")


class LiveApi:
    """The ASGI application that serves the Engine API on the sockets of all nodes."""

    def __init__(self, record: SwarmRecord, fleet: Fleet, *, allow_privileges: bool) -> None:
        self._record = record
        self._fleet = fleet
        self._task_images = TaskImages(fleet)
        self._allow_privileges = allow_privileges
        self._state = ApiState()
        self._nodes = {str(get_api_socket_path(name)): name for name in self._fleet.hosts}
        self._call_slots = {
            name: asyncio.Semaphore(MAX_SUPERVISORS // 2) for name in self._fleet.hosts
        }
        self._preparing = asyncio.Lock()
        self._ports = PortForwarder(list(fleet.hosts.values()), self._fetch_list)
        self._routes = [
            (route.split()[0], compile_path(route.split()[1])[0], handler)
            for route, handler in ROUTES.items()
        ]

    async def serve(self) -> None:
        """Serve until the swarm's directory is deleted, or a host is lost."""
        config = build_http_config(self)
        for path in self._nodes:
            remove_file(Path(path))
        for listening in [socket.create_server(at, family=socket.AF_UNIX) for at in self._nodes]:
            await Listener.start(listening, config)
        spawn(self._ports.follow_services())
        hosts = self._fleet.hosts.values()
        while Path("swarm.json").exists() and not any(host.lost for host in hosts):
            for host in hosts:
                host.news.clear()
            await self._copy_images_to_booted_hosts()
            await asyncio.sleep(1)

    async def _copy_images_to_booted_hosts(self) -> None:
        async with self._preparing:
            try:
                await asyncio.to_thread(self._task_images.catch_up, print)
            except SimswarmError as error:
                print(error.message)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await respond(Request(scope, receive), send, self._handle_request)

    async def _handle_request(self, http: Request, headers: Headers) -> object:
        name = self._nodes[http.scope["server"][0]]
        host = self._fleet.hosts[name]
        route = f"{http.method} {split_api_version(http)[1]}"
        if route == f"GET {PORTS_PATH}":
            return await self._ports.list_open_ports()
        if _WRITES_SERVICE.fullmatch(route):
            return await self._write_service(http, host, is_new=route.endswith("/services/create"))
        if self._record.kind == "docker":
            is_new_network = route == "POST /networks/create"
            content = _cap_overlay_mtu(await read_body(http)) if is_new_network else None
            return ForwardedResponse(host, http, content)
        if route == "GET /info":
            request = self._build_node_request(http, name, b"", "")
            return await fetch_engine_info(host) | {"Swarm": await swarm_info(request)}
        return await self._call_node(http, host, None)

    async def _call_node(self, http: Request, host: Host, content: bytes | None) -> object:
        """Let simswarm's node handle a request, or else dockerd; `content` is its body, if read."""
        for method, pattern, handler in self._routes:
            if method == http.method and (found := pattern.match(split_api_version(http)[1])):
                content = await read_body(http) if content is None else content
                ref = found.groupdict().get("ref", "")
                request = self._build_node_request(http, host.name, content, ref)
                return adapt_response_to_version(await handler(request), request.path, request.api)
        return ForwardedResponse(host, http)

    async def _write_service(self, http: Request, host: Host, *, is_new: bool) -> Response:
        """Create or update a service, open its ports, and warn of a stub and of moved ports."""
        content = await read_body(http)
        body = parse_json(content.decode(errors="replace"))
        spec = convert_service_spec(decode(body, "swarm.ServiceSpec"))
        await self._prepare_service(spec)
        result: Any
        if self._record.kind == "docker":
            result = await forward_and_decode(host, http, content)
        elif isinstance(result := await self._call_node(http, host, content), Response):
            result = msgspec.json.decode(result.body)
        warnings = []
        if await _is_stub_image(host, image := spec.task.container.image):
            warnings.append(
                f"simswarm: a stub runs in place of {image}, which your engine doesn't have; "
                "pull or build it in a shell without `live env`"
            )
        if published := {port.published for port in (spec.endpoint.ports if spec.endpoint else ())}:
            await self._ports.refresh()
            warnings += [
                f"simswarm: {port}"
                for port in await self._ports.list_open_ports()
                if port.published in published and port.local != port.published
            ]
        if warnings:
            result["Warnings"] = [*(result.get("Warnings") or ()), *warnings]
        return json_response(result, HTTPStatus.CREATED if is_new else HTTPStatus.OK)

    async def _fetch_list(self, host: Host, path: str) -> list[JsonObject]:
        """Request a list of the swarm's objects from a node, as a client of its Engine API."""
        if self._record.kind == "docker":
            api = EngineAPI(partial(host.open_channel, "engine"))
        else:
            # The server connects to itself here, so the call must not block.
            api = EngineAPI(partial(connect_to_socket, get_api_socket_path(host.name)))
        return list(await api.get(path))

    def _build_node_request(
        self, http: Request, name: str, content: bytes, ref: str
    ) -> NodeRequest:
        version, path = split_api_version(http)
        api = negotiate_api_version(self._record.engine_version, version)
        call_slots = self._call_slots[name]
        return NodeRequest(
            http, self._state, name, path, api, content, ref, self._fleet, call_slots
        )

    async def _prepare_service(self, spec: ServiceSpec) -> None:
        container = spec.task.container
        if asked := privileges(container.options, build_container_mounts(container)):
            if not self._allow_privileges:
                raise ApiError(
                    403,
                    f"The service requests privileged access to this machine: "
                    f"{', '.join(asked)}. If you trust it, pass {ALLOW_FLAG} to "
                    "`simswarm live env`.",
                )
            if self._record.kind == "simswarm":
                await self._send_to_nodes(AllowPrivileges(allowed=True))
        async with self._preparing:
            try:
                await asyncio.to_thread(
                    prepare_services, self._fleet, self._task_images, [spec], print
                )
            except Unavailable as error:
                raise ApiError(503, error.message) from None

    async def _send_to_nodes(self, command: AllowPrivileges) -> None:
        for host in self._fleet.hosts.values():
            _, writer = await asyncio.open_connection(sock=host.open_channel("node"))
            writer.write(encode_line(command))
            writer.close()
            with contextlib.suppress(OSError):  # The node is down.
                await writer.wait_closed()


async def _is_stub_image(host: Host, image: str) -> bool:
    """Return True if a host has a stub for an image; an earlier run may have loaded a real one."""
    try:
        found = await EngineAPI(partial(host.open_channel, "engine")).get(f"/images/{image}/json")
    except (ApiError, OSError):
        return False
    return stub_image.LABEL in (found["Config"].get("Labels") or ())


def _cap_overlay_mtu(content: bytes) -> bytes:
    """Cap a new overlay network's MTU at that of the LAN; Docker assumes Ethernet's MTU."""
    body = parse_json(content.decode(errors="replace"))
    spec = parse_network_spec(decode(body, "request.NetworkCreateRequest"))
    if body.get("Driver") != OVERLAY or spec.config_from:
        return content
    options = (body.get("Options") or {}) | {MTU_OPTION: str(min(spec.mtu, MTU))}
    return msgspec.json.encode(body | {"Options": options})


def _serve_swarm(state: StateFolder, *, allow_privileges: bool) -> None:
    """Connect to a swarm's hosts, and serve its API until the swarm is taken down."""
    record = state.load()
    state.refuse_special_files()
    assert record.hosts is not None, (
        "serving the Docker API requires nodes that run in Docker containers"
    )
    fleet = Fleet(record.label, record.hosts)
    try:
        asyncio.run(LiveApi(record, fleet, allow_privileges=allow_privileges).serve())
    finally:
        with deferred_interrupts():
            fleet.close()


if __name__ == "__main__":
    _serve_swarm(StateFolder.current(), allow_privileges=ALLOW_FLAG in sys.argv)
