"""Serve the `/networks` endpoints for both swarm-scoped and node-local networks.

Source: moby api/server/router/network and daemon/network.go, and recorded responses.
"""

from __future__ import annotations

import shlex
import time
from collections.abc import Mapping
from contextlib import suppress
from ipaddress import IPv4Network

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError, NotSimulatedError
from simswarm.docker.api.ipam import check_ipam
from simswarm.docker.client.commands.network import ON_A_WORKER
from simswarm.docker.client.dates import parse_timestamp
from simswarm.docker.client.filters import NETWORKS, FilterPredicate, apply_filters
from simswarm.docker.client.new_networks import check_network
from simswarm.docker.errors import FROM_DAEMON, Refusal
from simswarm.docker.flags import BadValue
from simswarm.scenario.model import actions
from simswarm.serve.endpoints import network_views as views
from simswarm.serve.endpoints.container_views import find_container
from simswarm.serve.request import ApiRequest, Routes, json_response, matches_pattern
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import labels
from simswarm.swarm.model.networks import (
    CONFIG_FROM_LABEL,
    OVERLAY,
    Driver,
    IpamConfig,
    NetworkSpec,
    Subnet,
    format_overlap_error,
    has_overlap,
    parse_subnet,
)
from simswarm.swarm.node.refusals import NO_SWARM_TEXT
from simswarm.swarm.wire.control import CreateNetwork, NetworkResult, Removed, RemoveNetwork

_LOCAL_POOLS = (
    *(f"172.{number}.0.0/16" for number in range(19, 32)),
    *(f"192.168.{number}.0/20" for number in range(0, 256, 16)),
)
_PRUNE_FILTERS: Mapping[str, FilterPredicate] = {
    "until": lambda item, value: (
        _parse_filter_timestamp(item["Created"]) <= _parse_filter_timestamp(value)
    ),
    "label": NETWORKS["label"],
    "label!": lambda item, value: not NETWORKS["label"](item, value),
}


async def _list_networks(request: ApiRequest) -> object:
    def is_built_in(item: Mapping[str, object]) -> bool:
        return item["Name"] in views.PREDEFINED

    def is_used(item: Mapping[str, object]) -> bool:
        return is_built_in(item) or bool(views.find_connected_containers(request, dict(item)))

    tests: Mapping[str, FilterPredicate] = {
        **NETWORKS,
        "name": lambda item, value: (
            NETWORKS["name"](item, value)
            or (item["Scope"] == "local" and matches_pattern(item["Name"], value))
        ),
        "type": lambda item, value: NETWORKS["type"](item, value) != is_built_in(item),
        "dangling": lambda item, value: NETWORKS["dangling"](item, value) != is_used(item),
    }
    networks, filters = await views.list_visible_networks(request), request.filters(tests)
    return apply_filters(request.reveal_for(filters, networks), filters, tests)


async def _inspect_network(request: ApiRequest) -> JsonObject:
    verbose = request.parse_strict_bool("verbose")
    network = await views.find_network(request, request.ref, request.query("scope"))
    return views.inspect_network(request, network, verbose=verbose)


def parse_network_spec(body: JsonObject) -> NetworkSpec:
    """Convert a decoded `NetworkCreateRequest` to a `NetworkSpec`."""
    plan = None
    source = body["ConfigFrom"]["Network"]
    if (ipam := body.get("IPAM")) is not None:
        subnets = tuple(
            Subnet(item["Subnet"], item.get("IPRange", ""), item.get("Gateway", ""))
            for item in ipam.get("Config", ())
        )
        driver = Driver(ipam.get("Driver", "default"), labels(ipam.get("Options", {})))
        plan = IpamConfig(driver, subnets)
    return NetworkSpec(
        body["Name"],
        Driver(body["Driver"], labels(body["Options"])),
        labels({CONFIG_FROM_LABEL: source} if source else body["Labels"]),
        plan,
        attachable=body["Attachable"],
        ingress=body["Ingress"],
        internal=body["Internal"],
        ipv6=body["EnableIPv6"],
    )


