"""Finds out from a stack what each service is for: who reaches it, and what it must not lose.

Invariant: in doubt a service may hold state, so that no fix runs two of its tasks side by side.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from simswarm.analysis.audit.lifetime import guess_why_it_ends, may_run_once, runs_server_command
from simswarm.analysis.audit.storage import Storage, has_stateless_image, storage_of
from simswarm.analysis.audit.subject import Subject
from simswarm.runner.results.result import Json
from simswarm.scenario import proxies
from simswarm.scenario.first_scenario import ways_in
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.inference import (
    flow_targets,
    infer,
    named_hosts,
    without_numbers,
)
from simswarm.scenario.loading.node_traits import nodes_of
from simswarm.scenario.model import Flow
from simswarm.scenario.model.applications import Application, Quorum
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.base.time import MINUTE, Duration, format_duration
from simswarm.swarm.model.constraints import satisfies
from simswarm.swarm.model.specs import (
    Replicated,
    RestartPolicy,
    ServiceSpec,
    task_count,
)
from simswarm.worlds.sim.machine.health import first_health_result

_QUORUM = re.compile("etcd|(cp-)?zookeeper|consul|cockroach|rqlite")
_NAMES_NODE = re.compile(r"node\.(hostname|id)\s*==", re.IGNORECASE)
_TOOL = re.compile(
    "grafana|portainer|visualizer|adminer|phpmyadmin|pgadmin|kibana|prometheus|alertmanager"
    "|cadvisor|exporter|swarmpit|dozzle|mailhog|flower|unsee"
)
"""Programs that operators use, and customers don't."""
MAX_REPLICAS = 100
MAX_FIRST_PROBE = 10 * MINUTE
"""Every experiment waits for a task's first health check, most of them several times."""


@dataclass(frozen=True)
class Route:
    """The way of a customer's request to a service."""

    flow: Json | None
    """The requests, as `traffic` has them; None if they can't be simulated."""
    path: tuple[str, ...]
    """The services that it passes, this one last."""
    applications: Mapping[str, Json]
    """The keys of `applications` that make it take this way, and no other."""


@dataclass(frozen=True)
class Profile:
    """The facts and guesses about one service."""

    spec: ServiceSpec
    nodes: tuple[str, ...]
    """The nodes that may run it."""
    route: Route | None
    is_tool: bool
    storage: Storage
    may_hold_state: bool
    may_run_once: bool
    """True if it may be a one-off command, which any change of the service could repeat."""
    quorum: tuple[str, ...]
    """The services of its quorum, with itself; empty if it has none."""
    has_health_check: bool
    is_start_time_known: bool
    has_proxy_labels: bool

    @property
    def name(self) -> str:
        """The service's name."""
        return self.spec.name

    @property
    def tasks(self) -> int:
        """The number of tasks that it should have."""
        count = task_count(self.spec.mode)
        return len(self.nodes) if count is None else count

    @property
    def is_replicated(self) -> bool:
        """True unless it is global."""
        return isinstance(self.spec.mode, Replicated)

    @property
    def is_global_without_nodes(self) -> bool:
        """True if it is global and no node may run it. Swarm then creates no pending task."""
        return not self.is_replicated and not self.nodes

    @property
    def names_its_node(self) -> bool:
        """True if a constraint names one node, so that no assumption about labels is needed."""
        return any(map(_NAMES_NODE.search, self.spec.task.placement.constraints))

    @property
    def restart(self) -> RestartPolicy:
        """Its restart policy."""
        return self.spec.task.restart or RestartPolicy()

    @property
    def is_polled(self) -> bool:
        """True if its proxy asks the managers for its tasks from time to time."""
        if self.route is None or not _is_proxied(self.route):
            return False
        return self.route.applications[self.route.path[0]]["resolve"] not in ("always", "once")

    @property
    def has_unknown_proxy(self) -> bool:
        """True if its labels ask for a proxy that isn't in the stack."""
        flow = self.route and self.route.flow
        return self.has_proxy_labels and bool(flow and flow.get("via") == "vip")

    @property
    def serves_customers(self) -> bool:
        """True if customers' requests reach it."""
        return self.route is not None and not self.is_tool


def left_out(subject: Subject) -> dict[str, str]:
    """Return the services that are declared not to run all the time, each with the evidence."""
    scenario, found = subject.scenario, {}
    for service in Services(scenario):
        exit = scenario.behaviour(service.spec).exit
        if service.is_job:
            found[service.name] = "a job"
        elif service.spec.mode == Replicated(0):
            found[service.name] = "0 replicas"
        elif service.name in (subject.settings.one_shot or ()):
            found[service.name] = "audit.one_shot"
        elif exit is not None and exit.after != "never" and exit.code == 0:
            found[service.name] = "its image exits"
    return found


