"""Networks and endpoints as one node's engine shows them.

Source: moby daemon/network.go and daemon/cluster/convert/network.go, as recorded.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from ipaddress import ip_interface, ip_network

from simswarm.docker.api.bodies import decode
from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.object_json import Json, network_json, omit_empty
from simswarm.docker.errors import Refusal
from simswarm.serve.daemons import LocalContainer, NetworkSummary, long_id
from simswarm.serve.request import ApiRequest, SwarmRequest
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.networks import OVERLAY, AddressPlan, Attachment, Driver
from simswarm.swarm.model.objects import Network, Node, Task, TaskState
from simswarm.swarm.model.specs import Port
from simswarm.swarm.store import Store
from simswarm.swarm.wire.control import ListNetworks, NetworkList

PREDEFINED = ("bridge", "host", "none")
GATEWAY_BRIDGE = "docker_gwbridge"
FIRST_EPHEMERAL_PORT = 32768
SETUP_TIME: Duration = SECOND
"""The time that a node is taken to need for its endpoints of a new network."""
_BRIDGE = "com.docker.network.bridge."
_BUILT_IN: dict[str, Json] = {
    "bridge": {
        "IPAM": {"Config": [{"Subnet": "172.17.0.0/16"}]},
        "Options": {
            f"{_BRIDGE}default_bridge": "true",
            f"{_BRIDGE}enable_icc": "true",
            f"{_BRIDGE}enable_ip_masquerade": "true",
            f"{_BRIDGE}host_binding_ipv4": "0.0.0.0",
            f"{_BRIDGE}name": "docker0",
            "com.docker.network.driver.mtu": "1500",
        },
    },
    "host": {"Driver": "host"},
    "none": {"Driver": "null"},
    GATEWAY_BRIDGE: {
        "IPAM": {"Config": [{"Subnet": "172.18.0.0/16", "Gateway": "172.18.0.1"}]},
        "Options": {
            f"{_BRIDGE}enable_icc": "false",
            f"{_BRIDGE}enable_ip_masquerade": "true",
            f"{_BRIDGE}name": GATEWAY_BRIDGE,
        },
    },
}


def add_local_network(request: ApiRequest, id: str, body: Json) -> None:
    """Store a network of this node alone, from a decoded `NetworkCreateRequest`."""
    switches = ("Internal", "Attachable", "Ingress", "ConfigFrom", "ConfigOnly")
    request.daemon.networks[id] = {
        "Name": body["Name"],
        "Id": id,
        "Created": request.wall,
        "Scope": "local",
        "Driver": "null" if body["ConfigOnly"] else body["Driver"] or "bridge",
        "EnableIPv4": body.get("EnableIPv4", True),
        "EnableIPv6": body["EnableIPv6"],
        "IPAM": {"Driver": "default", "Options": None, "Config": []} | body.get("IPAM", {}),
        **{key: body[key] for key in switches},
        "Containers": {},
        "Options": body["Options"],
        "Labels": body["Labels"],
    }


def summary_of(network: Json) -> NetworkSummary:
    """Return the fields of a network that its events have."""
    return NetworkSummary(network["Id"], network["Name"], network["Driver"])


def local_networks(request: ApiRequest) -> list[Json]:
    """List the networks of this node alone."""
    for name, body in _BUILT_IN.items():
        id = long_id(request.name, name)
        if id not in request.daemon.networks and (name in PREDEFINED or _load_balancers(request)):
            add_local_network(
                request, id, decode(body | {"Name": name}, "request.NetworkCreateRequest")
            )
    networks = request.daemon.networks.values()
    return [network | {"Created": request.timestamp(network["Created"])} for network in networks]


async def visible_networks(request: ApiRequest, *, to_attach: bool = False) -> list[Json]:
    """List local networks and the swarm's.

    A worker knows only those that it takes part in, but it can ask `to_attach` a container to any.
    A network that was removed is listed until the node's last task there has stopped.
    """
    store, containers = request.store, request.daemon.containers.values()
    used = {item.id for one in containers for item in one.connected}
    found = [
        item for item in (store.find(Network) if store else ()) if to_attach or item.id in used
    ]
    if request.node.manager is not None:
        with suppress(Refusal):
            found = list((await request.ask(ListNetworks(), NetworkList)).networks)
    copies = request.session.runner.simulation.view.network_copies(request.name)
    by_id = {network.id: network for network in (*found, *copies)}
    return local_networks(request) + swarm_networks(request, list(by_id.values()))


def swarm_networks(request: SwarmRequest, networks: Sequence[Network]) -> list[Json]:
    """Convert the networks of the swarm that clients see."""
    return [
        network_json(network)
        | {"Created": request.timestamp(network.meta.created_at), "EnableIPv4": True}
        for network in networks
        if not network.spec.is_predefined
    ]


async def find_network(
    request: ApiRequest, ref: str, scope: str = "", *, to_attach: bool = False
) -> Json:
    """Look a network up by id, name or prefix.

    Raises:
        ApiError: there is none, or several.
    """
    visible = await visible_networks(request, to_attach=to_attach)
    known = [item for item in visible if scope in ("", item["Scope"])]
    if scope == "swarm" and ref in PREDEFINED and request.node.manager is not None:
        predefined = await request.ask(ListNetworks((ref,)), NetworkList)
        known += map(network_json, predefined.networks)
    for basis, found in (
        ("ID", [item for item in known if item["Id"] == ref]),
        ("name", [item for item in known if item["Name"] == ref]),
        ("ID prefix", [item for item in known if item["Id"].startswith(ref)]),
    ):
        if len(found) == 1:
            return found[0]
        count, text = f"{len(found)} matches found based on {basis}", f"network {ref} is ambiguous"
        if found:
            is_read = request.http.method == "GET"
            raise ApiError(400, f"{count}: {text}" if is_read else f"{text} ({count})")
    raise ApiError(404, f"network {ref} not found")


def attached_network_json(request: SwarmRequest, network: Network) -> Json:
    """Convert a network as a task's attachment has it."""
    spec = network.spec
    shown: Json = {"Name": spec.name, "Labels": dict(spec.labels)}
    shown["DriverConfiguration"] = _driver_json(spec.driver or Driver())
    plan = spec.addresses or (AddressPlan() if spec.ingress else None)
    if plan is not None and plan.subnets:
        plan = replace(plan, subnets=network.subnets)  # the allocator adds gateways in place
    shown |= omit_empty(IPv6Enabled=spec.ipv6, Internal=spec.internal, Attachable=spec.attachable)
    shown |= omit_empty(Ingress=spec.ingress, IPAMOptions=_ipam_json(plan), Scope="swarm")
    allocated = {"Spec": shown, "DriverState": _driver_json(network.state or Driver())}
    return (
        request.metadata(network)
        | allocated
        | omit_empty(IPAMOptions=_ipam_json(network.addresses))
    )


