"""Infers a profile of each service in a stack: how requests reach it, and what state it holds.

Invariant: when in doubt, a service is treated as stateful, so that no fix runs two of its tasks
concurrently.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from simswarm.analysis.audit.audit_input import AuditInput
from simswarm.analysis.audit.lifetime import (
    infer_short_lived_reason,
    may_run_once,
    runs_server_command,
)
from simswarm.analysis.audit.quorums import find_quorums
from simswarm.analysis.audit.storage import Storage, infer_storage
from simswarm.runner.results.result import Json
from simswarm.scenario import proxies
from simswarm.scenario.first_scenario import list_entry_flows
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.inference import (
    InferenceResult,
    find_flow_targets,
    infer_applications,
)
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.scenario.model import Flow
from simswarm.scenario.model.applications import Application
from simswarm.scenario.services import KnownService, Services
from simswarm.scenario.traefik.backends import Discovered
from simswarm.swarm.base.time import MINUTE, Duration, format_duration
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.specs import (
    Replicated,
    RestartPolicy,
    ServiceSpec,
    get_desired_task_count,
)
from simswarm.worlds.sim.machine.health import predict_first_health_result
from simswarm.worlds.sim.machine.known_images import find_known_image

_NAMES_NODE = re.compile(r"node\.(hostname|id)\s*==", re.IGNORECASE)
MAX_REPLICAS = 100
MAX_FIRST_PROBE = 10 * MINUTE
"""The longest wait for a first health check that is audited. Every experiment incurs this wait."""


@dataclass(frozen=True)
class Route:
    """The path that a client's request takes through the stack to a service."""

    flow: Json | None
    """The scenario's `traffic` entry for the requests, or None if they cannot be simulated."""
    path: tuple[str, ...]
    """The services that a request passes through, ending with the destination."""
    applications: Mapping[str, Json]
    """The `applications` settings that restrict requests to this path."""
    is_idealized: bool = False
    """True if the proxy is assumed to reach the service, although its settings don't ensure it."""


@dataclass(frozen=True)
class Profile:
    """The audit's facts and assumptions about a service: eligible nodes, storage and routing."""

    spec: ServiceSpec
    nodes: tuple[str, ...]
    """The available nodes that satisfy the service's placement constraints."""
    route: Route | None
    is_tool: bool
    storage: Storage
    may_hold_state: bool
    may_run_once: bool
    """True if the service may be a one-off command, which any update could run again."""
    quorum: tuple[str, ...]
    """The services that form a quorum with this service, including itself; empty if there is none.
    """
    has_health_check: bool
    is_image_inspected: bool
    """True if the image's volumes and health check were read from the local engine."""
    is_start_time_known: bool
    has_proxy_labels: bool

    @property
    def name(self) -> str:
        """The service's name."""
        return self.spec.name

    @property
    def tasks(self) -> int:
        """The desired number of tasks."""
        count = get_desired_task_count(self.spec.mode)
        return len(self.nodes) if count is None else count

    @property
    def is_replicated(self) -> bool:
        """True if the service runs in replicated mode."""
        return isinstance(self.spec.mode, Replicated)

    @property
    def is_global_without_nodes(self) -> bool:
        """True for a global service with no eligible node. Swarm then creates no pending task."""
        return not self.is_replicated and not self.nodes

    @property
    def is_pinned_by_name(self) -> bool:
        """True if a constraint names one node, so that no assumption about labels is needed."""
        return any(map(_NAMES_NODE.search, self.spec.task.placement.constraints))

    @property
    def uses_host_network(self) -> bool:
        """True if the service is attached to the host network.

        Two of its tasks on one node would then compete for a port, unnoticed by the scheduler.
        """
        return any(network.target == "host" for network in self.spec.task.networks)

    @property
    def is_bound_to_node_address(self) -> bool:
        """True if clients reach a task only at the address of the node that runs it."""
        ports = self.spec.endpoint.ports if self.spec.endpoint else ()
        return self.uses_host_network or any(port.mode == "host" for port in ports)

    @property
    def starts_quickly(self) -> bool:
        """True for a well-known server that has no data to load, such as a proxy or a cache."""
        storage = self.storage
        is_cache = storage.data.image.in_memory_command is not None and not storage.has_data_mount
        return storage.has_stateless_image or is_cache

    @property
    def restart(self) -> RestartPolicy:
        """The service's restart policy, or the default policy."""
        return self.spec.task.restart or RestartPolicy()

    @property
    def is_polled(self) -> bool:
        """True if the service's proxy discovers its tasks by periodic polling."""
        if self.route is None or not _is_proxied(self.route):
            return False
        return self.route.applications[self.route.path[0]]["resolve"] not in ("always", "once")

    @property
    def has_unknown_proxy(self) -> bool:
        """True if the service has labels for a reverse proxy that is not part of the stack."""
        flow = self.route and self.route.flow
        return self.has_proxy_labels and bool(flow and flow.get("via") == "vip")

    @property
    def serves_clients(self) -> bool:
        """True if client requests reach the service without passing through an admin tool."""
        return self.route is not None and not self.is_tool