def assumed_to_end(subject: Subject) -> dict[str, str]:
    """Return the services without data that only seem not to run all the time, with the reason."""
    if subject.settings.one_shot is not None:
        return {}
    services, found = Services(subject.scenario), {}
    for name, profile in profiles(subject).items():
        service = services.by_name[name]
        has_data = _has_data(subject, service, profile.storage)
        if profile.route is None and not has_data and (reason := guess_why_it_ends(service)):
            found[name] = reason
    return found


def _has_data(subject: Subject, service: KnownService, storage: Storage) -> bool:
    state = subject.scenario.applications.get(service.name, Application()).state
    return (
        storage.has_data_mount
        or (storage.is_store and runs_server_command(service))
        or state not in (None, "none")
    )


def reduce_oversized(subject: Subject) -> dict[str, Json]:
    """Return smaller settings for each oversized service with data, so that it isn't skipped."""
    services, oversized = Services(subject.scenario), find_oversized(subject)
    reduced: dict[str, Json] = {}
    for name, profile in profiles(subject).items():
        if name in oversized and _has_data(subject, services.by_name[name], profile.storage):
            keys = reduced[name] = {}
            if (task_count(profile.spec.mode) or 0) > MAX_REPLICAS:
                keys["deploy"] = {"replicas": 3}
            if _time_to_first_probe(profile.spec) > MAX_FIRST_PROBE:
                keys["healthcheck"] = {"interval": "1m"}
    return reduced


def _time_to_first_probe(spec: ServiceSpec) -> Duration:
    health = spec.task.container.health
    return 0 if health is None or health.is_off else first_health_result(health, 0)[0]


def find_oversized(subject: Subject) -> dict[str, str]:
    """Return the services that would make every experiment exceed its limit, with the reason."""
    found = {}
    for spec in subject.scenario.services:
        replicas, first_probe = task_count(spec.mode) or 0, _time_to_first_probe(spec)
        if replicas > MAX_REPLICAS:
            found[spec.name] = (
                f"has {replicas:,} replicas, and the limit is {MAX_REPLICAS}; "
                "lower the number in a second file: stack.yml,fewer.yml"
            )
        elif first_probe > MAX_FIRST_PROBE:
            found[spec.name] = (
                f"waits {format_duration(first_probe)} for its first health check, and the limit "
                f"is {format_duration(MAX_FIRST_PROBE)}; shorten the check's interval"
            )
    return found


def profiles(subject: Subject) -> dict[str, Profile]:
    """Return the profile of each service, by its name."""
    scenario, services = subject.scenario, Services(subject.scenario)
    routes, quorums = _routes(subject, services), _quorums(subject, services)
    absent = subject.unavailable_nodes
    nodes = [node for node in nodes_of(scenario.cluster) if node.name not in absent]
    found = {}
    for service in services:
        spec, route = service.spec, routes.get(service.name)
        container = spec.task.container
        image = scenario.behaviour(spec)
        state = scenario.applications.get(spec.name, Application()).state
        storage = storage_of(service, state, subject.settings.shared)
        is_in_front = bool(service.ports) or _has_proxy_labels(service) or _is_proxied(route)
        is_stateless = state is None and _is_stateless(service, storage, is_exposed=is_in_front)
        runs_once = subject.settings.one_shot is None and may_run_once(
            service,
            services,
            is_exposed=is_in_front,
            has_server_image=storage.is_store or has_stateless_image(service),
        )
        health = container.health
        entry = route and next((one for one in route.path if one not in _proxies(route)), None)
        found[spec.name] = Profile(
            spec,
            tuple(node.name for node in nodes if satisfies(spec.task.placement.constraints, node)),
            route,
            is_tool=_is_tool(services.by_name[entry] if entry else service),
            storage=storage,
            may_hold_state=state != "none" and not is_stateless,
            may_run_once=runs_once,
            quorum=quorums.get(spec.name, ()),
            has_health_check=image.healthy is not None if health is None else not health.is_off,
            is_start_time_known=image.listen is not None,
            has_proxy_labels=_has_proxy_labels(service),
        )
    return found


def _is_stateless(service: KnownService, storage: Storage, *, is_exposed: bool) -> bool:
    """Return True if the stack shows that tasks of a service can run side by side."""
    if storage.is_writable or storage.is_store or not is_exposed:
        return False
    if (task_count(service.spec.mode) or 1) > 1:
        return True
    # A second task on another node would read another copy of a local volume or directory.
    return has_stateless_image(service) and runs_server_command(service) and not storage.read


def _runs(service: KnownService, programs: re.Pattern[str]) -> bool:
    return programs.fullmatch(proxies.image_name(service)) is not None


def _is_tool(service: KnownService) -> bool:
    return _TOOL.search(proxies.image_name(service)) is not None