def _driver_json(driver: Driver) -> Json:
    return omit_empty(Name=driver.name, Options=dict(driver.options))


def _ipam_json(plan: AddressPlan | None) -> Json:
    if plan is None:
        return {}
    subnets = [
        omit_empty(Subnet=item.subnet, Range=item.range, Gateway=item.gateway)
        for item in plan.subnets
    ]
    return {"Driver": _driver_json(plan.driver or Driver()), **omit_empty(Configs=subnets)}


# ── endpoints ────────────────────────────────────────────────────────────────────────────────


def task_of(request: ApiRequest, container: LocalContainer) -> Task | None:
    """Return a container's task, while it is assigned to the node."""
    tasks = () if request.node.agent is None else request.node.agent.tasks
    return next((task for task in tasks if task.id == container.state.config.task), None)


def host_ports(task: Task | None) -> list[Port]:
    """Return the ports that a running task has opened on its node."""
    if task is None or task.endpoint is None or task.status.state is not TaskState.RUNNING:
        return []
    ephemeral = FIRST_EPHEMERAL_PORT + int(task.id, 36) % 20_000
    return [
        replace(port, name="", published=port.published or ephemeral + index)
        for index, port in enumerate(task.endpoint.ports)
        if port.mode == "host"
    ]


def endpoints_of(request: ApiRequest, container: LocalContainer) -> dict[str, Json]:
    """Return a container's endpoints by network name."""
    task, endpoints = task_of(request, container), {}
    if task is not None and not task.networks and not container.endpoints:
        connect(request, container, local_networks(request)[0], {})
    for attachment in () if task is None else task.networks:
        address = next(iter(attachment.addresses), "")
        endpoint = endpoint_json(attachment.network_id, container.state.config.name, address)
        endpoints[attachment.name] = endpoint | {
            "IPAMConfig": {"IPv4Address": endpoint["IPAddress"]}
        }
    endpoints |= container.endpoints
    if container.state.ended is None:
        return endpoints
    released = dict.fromkeys(("EndpointID", "Gateway", "IPAddress", "MacAddress"), "")
    return {name: item | released | {"IPPrefixLen": 0} for name, item in endpoints.items()}


