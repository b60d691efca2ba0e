"""`/nodes`."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.docker.api.object_json import Json, node_json
from simswarm.docker.api.service_specs import enum_field
from simswarm.docker.client.filters import NODES, select
from simswarm.serve.request import SwarmRequest, SwarmRoutes, resolve
from simswarm.swarm.base.values import labels
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import Availability, NodeRole, NodeSpec
from simswarm.swarm.wire.control import (
    ListNodes,
    ManagerStatus,
    NodeList,
    NodeResult,
    Removed,
    RemoveNode,
    UpdateNode,
)


async def find_node(request: SwarmRequest, ref: str) -> tuple[Node, Sequence[ManagerStatus]]:
    """Look a node up; return it with the status of managers."""
    found = await request.ask(ListNodes(ids=(ref,)), NodeList)
    if not found.nodes:
        found = await request.ask(ListNodes(), NodeList)
    return resolve("node", ref, found.nodes), found.managers


def availability_of(body: Json) -> Availability:
    """Read the field `Availability`."""
    return enum_field(
        body, "Availability", Availability.ACTIVE, 'invalid Availability: "{}"', any_case=True
    )


def _json(request: SwarmRequest, node: Node, managers: Sequence[ManagerStatus]) -> Json:
    manager = next((status for status in managers if status.node_id == node.id), None)
    shown = node_json(node, manager, request.shown)
    if node.status.address:
        shown["Status"]["Addr"] = request.address(node.status.address)
    if manager is not None:
        shown["ManagerStatus"]["Addr"] = request.manager_address(manager.address)
    return shown


async def _list(request: SwarmRequest) -> object:
    filters = request.filters(NODES)
    found = await request.ask(ListNodes(), NodeList)
    return select([_json(request, node, found.managers) for node in found.nodes], filters, NODES)


async def _inspect(request: SwarmRequest) -> Json:
    return _json(request, *await find_node(request, request.ref))


async def _update(request: SwarmRequest) -> None:
    body, version = request.body("swarm.NodeSpec"), request.object_version("node")
    request.require_manager()
    role = enum_field(body, "Role", NodeRole.WORKER, 'invalid Role: "{}"', any_case=True)
    spec = NodeSpec(body["Name"], labels(body["Labels"]), role, availability=availability_of(body))
    node, _ = await find_node(request, request.ref)
    await request.ask(UpdateNode(node.id, version, spec), NodeResult)


async def _remove(request: SwarmRequest) -> None:
    node, _ = await find_node(request, request.ref)
    await request.ask(RemoveNode(node.id, request.flag("force")), Removed)


ROUTES: SwarmRoutes = {
    "GET /nodes": _list,
    "GET /nodes/{ref}": _inspect,
    "POST /nodes/{ref}/update": _update,
    "DELETE /nodes/{ref}": _remove,
}