def _quorums(subject: Subject, services: Services) -> dict[str, tuple[str, ...]]:
    """Return the members of each service's quorum: as written, or for known programs."""
    applications = infer(subject.scenario).applications
    found: dict[str, tuple[str, ...]] = {}
    for service in services:
        match subject.scenario.applications.get(service.name, Application()).state:
            case "none":
                continue
            case "quorum":
                found[service.name] = (service.name,)
            case _ if isinstance(
                state := applications.get(service.name, Application()).state, Quorum
            ):
                found[service.name] = tuple(sorted(state.quorum))
            case _ if _runs(service, _QUORUM) or _names_its_peers(service, services):
                alike = _alike(service, services)
                if sum(task_count(one.spec.mode) or 0 for one in alike) >= 3:
                    found[service.name] = tuple(one.name for one in alike)
    return {
        name: members
        for name, members in found.items()
        if all(found.get(member) == members for member in members)
    }


def _alike(service: KnownService, services: Services) -> list[KnownService]:
    """Return a service and those that differ from it in a number: `zk1`, `zk2`."""
    kind = without_numbers(service.name), proxies.image_name(service)
    return [one for one in services if (without_numbers(one.name), proxies.image_name(one)) == kind]


def _names_its_peers(service: KnownService, services: Services) -> bool:
    named = {
        one for host in named_hosts(service.spec, services) for one in services.named(host.host)
    }
    peers = set(_alike(service, services)) - {service}
    return bool(peers) and peers <= named


# ── the ways of customers ────────────────────────────────────────────────────────────────────


def _has_proxy_labels(service: KnownService) -> bool:
    """True if it asks a proxy for requests, which may be in another stack."""
    container = service.spec.task.container
    labels = {key.lower(): one.lower() for key, one in (*container.labels, *service.spec.labels)}
    has_host = any(one.startswith("VIRTUAL_HOST=") for one in container.env)
    is_labelled = any(key.startswith(("traefik.", "caddy")) for key in labels)
    return (is_labelled or has_host) and labels.get("traefik.enable") != "false"


def _proxies(route: Route) -> tuple[str, ...]:
    return (route.flow["through"],) if route.flow and "through" in route.flow else ()


def _is_proxied(route: Route | None) -> bool:
    """Return True if a route leads through a proxy, and from there straight to its service."""
    if route is None or not _proxies(route):
        return False
    return route.path[:-1] == _proxies(route)


def _flows(subject: Subject, services: Services) -> Iterator[Flow]:
    """Yield the scenario's flows, or else one for each way in that the stack shows."""
    scenario = subject.scenario
    yield from scenario.traffic
    if scenario.traffic:
        return
    flows = list(ways_in(services))
    for service in services:
        is_routed = any(one["to"] == service.name for one in flows)
        if _has_proxy_labels(service) and service.names and not (is_routed or service.is_job):
            flows.append({"to": service.name, "via": "vip", "rate": "5/s"})
    for flow in flows:
        if scenario.behaviour(services.by_name[flow["to"]].spec).listen != "never":
            yield Flow.model_validate(flow)


def _routes(subject: Subject, services: Services) -> dict[str, Route]:
    """Return the shortest way to each service; one of customers before one of operators."""
    flows = tuple(_flows(subject, services))
    inferred = infer(subject.scenario.model_copy(update={"traffic": flows}))
    advice = {one.key.split(".")[1]: one.value for one in inferred.advice}
    starts = [(flow, target) for flow in inferred.flows for target in flow_targets(flow, services)]
    found: dict[str, Route] = {}
    for are_tools in (False, True):
        queue = [
            _first_route(flow, target, inferred.applications, advice)
            for flow, target in starts
            if _is_tool(target) == are_tools
        ]
        for route in queue:
            for proxy in _proxies(route):
                found.setdefault(proxy, Route(route.flow, (proxy,), route.applications))
            if route.path[-1] not in found:
                found[route.path[-1]] = route
                queue += _further_routes(route, services, inferred.applications)
    for service in services:
        if service.ports:  # such as those of UDP
            found.setdefault(service.name, Route(None, (service.name,), {}))
    return found


def _first_route(
    flow: Flow, target: KnownService, known: Mapping[str, Application], advice: Mapping[str, str]
) -> Route:
    keys = flow.model_copy(update={"name": "customers", "to": Named(target.name)})
    data = keys.model_dump(exclude_none=True, exclude_defaults=True)
    if flow.through is None:
        return Route(data, (target.name,), {})
    resolve = known.get(flow.through, Application()).model_dump().get("resolve")
    if proxies.uses_virtual_ip(target):
        resolve = None
    elif resolve is None and advice.get(flow.through) != "once":
        resolve = advice.get(flow.through)
    return Route(
        data, (flow.through, target.name), {flow.through: {"resolve": resolve or "always"}}
    )


def _further_routes(
    route: Route, services: Services, known: Mapping[str, Application]
) -> Iterator[Route]:
    """Yield a route to each service that the last one of a route can't answer without."""
    caller = services.by_name[route.path[-1]]
    calls = known.get(caller.name, Application()).calls or ()
    for call in calls:
        keys = {"calls": [call.model_dump(exclude_none=True, exclude_defaults=True)]}
        for name in () if call.optional else call.names:
            for callee in services.resolved(name, caller):
                applications = {**route.applications, caller.name: keys}
                yield Route(route.flow, (*route.path, callee.name), applications)
