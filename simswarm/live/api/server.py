"""Serve one socket for each node of a live swarm, in a process that works in the swarm's folder.

Invariants:
    I1. Before a service is created or updated, all hosts have its image or a stand-in for it.
    I2. A service gets power over its hosts only if the user has passed the flag to `live env`.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
import socket
import sys
from pathlib import Path

import msgspec
from starlette.requests import Request
from starlette.routing import compile_path
from starlette.types import Receive, Scope, Send

from simswarm.docker.api.bodies import decode, parse_json
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.service_specs import service_spec
from simswarm.docker.api.versions import answer_in_version, negotiate
from simswarm.files.userfiles import remove_file
from simswarm.live.api.forwarding import Forwarded, engine_info
from simswarm.live.api.node_request import ROUTES, NodeRequest, swarm_info
from simswarm.live.api.sockets import api_socket
from simswarm.live.containers import prepare_services
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.state import StateFolder
from simswarm.serve.app import Headers, read_body, respond, split_version
from simswarm.serve.daemons import ApiState
from simswarm.serve.endpoints.networks import network_spec
from simswarm.serve.listener import Listener, http_config
from simswarm.swarm.agent.container import container_mounts
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.model.networks import MTU_OPTION, OVERLAY
from simswarm.worlds.live.container_settings import ALLOW_FLAG, privileges
from simswarm.worlds.live.control import AllowPrivileges, line
from simswarm.worlds.live.guest.lan import MTU
from simswarm.worlds.live.node_process import MAX_SUPERVISORS
from simswarm.worlds.sim.calls import Machine

_WRITES_SERVICE = re.compile(r"POST /services/(create|[^/]+/update)")


class LiveApi:
    """The ASGI application behind all sockets."""

    def __init__(self, world: RealTimeWorld[Machine], *, allow_privileges: bool) -> None:
        assert world.fleet is not None, "`live env` refuses a swarm without hosts"
        self._world, self._fleet = world, world.fleet
        self._allow_privileges = allow_privileges
        self._state = ApiState()
        self._nodes = {str(api_socket(name)): name for name in self._fleet.hosts}
        self._turns = {name: asyncio.Semaphore(MAX_SUPERVISORS // 2) for name in self._fleet.hosts}
        self._preparing = asyncio.Lock()
        self._routes = [
            (route.split()[0], compile_path(route.split()[1])[0], handler)
            for route, handler in ROUTES.items()
        ]

    async def serve(self) -> None:
        """Serve until the swarm's folder is deleted, or a host is lost."""
        config = http_config(self)
        for path in self._nodes:
            remove_file(Path(path))
        for listening in [socket.create_server(at, family=socket.AF_UNIX) for at in self._nodes]:
            await Listener.start(listening, config)
        hosts = self._fleet.hosts.values()
        while Path("swarm.json").exists() and not any(host.lost for host in hosts):
            for host in hosts:
                host.news.clear()
            await asyncio.sleep(1)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        await respond(Request(scope, receive), send, self._handle)

    async def _handle(self, http: Request, headers: Headers) -> object:
        name = self._nodes[http.scope["server"][0]]
        host, route = self._fleet.hosts[name], f"{http.method} {split_version(http)[1]}"
        content = None
        if _WRITES_SERVICE.fullmatch(route):
            content = await read_body(http)
            await self._prepare_service(content)
        if self._world.record.kind == "docker":
            if route == "POST /networks/create":
                content = _with_mtu_of_lan(await read_body(http))
            return Forwarded(host, http, content)
        if route == "GET /info":
            request = self._node_request(http, name, b"", "")
            return await engine_info(host) | {"Swarm": await swarm_info(request)}
        for method, pattern, handler in self._routes:
            if method == http.method and (found := pattern.match(split_version(http)[1])):
                content = await read_body(http) if content is None else content
                ref = found.groupdict().get("ref", "")
                request = self._node_request(http, name, content, ref)
                return answer_in_version(await handler(request), request.path, request.api)
        return Forwarded(host, http)

    def _node_request(self, http: Request, name: str, content: bytes, ref: str) -> NodeRequest:
        version, path = split_version(http)
        api, turns = negotiate(self._world.record.engine_version, version), self._turns[name]
        return NodeRequest(http, self._state, name, path, api, content, ref, self._fleet, turns)

    async def _prepare_service(self, content: bytes) -> None:
        body = parse_json(content.decode(errors="replace"))
        spec = service_spec(decode(body, "swarm.ServiceSpec"))
        container = spec.task.container
        if asked := privileges(container.options, container_mounts(container)):
            if not self._allow_privileges:
                raise ApiError(
                    403,
                    f"The service asks for power over this machine: {', '.join(asked)}. If you "
                    f"trust it, pass {ALLOW_FLAG} to `simswarm live env`.",
                )
            if self._world.record.kind == "simswarm":
                await self._tell_nodes(AllowPrivileges(allowed=True))
        async with self._preparing:
            try:
                await asyncio.to_thread(prepare_services, self._world, [spec], print)
            except Unavailable as error:
                raise ApiError(503, error.message) from None

    async def _tell_nodes(self, order: AllowPrivileges) -> None:
        for host in self._fleet.hosts.values():
            _, writer = await asyncio.open_connection(sock=host.open_channel("node"))
            writer.write(line(order))
            writer.close()
            with contextlib.suppress(OSError):  # The node is down.
                await writer.wait_closed()


def _with_mtu_of_lan(content: bytes) -> bytes:
    """Limit the MTU in a request for an overlay network: Docker assumes that of Ethernet."""
    body = parse_json(content.decode(errors="replace"))
    spec = network_spec(decode(body, "request.NetworkCreateRequest"))
    if body.get("Driver") != OVERLAY or spec.config_from:
        return content
    options = (body.get("Options") or {}) | {MTU_OPTION: str(min(spec.mtu, MTU))}
    return msgspec.json.encode(body | {"Options": options})


if __name__ == "__main__":
    with contextlib.closing(RealTimeWorld[Machine](StateFolder.current())) as swarm:
        asyncio.run(LiveApi(swarm, allow_privileges=ALLOW_FLAG in sys.argv).serve())