def endpoint_json(network_id: str, owner: str, address: str) -> Json:
    """Describe an endpoint. `address` has a prefix length, or is empty."""
    ip, _, length = address.partition("/")
    return {
        **dict.fromkeys(("IPAMConfig", "Links", "Aliases", "DNSNames")),
        "GwPriority": 0,
        "NetworkID": network_id,
        "EndpointID": long_id(network_id, owner),
        "Gateway": "",
        "IPAddress": ip,
        "IPPrefixLen": int(length or 0),
        "IPv6Gateway": "",
        "GlobalIPv6Address": "",
        "GlobalIPv6PrefixLen": 0,
        "MacAddress": f"02:42:{ip_interface(address).packed[-4:].hex(':')}" if ip else "",
        "DriverOpts": None,
    }


def connect(request: ApiRequest, container: LocalContainer, network: Json, settings: Json) -> None:
    """Give a container an endpoint.

    The swarm's allocator doesn't know of it, so addresses of overlays are taken from the top. The
    last one is left for the node's load balancer.
    """
    others = request.daemon.containers.values()
    taken = {other.endpoints.get(network["Name"], {}).get("IPAddress") for other in others}
    address = gateway = ""
    for config in network["IPAM"]["Config"] or ():
        subnet, is_local = ip_network(config["Subnet"], strict=False), network["Scope"] == "local"
        last = subnet.num_addresses - 2
        numbers = range(2, last + 1) if is_local else range(last - 1, 1, -1)
        free = next(
            (subnet[number] for number in numbers if str(subnet[number]) not in taken), None
        )
        if subnet.version == 4 and free is not None:
            address = f"{free}/{subnet.prefixlen}"
            gateway = config.get("Gateway", str(subnet[1])) if is_local else ""
            break
    endpoint = endpoint_json(network["Id"], container.state.config.name, address) | settings
    wanted = settings.get("IPAMConfig", {}).get("IPv4Address")
    endpoint |= omit_empty(Gateway=gateway, IPAddress=wanted)
    if network["Name"] not in PREDEFINED:
        endpoint["Aliases"] = [*settings.get("Aliases", ()), container.state.id[:12]]
    if network["Scope"] == "swarm" and "IPAMConfig" not in settings:
        endpoint["IPAMConfig"] = omit_empty(IPv4Address=endpoint["IPAddress"])
    container.endpoints[network["Name"]] = endpoint


def _load_balancers(request: ApiRequest) -> dict[str, str]:
    """Return the node's own address in each network of the swarm that it takes part in."""
    store = request.store
    node = None if store is None else store.get(Node, request.node.node_id)
    attachments = () if node is None else node.attachments
    return {item.network_id: next(iter(item.addresses), "") for item in attachments}