def _check_network_name(request: ApiRequest, body: JsonObject, existing: list[JsonObject]) -> None:
    name = body["Name"]
    is_old = request.api.newest < 44
    taken = ApiError(409, f"network with name {name} already exists")
    if name in views.PREDEFINED and is_old:
        raise ApiError(403, f"{name} is a pre-defined network and cannot be created")
    if name in ("bridge", "host") and request.node.manager is not None:
        raise taken  # the swarm has networks of these names
    if name in (*views.PREDEFINED, "default"):
        raise ApiError(403, f"operation is not permitted on predefined {name} network ")
    is_checked = "CheckDuplicate" in body or not is_old
    if is_checked and is_old and not name:
        raise taken  # dockerd resolves an empty name to its default network
    if not is_old and not name.strip():
        raise ApiError(400, f"invalid name: {name}")
    if any(
        other["Name"] == name and (is_checked or other["Scope"] == "swarm") for other in existing
    ):
        raise taken


async def _create_network(request: ApiRequest) -> Response:
    body = request.body("request.NetworkCreateRequest")
    driver = body["Driver"]
    existing = await views.list_visible_networks(request)
    _check_network_name(request, body, existing)
    if request.api.requested < 48:
        body.pop("EnableIPv4", None)
    if request.api.newest >= 42 and driver == OVERLAY and request.node.manager is None:
        raise ApiError(403, NO_SWARM_TEXT)
    if request.api.newest >= 44:
        check_ipam(body)
    if not body.get("EnableIPv4", True):
        if driver == OVERLAY or body["Scope"] == "swarm":
            raise ApiError(400, "IPv4 cannot be disabled in a Swarm scoped network")
        if not body["EnableIPv6"]:
            raise ApiError(400, "IPv4 or IPv6 must be enabled")
    if driver in ("host", "null"):
        raise ApiError(403, f'only one instance of "{driver}" network is allowed')
    if driver == OVERLAY and body["Scope"] == "local":
        raise ApiError(403, "cannot downgrade network scope for overlay networks")
    spec = parse_network_spec(body)
    check_network(spec)
    if body["ConfigOnly"] or (driver != OVERLAY and body["Scope"] != "swarm"):
        await _occupy_subnets(request, body, existing)
        id = request.daemon.generate_id()
        views.add_local_network(request, id, _assign_subnet(body, existing))
        created = views.summarize_network(request.daemon.networks[id])
        request.daemon.emit_network_event("create", created, request.wall)
    elif request.node.manager is not None:
        id = (await request.ask(CreateNetwork(spec), NetworkResult)).network.id
    elif request.node.agent is not None:
        raise ApiError(403, ON_A_WORKER)
    else:
        raise ApiError(500, request.node.lifecycle.refusal)
    return json_response({"Id": id, "Warning": ""}, 201)


async def _occupy_subnets(
    request: ApiRequest, body: JsonObject, existing: list[JsonObject]
) -> None:
    """Take a local network's explicit subnets on its node, or raise `ApiError` if one is taken.

    The subnets affect tasks, so the network is also created in the simulation, and recorded.
    """
    if body["ConfigOnly"] or "Config" not in body.get("IPAM", {}):
        return
    subnets = [str(subnet) for subnet in _collect_subnets([body])]
    local = [item for item in existing if item["Scope"] == "local" and not item["ConfigOnly"]]
    taken = [str(subnet) for subnet in _collect_subnets(local)]
    for copy in request.session.runner.state.network_copies(request.name):
        taken += copy.occupied_subnets
    if has_overlap(subnets, taken):
        raise ApiError(403, format_overlap_error(request.host.engine.machine.rules))
    if subnets:
        flags = [f"--subnet={subnet}" for subnet in subnets]
        await _run_network_command(request, "create", *flags, body["Name"])


async def _run_network_command(request: ApiRequest, *words: str) -> None:
    line = shlex.join(("--host", request.name, "network", *words))
    done = await request.session.run_docker(actions.Docker(command=line))
    if done.error:
        raise ApiError(500, done.error.removeprefix(FROM_DAEMON))


def _assign_subnet(body: JsonObject, existing: list[JsonObject]) -> JsonObject:
    """Assign a free subnet to a local network that has none."""
    if body["ConfigOnly"] or not body.get("EnableIPv4", True) or "Config" in body.get("IPAM", {}):
        return body
    taken = _collect_subnets(existing)
    for subnet in _LOCAL_POOLS:
        if not any(map(IPv4Network(subnet).overlaps, taken)):
            config = {"Subnet": subnet, "Gateway": subnet.rpartition(".")[0] + ".1"}
            return body | {"IPAM": body.get("IPAM", {}) | {"Config": [config]}}
    pool = "an available, non-overlapping IPv4 address pool among the defaults"
    raise ApiError(404, f"could not find {pool} to assign to the network")