def find_excluded_services(audit_input: AuditInput) -> dict[str, str]:
    """Return the services that are declared as not long-running, each with the reason."""
    scenario, reasons = audit_input.scenario, {}
    for service in Services(scenario):
        exit = scenario.behaviour(service.spec).exit
        if service.is_job:
            reasons[service.name] = "a job"
        elif service.spec.mode == Replicated(0):
            reasons[service.name] = "0 replicas"
        elif audit_input.is_declared_one_shot(service.name):
            reasons[service.name] = "audit.one_shot"
        elif exit is not None and exit.after != "never" and exit.code == 0:
            reasons[service.name] = "its image exits"
    return reasons


def find_likely_one_shots(audit_input: AuditInput) -> dict[str, str]:
    """Return the services without data that appear to be one-off or periodic jobs, with reasons."""
    services, reasons = Services(audit_input.scenario), {}
    for name, profile in build_profiles(audit_input).items():
        if audit_input.is_declared_one_shot(name) is not None:
            continue
        service = services.by_name[name]
        has_data = _has_persistent_data(audit_input, service, profile.storage)
        if profile.route is None and not has_data and (reason := infer_short_lived_reason(service)):
            reasons[name] = reason
    return reasons


def _has_persistent_data(audit_input: AuditInput, service: KnownService, storage: Storage) -> bool:
    state = audit_input.scenario.applications.get(service.name, Application()).state
    return (
        storage.has_data_mount
        or (storage.is_store and runs_server_command(service))
        or state not in (None, "none")
    )


def build_downsizing_overrides(audit_input: AuditInput) -> dict[str, Json]:
    """Return overrides that make oversized services with persistent data small enough to audit.

    The overrides lower the replica count or the health check interval, so that these services are
    not skipped.
    """
    services, oversized = Services(audit_input.scenario), find_oversized_services(audit_input)
    reduced: dict[str, Json] = {}
    for name, profile in build_profiles(audit_input).items():
        if name in oversized and _has_persistent_data(
            audit_input, services.by_name[name], profile.storage
        ):
            keys = reduced[name] = {}
            if (get_desired_task_count(profile.spec.mode) or 0) > MAX_REPLICAS:
                keys["deploy"] = {"replicas": 3}
            if _compute_first_probe_delay(profile.spec) > MAX_FIRST_PROBE:
                keys["healthcheck"] = {"interval": "1m"}
    return reduced


def _compute_first_probe_delay(spec: ServiceSpec) -> Duration:
    health = spec.task.container.health
    return 0 if health is None or health.is_off else predict_first_health_result(health, 0)[0]


def find_oversized_services(audit_input: AuditInput) -> dict[str, str]:
    """Return the services that are too expensive to audit, each with the reason.

    Such a service has too many replicas, or waits too long for its first health check.
    """
    reasons = {}
    for spec in audit_input.scenario.services:
        replicas, first_probe = (
            get_desired_task_count(spec.mode) or 0,
            _compute_first_probe_delay(spec),
        )
        if replicas > MAX_REPLICAS:
            reasons[spec.name] = (
                f"has {replicas:,} replicas, and the limit is {MAX_REPLICAS}; "
                "lower the number in a second file: stack.yml,fewer.yml"
            )
        elif first_probe > MAX_FIRST_PROBE:
            reasons[spec.name] = (
                f"waits {format_duration(first_probe)} for its first health check, and the limit "
                f"is {format_duration(MAX_FIRST_PROBE)}; shorten the check's interval"
            )
    return reasons