def is_gateway_in_use(request: ApiRequest) -> bool:
    """True if the ingress network or a container's overlay has an endpoint in `docker_gwbridge`."""
    store, containers = request.store, request.daemon.containers.values()
    networks = [store.get(Network, id) for id in _load_balancers(request)] if store else []
    return any(item.driver == OVERLAY for one in containers for item in one.connected) or any(
        network and network.spec.ingress and network.meta.created_at + SETUP_TIME < request.wall
        for network in networks
    )


def members_of(request: ApiRequest, network: Json) -> Json:
    """Return the running containers of this node in a network, by id."""
    return {
        id: _member(container.state.config.name, endpoint)
        for id, container in request.daemon.containers.items()
        if container.state.running
        for endpoint in endpoints_of(request, container).values()
        if endpoint["NetworkID"] == network["Id"]
    }


def _member(name: str, endpoint: Json) -> Json:
    address = endpoint["IPAddress"]
    return {
        "Name": name,
        "EndpointID": endpoint["EndpointID"],
        "MacAddress": endpoint["MacAddress"],
        "IPv4Address": address and f"{address}/{endpoint['IPPrefixLen']}",
        "IPv6Address": "",
    }


def inspect_network(request: ApiRequest, network: Json, *, verbose: bool) -> Json:
    """Add a network's containers on this node and its peers; with `verbose` also its services."""
    id, name, store = network["Id"], network["Name"], request.store
    members, own = members_of(request, network), _load_balancers(request).get(id)
    if name == GATEWAY_BRIDGE and _load_balancers(request):
        gateway = endpoint_json(id, request.name, "172.18.0.2/16")
        members["ingress-sbox"] = _member("gateway_ingress-sbox", gateway)
    if own is None and members and network["Driver"] == OVERLAY:  # only for `docker run`
        subnet = ip_network(network["IPAM"]["Config"][0]["Subnet"], strict=False)
        own = f"{subnet.broadcast_address - 1}/{subnet.prefixlen}"
    if own is None or store is None:
        return network | omit_empty(Containers=members)
    balancer = _member(f"{name}-endpoint", endpoint_json(id, request.name, own))
    members[f"{name}-sbox" if network["Ingress"] else f"lb-{name}"] = balancer
    peers = [
        {"Name": long_id(node.id)[:12], "IP": request.engines.address(node.name)}
        for node in store.find(Node)
        if node.description
        if node.id == request.node.node_id
        or any(item.network_id == id for item in node.attachments)
    ]
    shown = network | {"Containers": members, "Labels": network["Labels"] or {}, "Peers": peers}
    services = _services(request, store, id) if verbose else {}
    if verbose and network["Ingress"]:  # the load balancers appear as a service without a name
        tasks = [
            _backend(request, node, f"{name}-endpoint", item)
            for node in store.find(Node)
            for item in node.attachments
            if node.description and item.network_id == id
        ]
        services[""] = {"VIP": "<nil>", "Ports": [], "LocalLBIndex": 0, "Tasks": tasks}
    return shown | omit_empty(Services=services)


def _services(request: ApiRequest, store: Store, network_id: str) -> Json:
    services: Json = {}
    for task in store.find(Task):
        node = store.get(Node, task.node_id)
        attached = [item for item in task.networks if item.network_id == network_id]
        if node is None or not attached or task.status.state is not TaskState.RUNNING:
            continue
        virtual = () if task.endpoint is None else task.endpoint.virtual_ips
        vip = next((item.address for item in virtual if item.network_id == network_id), "<nil>")
        new = {"VIP": vip.partition("/")[0], "Ports": [], "LocalLBIndex": 256 + len(services)}
        services.setdefault(task.service_name, new).setdefault("Tasks", []).append(
            _backend(request, node, task.name, attached[0])
        )
    return services


def _backend(request: ApiRequest, node: Node, name: str, attachment: Attachment) -> Json:
    return {
        "Name": name,
        "EndpointID": long_id(attachment.network_id, name),
        "EndpointIP": "".join(attachment.addresses[:1]).partition("/")[0],
        "Info": {"Host IP": request.engines.address(node.name)},
    }
