"""Checks the topology (E131, W218), and that requests can reach their service (W216)."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product

from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.grammar.forms import shorten
from simswarm.scenario.grammar.targets import is_name, serialize_target
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.model import Flow, Scenario, actions
from simswarm.scenario.model.topology import Topology
from simswarm.scenario.model.traffic import OUTSIDE
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import infer_flows
from simswarm.scenario.programs.services import Services
from simswarm.swarm.model.specs import ServiceSpec, list_tcp_ports
from simswarm.worlds.sim.machine.forecast import Forecast
from simswarm.worlds.sim.network.topology import PhysicalNetwork
from simswarm.worlds.sim.traffic.requests import BY_PORT

TOPOLOGY: Path = ("cluster", "topology")
Mistake = tuple[str, Path, str]
"""A topology error: its message, path and hint."""


def find_topology_errors(reading: Reading, nodes: Sequence[str]) -> list[Problem]:
    """Return the errors of `cluster.topology`; `nodes` includes those that join later."""
    cluster = reading.scenario.cluster
    if cluster.topology is None:
        return []
    network = cluster.physical_network
    mistakes = [
        *_check_topology_names(network, nodes),
        *_check_links(cluster.topology, network, nodes),
    ]
    return [
        reading.document.problem("E131", message, (*TOPOLOGY, *path), hint)
        for message, path, hint in mistakes or _check_connectivity(network, nodes)
    ]


def _check_topology_names(network: PhysicalNetwork, nodes: Sequence[str]) -> Iterator[Mistake]:
    paths: list[tuple[str, Path]] = [(rack, ("racks", rack)) for rack in network.racks]
    paths += [(switch, ("switches", index)) for index, switch in enumerate(network.switches)]
    taken = set(nodes)
    for name, path in paths:
        if name in taken:
            yield (
                f"the name '{name}' is already in use",
                path,
                "nodes, racks and switches share one namespace",
            )
        elif not is_name(name):
            yield (
                f"'{name}' is not a valid rack or switch name",
                path,
                "use a name such as r1 or core",
            )
        taken.add(name)
    for rack, members in network.racks.items():
        for index, node in enumerate(members):
            path = ("racks", rack, index)
            if node not in nodes:
                yield f"there is no node '{node}'", path, did_you_mean(node, nodes)
            elif network.places[node] != rack:
                yield f"{node} is also in the rack {network.places[node]}", path, ""


def _check_links(
    topology: Topology, network: PhysicalNetwork, nodes: Sequence[str]
) -> Iterator[Mistake]:
    known = (*network.racks, *network.switches, *nodes)
    seen: set[frozenset[str]] = set()
    for index, link in enumerate(topology.links):
        path: Path = ("links", index)
        for key, names in (("from", link.source), ("to", link.target)):
            for name in names:
                if name not in known:
                    hint = (
                        did_you_mean(name, known)
                        or "to add a switch, list its name under 'switches'"
                    )
                    yield f"there is no rack, switch or node '{name}'", (*path, key), hint
                elif (rack := network.places.get(name, name)) != name:
                    yield (
                        f"{name} can't have its own link: it is in the rack {rack}",
                        (*path, key),
                        "link the rack",
                    )
        for a, b in product(link.source, link.target):
            if a == b or (a in nodes and b in nodes):
                yield f"{a} can't be linked to {b}", path, "link it to a switch"
            elif frozenset((a, b)) in seen:
                yield f"{a} and {b} are already linked", path, ""
            seen.add(frozenset((a, b)))


def _check_connectivity(network: PhysicalNetwork, nodes: Sequence[str]) -> Iterator[Mistake]:
    if missing := [node for node in nodes if node not in network.places]:
        hint = "put each node in a rack, or link it to a switch"
        yield f"the topology does not include {shorten(', '.join(missing))}", (), hint
        return
    for index, switch in enumerate(network.switches):
        if not network.neighbours(switch):
            yield f"the switch {switch} has no link", ("switches", index), ""
    reached = set(network.find_reachable_nodes(nodes[0], nodes))
    if unreachable := [node for node in nodes if node not in reached]:
        yield (
            f"no network path from {nodes[0]} to {shorten(', '.join(unreachable))}",
            ("links",),
            "",
        )


def lint_networks(reading: Reading, nodes: Sequence[str]) -> Iterator[Problem]:
    """Yield the warnings about a scenario's networks."""
    yield from _lint_single_points_of_failure(reading, nodes)
    yield from _lint_unreachable_flows(reading, nodes)