def _collect_subnets(networks: list[JsonObject]) -> list[IPv4Network]:
    texts = (item["Subnet"] for network in networks for item in network["IPAM"]["Config"] or ())
    return [subnet for subnet in map(parse_subnet, texts) if isinstance(subnet, IPv4Network)]


async def _delete_network(request: ApiRequest, network: JsonObject) -> None:
    name = network["Name"]
    id = network["Id"]
    if name in views.PREDEFINED:
        raise ApiError(403, f"{name} is a pre-defined network and cannot be removed")
    containers = request.daemon.containers.values()
    if any(name in item.endpoints and item.state.running for item in containers) or (
        name == views.GATEWAY_BRIDGE and views.is_gateway_in_use(request)
    ):
        reason = f"network {name} id {id} has active endpoints"
        if request.api.newest >= 49:
            members = views.inspect_network(request, network, verbose=False)["Containers"] or {}
            listed = (
                f'name:"{member["Name"]}" id:"{member["EndpointID"][:12]}"'
                for member in members.values()
            )
            reason = f"network {name} has active endpoints ({', '.join(listed)})"
        raise ApiError(403, f"error while removing network: {reason}")
    if network["Scope"] == "swarm":
        await request.ask(RemoveNetwork(id), Removed)
        return
    if name in request.host.engine.networks:
        await _run_network_command(request, "rm", name)
    if request.daemon.networks.pop(id, None) is not None:
        request.daemon.emit_network_event("destroy", views.summarize_network(network), request.wall)


async def _remove_network(request: ApiRequest) -> Response:
    await _delete_network(request, await views.find_network(request, request.ref))
    return Response(status_code=204)


def _parse_filter_timestamp(text: str) -> Instant:
    try:
        return parse_timestamp(text, time.time_ns())
    except BadValue as error:
        raise ApiError(500, str(error)) from None


async def _prune_networks(request: ApiRequest) -> JsonObject:
    filters = request.filters(_PRUNE_FILTERS)
    deleted = []
    for network in apply_filters(
        await views.list_visible_networks(request), filters, _PRUNE_FILTERS
    ):
        if not (network["Ingress"] or network["ConfigOnly"]):
            with suppress(ApiError, Refusal):  # Skip networks that are predefined or in use.
                await _delete_network(request, dict(network))
                deleted.append(network["Name"])
    return {"NetworksDeleted": deleted or None}


async def _connect_container(request: ApiRequest) -> None:
    body = request.body("request.NetworkConnect")
    container = find_container(request, body["Container"])
    network = await views.find_network(request, request.ref, to_attach=True)
    if network["Name"] in views.get_endpoints(request, container):
        endpoint = f"endpoint with name {container.state.config.name}"
        raise ApiError(403, f"{endpoint} already exists in network {network['Name']}")
    check_attachable(network)
    views.connect(request, container, network, body["EndpointConfig"])
    if container.state.running:
        request.daemon.connect(container, views.summarize_network(network), request.wall)


def check_attachable(network: JsonObject) -> None:
    """Raise `ApiError` if the network is swarm-scoped and not manually attachable."""
    if network["Scope"] == "swarm" and not network["Attachable"]:
        name = network["Name"]
        reason = f"rpc error: code = PermissionDenied desc = network {name} not manually attachable"
        raise ApiError(500, f"Could not attach to network {name}: {reason}")


async def _disconnect_container(request: ApiRequest) -> None:
    container = find_container(request, request.body("request.NetworkConnect")["Container"])
    name = (await views.find_network(request, request.ref))["Name"]
    if name not in views.get_endpoints(request, container):
        raise ApiError(500, f"container {container.state.id} is not connected to network {name}")
    if container.endpoints.pop(name, None) is None:
        raise NotSimulatedError("disconnecting a task from a network of its service")
    left = [network for network in container.connected if network.name == name]
    request.daemon.disconnect(container, left, request.wall)


ROUTES: Routes = {
    "GET /networks": _list_networks,
    "GET /networks/": _list_networks,
    "POST /networks/create": _create_network,
    "POST /networks/prune": _prune_networks,
    "GET /networks/{ref:path}": _inspect_network,
    "POST /networks/{ref}/connect": _connect_container,
    "POST /networks/{ref}/disconnect": _disconnect_container,
    "DELETE /networks/{ref:path}": _remove_network,
}
