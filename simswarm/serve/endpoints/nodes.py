"""Serve the Engine API's `/nodes` endpoints: list, inspect, update and remove."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.docker.api.object_json import node_to_json
from simswarm.docker.api.service_specs import read_enum_field
from simswarm.docker.client.filters import NODES, apply_filters
from simswarm.serve.request import SwarmRequest, SwarmRoutes, resolve
from simswarm.swarm.base.json_types import JsonObject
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
    """Look up a node by id, name or id prefix; return it along with the managers' statuses."""
    response = await request.ask(ListNodes(ids=(ref,)), NodeList)
    if not response.nodes:
        response = await request.ask(ListNodes(), NodeList)
    return resolve("node", ref, response.nodes), response.managers


def parse_availability(body: JsonObject) -> Availability:
    """Parse the `Availability` field of a request body; the default is active."""
    return read_enum_field(
        body, "Availability", Availability.ACTIVE, 'invalid Availability: "{}"', any_case=True
    )


def _build_node_json(
    request: SwarmRequest, node: Node, managers: Sequence[ManagerStatus]
) -> JsonObject:
    manager = next((status for status in managers if status.node_id == node.id), None)
    data = node_to_json(node, manager, request.to_client_time)
    if node.status.address:
        data["Status"]["Addr"] = request.address(node.status.address)
    if manager is not None:
        data["ManagerStatus"]["Addr"] = request.manager_address(manager.address)
    return data


async def _list_nodes(request: SwarmRequest) -> object:
    filters = request.filters(NODES)
    response = await request.ask(ListNodes(), NodeList)
    return apply_filters(
        [_build_node_json(request, node, response.managers) for node in response.nodes],
        filters,
        NODES,
    )


async def _inspect_node(request: SwarmRequest) -> JsonObject:
    return _build_node_json(request, *await find_node(request, request.ref))


async def _update_node(request: SwarmRequest) -> None:
    body = request.body("swarm.NodeSpec")
    version = request.parse_object_version("node")
    request.require_manager()
    role = read_enum_field(body, "Role", NodeRole.WORKER, 'invalid Role: "{}"', any_case=True)
    spec = NodeSpec(
        body["Name"], labels(body["Labels"]), role, availability=parse_availability(body)
    )
    node, _ = await find_node(request, request.ref)
    await request.ask(UpdateNode(node.id, version, spec), NodeResult)


async def _remove_node(request: SwarmRequest) -> None:
    node, _ = await find_node(request, request.ref)
    await request.ask(RemoveNode(node.id, request.parse_bool("force")), Removed)


ROUTES: SwarmRoutes = {
    "GET /nodes": _list_nodes,
    "GET /nodes/{ref}": _inspect_node,
    "POST /nodes/{ref}/update": _update_node,
    "DELETE /nodes/{ref}": _remove_node,
}
