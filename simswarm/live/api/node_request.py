"""Handle the swarm endpoints of the Engine API by calling a simswarm node in its host."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator
from contextlib import aclosing, closing, suppress
from dataclasses import dataclass
from typing import cast

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import network_to_json
from simswarm.docker.client.filters import NETWORKS, apply_filters
from simswarm.live.hosts.fleet import Fleet
from simswarm.runner.events.client import RESPONSE_TIMEOUT
from simswarm.serve.endpoints import logs, nodes, secrets, services
from simswarm.serve.endpoints.network_views import swarm_networks
from simswarm.serve.endpoints.networks import parse_network_spec
from simswarm.serve.request import SwarmRequest, SwarmRoutes, json_response, resolve
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.networks import OVERLAY
from simswarm.swarm.model.objects import Network
from simswarm.swarm.wire import codec, control
from simswarm.worlds.live.control import CallResponse, ClientCall, decode_report, encode_line
from simswarm.worlds.live.guest.lan import NODE_PORT
from simswarm.worlds.live.node_process import MAX_LINE_BYTES


@dataclass(eq=False)
class NodeRequest(SwarmRequest):
    """An Engine API request that is handled by a node of a live swarm."""

    fleet: Fleet
    call_slots: asyncio.Semaphore
    """Limits concurrent calls to this node, whose control socket accepts few connections."""

    def require_manager(self) -> None:
        """Skip the manager check, because a live worker node rejects such calls itself."""

    def address(self, node: str) -> str:
        return self.fleet.hosts[node].address

    def manager_address(self, node: str) -> str:
        return f"{self.address(node)}:{NODE_PORT}"

    async def send(self, message: control.Request | control.LocalRequest) -> control.Result:
        with suppress(TimeoutError):
            async with (
                asyncio.timeout(RESPONSE_TIMEOUT / SECOND),
                aclosing(self.follow(message, is_endless=False)) as parts,
            ):
                if (result := await anext(parts)) is not None:
                    return result
        raise ApiError(
            503, f"The node {self.name} is down or paused; select another with `live env NODE`."
        )

    async def follow(
        self, message: Value, *, is_endless: bool
    ) -> AsyncGenerator[control.Result | None, None]:
        async with self.call_slots:
            channel = self.fleet.hosts[self.name].open_channel("node")
            reader, writer = await asyncio.open_connection(sock=channel, limit=MAX_LINE_BYTES)
            with closing(writer), suppress(OSError):
                writer.write(encode_line(ClientCall(1, "client", codec.encode(message))))
                while text := await reader.readline():
                    if isinstance(report := decode_report(text), CallResponse):
                        yield cast("control.Result", codec.decode(report.frame))
        yield None


async def swarm_info(request: SwarmRequest) -> JsonObject:
    """Return the `Swarm` section of the `/info` response."""
    info = await request.ask(control.GetInfo(), control.Info)
    return {
        "NodeID": info.node_id,
        "NodeAddr": request.address(request.name),
        "LocalNodeState": info.state,
        "Error": info.error,
        "ControlAvailable": info.controls,
    }


async def _fetch_networks(request: SwarmRequest) -> tuple[Network, ...]:
    return (await request.ask(control.ListNetworks(), control.NetworkList)).networks


async def _list_networks(request: SwarmRequest) -> object:
    shown = swarm_networks(request, await _fetch_networks(request))
    return apply_filters(shown, request.filters(NETWORKS), NETWORKS)


async def _inspect_network(request: SwarmRequest) -> JsonObject:
    network = resolve("network", request.ref, await _fetch_networks(request))
    return network_to_json(network) | {"Created": request.timestamp(network.meta.created_at)}


async def _create_network(request: SwarmRequest) -> Response:
    body = request.body("request.NetworkCreateRequest")
    if body["Driver"] != OVERLAY:
        raise ApiError(501, "A live swarm of simswarm's nodes has only overlay networks.")
    created = await request.ask(
        control.CreateNetwork(parse_network_spec(body)), control.NetworkResult
    )
    return json_response({"Id": created.network.id, "Warning": ""}, 201)


async def _remove_network(request: SwarmRequest) -> Response:
    network = resolve("network", request.ref, await _fetch_networks(request))
    await request.ask(control.RemoveNetwork(network.id), control.Removed)
    return Response(status_code=204)


async def _refuse_swarm_command(request: SwarmRequest) -> None:
    raise ApiError(501, "`docker swarm` can't be used on simswarm's live nodes; use a scenario.")


ROUTES: SwarmRoutes = {
    **nodes.ROUTES,
    **services.ROUTES,
    **secrets.ROUTES,
    **logs.SWARM_ROUTES,
    "GET /networks": _list_networks,
    "POST /networks/create": _create_network,
    "GET /networks/{ref}": _inspect_network,
    "DELETE /networks/{ref}": _remove_network,
    "GET /swarm{ref:path}": _refuse_swarm_command,
    "POST /swarm{ref:path}": _refuse_swarm_command,
}