def _lint_single_points_of_failure(reading: Reading, nodes: Sequence[str]) -> Iterator[Problem]:
    cluster = reading.scenario.cluster
    network = cluster.physical_network
    managers = cluster.manager_names
    if cluster.topology is None and min(len(network.racks), len(managers)) < 2:
        return
    if find_topology_errors(reading, nodes):
        return
    path: Path = ("cluster", "zones") if cluster.topology is None else TOPOLOGY
    rack = "rack" if cluster.topology and cluster.topology.racks else "zone"
    for broken in network.single_points_of_failure(managers):
        part = f"the link between {' and '.join(broken)}"
        hint = "add a second route"
        if len(broken) == 1:
            part = f"the {rack if broken[0] in network.racks else 'switch'} {broken[0]}"
            if 2 * sum(network.places[name] == broken[0] for name in managers) >= len(managers):
                hint = f"spread the managers over three {rack}s"
        message = f"if {part} fails, the managers lose their majority"
        yield reading.document.problem("W218", message, path, hint, key=True)


def find_unknown_flow_target(scenario: Scenario, flow: Flow) -> str:
    """Return the name of a traffic flow's target service if it doesn't exist, otherwise "".

    If a container resolves the name, an alias or `tasks.NAME` is also accepted.
    """
    services = Services(scenario)
    if flow.service is None or flow.service in services.by_name:
        return ""
    is_resolved = flow.through is not None or flow.via not in BY_PORT
    return "" if is_resolved and services.find_by_name_or_alias(flow.service) else flow.service


def _lint_unreachable_flows(reading: Reading, nodes: Sequence[str]) -> Iterator[Problem]:
    scenario = reading.scenario
    problem = reading.document.problem
    changes = (actions.Deploy, actions.Update, actions.Docker)
    may_change = any(isinstance(event.action, changes) for event in scenario.events)
    services = {spec.name: spec for spec in scenario.services if spec.name != OUTSIDE}
    known = Services(scenario)
    for index, flow in enumerate(infer_flows(scenario)):
        path = ("traffic", index, "to")
        specs = list(filter(flow.selects, scenario.services))
        if not specs and flow.service is None and not may_change and not reading.is_incomplete:
            message = f"no service matches '{serialize_target(flow.to)}'"
            yield problem("W216", message, path, "selectors match labels under 'deploy.labels'")
        if flow.through is not None:
            path = ("traffic", index, "through")
            specs = [spec for spec in scenario.services if spec.name == flow.through]
        elif flow.service is not None and flow.via not in BY_PORT:
            meant = [service.name for service in known.find_preferring_exact_name(flow.service)]
            specs = [spec for spec in scenario.services if [spec.name] == meant]
        client = None if may_change or flow.source in nodes else services.get(flow.source)
        for spec in specs:
            if flow.through and flow.via in BY_PORT and not known.by_name[spec.name].ports:
                continue  # an error: E182
            forecast = forecast_service(spec, scenario)
            if obstacle := explain_unreachable_service(
                flow, spec, forecast, client, may_change=may_change
            ):
                yield problem("W216", f"'{spec.name}' {obstacle[0]}", path, obstacle[1])


def explain_unreachable_service(
    flow: Flow,
    spec: ServiceSpec,
    forecast: Forecast,
    client: ServiceSpec | None,
    *,
    may_change: bool,
) -> tuple[str, str] | None:
    """Return the reason why a flow's requests can't reach a service, and a hint, or None.

    `forecast` describes the service's containers. `client` is the service that sends the
    requests, if known.
    """
    ports = () if spec.endpoint is None else spec.endpoint.ports
    in_mode = [port for port in ports if port.mode == flow.via]
    published = [port.published for port in list_tcp_ports(in_mode)]
    if in_mode and not published:
        return f"publishes no TCP port in {flow.via} mode", "only TCP requests are simulated"
    match flow.via:
        case "vip" | "dnsrr" if client is not None and _get_network_names(client).isdisjoint(
            _get_network_names(spec)
        ):
            hint = "attach both services to a common network, or use via: ingress"
            return f"shares no network with '{client.name}'", hint
        case "ingress" if not published:
            hint = "use via: host" if ports else "publish a port, or use through: PROXY or via: vip"
            return "publishes no port in ingress mode", hint
        case "host" if not published:
            return "publishes no port in host mode", "set mode: host on a port, or use via: ingress"
    if published and all(published) and flow.port not in (None, *published) and not may_change:
        return f"doesn't publish port {flow.port}", f"did you mean {published[0]}?"
    used = [port for port in list_tcp_ports(in_mode) if flow.port in (None, port.published)]
    if used and not forecast.listens_on(used[0].target) and not may_change:
        own = forecast.ports[0]
        return f"listens on port {own}, not on {used[0].target}", f"set the target port to {own}"
    return None


def _get_network_names(spec: ServiceSpec) -> set[str]:
    return {network.target for network in spec.task.networks}