def build_profiles(audit_input: AuditInput) -> dict[str, Profile]:
    """Return the profile of each service, by its name."""
    scenario, services = audit_input.scenario, Services(audit_input.scenario)
    routes, quorums = _find_routes(audit_input, services), find_quorums(scenario, services)
    absent = audit_input.unavailable_nodes
    nodes = [node for node in build_scheduler_nodes(scenario.cluster) if node.name not in absent]
    by_name = {}
    for service in services:
        spec, route = service.spec, routes.get(service.name)
        container = spec.task.container
        image = scenario.behaviour(spec)
        state = scenario.applications.get(spec.name, Application()).state
        storage = infer_storage(service, scenario)
        is_in_front = bool(service.ports) or _has_proxy_labels(service) or _is_proxied(route)
        is_stateless = state is None and _is_stateless(service, storage, is_exposed=is_in_front)
        runs_once = audit_input.is_declared_one_shot(spec.name) is None and may_run_once(
            service,
            services,
            is_exposed=is_in_front,
            has_server_image=storage.is_store or storage.has_stateless_image,
        )
        health = container.health
        entry = route and next(
            (hop for hop in route.path if hop not in _get_route_proxies(route)), None
        )
        by_name[spec.name] = Profile(
            spec,
            tuple(node.name for node in nodes if satisfies(spec.task.placement.constraints, node)),
            route,
            is_tool=_has_tool_image(services.by_name[entry] if entry else service),
            storage=storage,
            may_hold_state=state != "none" and not is_stateless,
            may_run_once=runs_once,
            quorum=quorums.get(spec.name, ()),
            has_health_check=image.healthy is not None if health is None else not health.is_off,
            is_image_inspected=audit_input.inspected_images.get(container.image, False),
            is_start_time_known=image.listen is not None,
            has_proxy_labels=_has_proxy_labels(service),
        )
    return by_name


def _is_stateless(service: KnownService, storage: Storage, *, is_exposed: bool) -> bool:
    """Return True if the stack shows that tasks of a service can run side by side."""
    if storage.is_writable or storage.is_store or _is_named_after_store(service) or not is_exposed:
        return False
    if (get_desired_task_count(service.spec.mode) or 1) > 1:
        return True
    # A second task on another node would read another copy of a local volume or directory.
    return storage.has_stateless_image and runs_server_command(service) and not storage.read


def _is_named_after_store(service: KnownService) -> bool:
    """Return True if a word of the image's name is a program with state, as in `etcd-swarm`."""
    words = re.split("[-_]", proxies.image_name(service))
    return any(find_known_image(word).holds not in (None, "nothing") for word in words)


def _has_tool_image(service: KnownService) -> bool:
    return find_known_image(service.spec.task.container.image).is_tool


# ── client request routes ────────────────────────────────────────────────────────────────────


def _has_proxy_labels(service: KnownService) -> bool:
    """Return True if a service is configured for a reverse proxy, which may be in another stack."""
    container = service.spec.task.container
    labels = {
        key.lower(): value.lower() for key, value in (*container.labels, *service.spec.labels)
    }
    has_host = any(variable.startswith("VIRTUAL_HOST=") for variable in container.env)
    is_labelled = any(key.startswith(("traefik.", "caddy")) for key in labels)
    return (is_labelled or has_host) and labels.get("traefik.enable") != "false"


def _get_route_proxies(route: Route) -> tuple[str, ...]:
    return (route.flow["through"],) if route.flow and "through" in route.flow else ()


def _is_proxied(route: Route | None) -> bool:
    """Return True if the last hop before a route's destination service is a reverse proxy."""
    if route is None or not _get_route_proxies(route):
        return False
    return route.path[:-1] == _get_route_proxies(route)


def _list_traffic_flows(audit_input: AuditInput, services: Services) -> Iterator[Flow]:
    """Yield the scenario's traffic flows, or by default one flow per entry point of the stack."""
    scenario = audit_input.scenario
    yield from scenario.traffic
    if scenario.traffic:
        return
    flows = list(list_entry_flows(services))
    for service in services:
        is_routed = any(entry["to"] == service.name for entry in flows)
        if _has_proxy_labels(service) and service.names and not (is_routed or service.is_job):
            flows.append({"to": service.name, "via": "vip", "rate": "5/s"})
    for flow in flows:
        if scenario.behaviour(services.by_name[flow["to"]].spec).listen != "never":
            yield Flow.model_validate(flow)


def _find_routes(audit_input: AuditInput, services: Services) -> dict[str, Route]:
    """Return the shortest route to each service, preferring client routes to admin tool routes."""
    flows = tuple(_list_traffic_flows(audit_input, services))
    inferred = infer_applications(audit_input.scenario.model_copy(update={"traffic": flows}))
    starts = [
        (flow, target) for flow in inferred.flows for target in find_flow_targets(flow, services)
    ]
    routes: dict[str, Route] = {}
    for are_tools in (False, True):
        queue = [
            _build_entry_route(flow, target, inferred)
            for flow, target in starts
            if _has_tool_image(target) == are_tools
        ]
        for route in queue:
            for proxy in _get_route_proxies(route):
                routes.setdefault(proxy, Route(route.flow, (proxy,), route.applications))
            if route.path[-1] not in routes:
                routes[route.path[-1]] = route
                queue += _extend_route_with_dependencies(route, services, inferred.applications)
    for service in services:
        if service.ports:  # such as those of UDP
            routes.setdefault(service.name, Route(None, (service.name,), {}))
    return routes


def _build_entry_route(flow: Flow, target: KnownService, inferred: InferenceResult) -> Route:
    keys = flow.model_copy(update={"name": "customers", "to": Named(target.name)})
    data = keys.model_dump(exclude_none=True, exclude_defaults=True)
    if flow.through is None:
        return Route(data, (target.name,), {})
    resolve, is_idealized = _choose_resolve_mode(flow.through, target, inferred)
    applications = {flow.through: {"resolve": resolve}}
    return Route(data, (flow.through, target.name), applications, is_idealized)


def _choose_resolve_mode(
    proxy: str, target: KnownService, inferred: InferenceResult
) -> tuple[str | Json, bool]:
    """Return the proxy's `resolve` for experiments, and whether it hides a routing problem.

    A proxy that can't find or reach a service loses requests all the time. An experiment would
    blame the deployment for those requests, so it uses settings with which the route works.
    """
    poller, services = inferred.find_poller(proxy), inferred.services
    if poller is None:
        written = inferred.applications.get(proxy, Application()).resolve
        return ("once" if written and written.every == "once" else "always"), False
    polling = poller.configure(poller.service.spec)
    shared = [network for network in target.names if network in poller.service.names]
    networks = polling.list_networks(target, services)
    is_idealized = networks is None or not set(networks) <= set(shared)
    backend = polling.classify(target.spec)
    if not isinstance(backend, Discovered) or backend.uses_virtual_ip:
        return "always", is_idealized
    if is_idealized and backend.network:  # The label would override `resolve.network`.
        return "always", True
    resolve: Json = {"every": format_duration(polling.interval), "asks": "managers"}
    if shared and not backend.network and polling.network is not None:
        resolve["network"] = shared[0] if is_idealized or not networks else networks[0]
    return resolve, is_idealized


def _extend_route_with_dependencies(
    route: Route, services: Services, known: Mapping[str, Application]
) -> Iterator[Route]:
    """Yield the route extended by each required dependency of its last service."""
    caller = services.by_name[route.path[-1]]
    calls = known.get(caller.name, Application()).calls or ()
    for call in calls:
        keys = {"calls": [call.model_dump(exclude_none=True, exclude_defaults=True)]}
        for name in () if call.optional else call.names:
            for callee in services.resolve_from_caller(name, caller):
                applications = {**route.applications, caller.name: keys}
                yield Route(route.flow, (*route.path, callee.name), applications)
