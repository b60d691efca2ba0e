"""Infers from a scenario's stacks what its services do with each other.

    depends_on, host names, flows from a service ──> calls
    labels of Traefik and Caddy                  ──> through, via
    named volumes, bind mounts for data          ──> state

Invariants:
    I1. What is written is never changed, and a locked scenario gives the same result.
    I2. Inferred calls close no circle.
    I3. Hosts become one `any_of` only if they are in one list, and are members of one cluster.
    I4. Without `traffic` and `applications` nothing is called, so only `state` is inferred.

Not here: errors and warnings (`loading/applications.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from itertools import combinations
from typing import NamedTuple

from simswarm.scenario import proxies
from simswarm.scenario.guesses import Guess
from simswarm.scenario.host_names import Mention, mentions
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import Application, Call, Quorum
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.secrets_configs import fingerprint
from simswarm.swarm.model.specs import RestartCondition, RestartPolicy, ServiceSpec
from simswarm.swarm.model.volumes import node_data

ONE_SHOT = re.compile(r"migrat|(^|[^a-z])(init|seed|setup|bootstrap)($|[^a-z])")
"""Words in the name or command of a service that does one thing and exits."""
DATA_FOLDER = re.compile(r"^/(var/lib/(?!docker|containerd)|var/opt/|bitnami/)|/(data|db)/?$")
"""The places in a container where programs keep data. Bind mounts elsewhere mostly hold
configuration or logs."""
_DATA_SERVER = re.compile(
    "postgres(ql)?|postgis|timescaledb|pgvector|mysql(-server)?|mariadb|mongo(db)?|redis|valkey"
    "|memcached|rabbitmq|nats|minio|elasticsearch|opensearch"
)
"""Images that answer requests without calling other programs."""
_WEB_SERVERS = ("nginx", "nginxinc/nginx-unprivileged", "httpd", "caddy", "traefik")
"""Whole repository names, because a user's own `shop/nginx` may contain an application."""

Graph = dict[str, list[str]]
"""By service: the services that it calls."""


class Inferred(NamedTuple):
    """A scenario's applications and flows, completed by inference."""

    applications: Mapping[str, Application]
    """By service: as written, with `calls` and `state` added where inferred. Each
    member of a `Quorum` has it as its state, with the names of services in place of aliases."""
    flows: tuple[Flow, ...]
    """Those of `traffic` in order, with `through` and `via` set where inferred. `through` is the
    name of a service, even if it was written as an alias."""
    guesses: tuple[Guess, ...]
    """One for each value that was added, and for each default that `advice` doubts."""
    advice: tuple[Guess, ...]
    """Values that suit a known proxy better than the default. A run doesn't use them, since the
    proxy's configuration isn't known; `init` writes them out."""

    @property
    def has_dependencies(self) -> bool:
        """True if any service reaches another one, so that gossip must run."""
        calls = any(one.calls or one.needs for one in self.applications.values())
        return calls or any(flow.through for flow in self.flows)


class _Evidence(NamedTuple):
    """A reason to think that a service calls a name."""

    name: str
    reason: str
    is_own_address: bool = False
    """True if its own variables or command have the name."""


def infer(scenario: Scenario) -> Inferred:
    """Complete a scenario's applications and flows."""
    return _Inference(scenario).run()


def flow_targets(flow: Flow, services: Services) -> list[KnownService]:
    """Return the services that a flow's `to` can mean at some time."""
    if flow.service is not None:
        return services.meant(flow.service)
    return [one for one in services if any(map(flow.selects, one.versions))]


def named_hosts(spec: ServiceSpec, services: Services) -> Iterator[Mention]:
    """Yield the mentions of services in a spec's variables and command."""
    hidden: dict[str, str] | None = None
    for mention in mentions(spec.task.container):
        if services.named(mention.host):
            yield mention
            continue
        # A redacted value has only the fingerprints of its hosts.
        hidden = hidden or {
            fingerprint(name.encode()): name
            for alias in services.aliases
            for name in (alias, f"tasks.{alias}")
        }
        if name := hidden.get(mention.host):
            yield mention._replace(host=name, address=name)


def find_used_hosts(
    caller: KnownService, spec: ServiceSpec, services: Services
) -> Iterator[Mention]:
    """Yield the mentions of services in a caller's spec, except those for another program.

    Stacks often give one `env_file` to all services. That doesn't make Postgres a client of
    `REDIS_HOST`, or nginx a client of a database on another network. A database that nginx can
    reach stays a dependency, because dropping a real dependency would give a wrong PASS.
    """
    image = repository(spec.task.container.image)
    for mention in named_hosts(spec, services):
        is_implausible = _is_data_server(spec) or (
            image in _WEB_SERVERS
            and all(
                _is_data_server(callee.spec) and not caller.shares_network(callee)
                for callee in services.named(mention.host)
            )
        )
        if not (is_implausible and _is_shared(mention.place, spec, services)):
            yield mention


def _is_data_server(spec: ServiceSpec) -> bool:
    name = repository(spec.task.container.image).rpartition("/")[2]
    return _DATA_SERVER.fullmatch(name) is not None


def _is_shared(variable: str, spec: ServiceSpec, services: Services) -> bool:
    """Return True if a service with another image has the same value of a spec's variable."""
    own = spec.task.container
    entries = {entry for entry in own.env if entry.startswith(f"{variable}=")}
    containers = (version.task.container for service in services for version in service.versions)
    return any(
        entries.intersection(other.env) and repository(other.image) != repository(own.image)
        for other in containers
    )


def path_between(graph: Mapping[str, Sequence[str]], start: str, end: str) -> list[str]:
    """Return a shortest path in a graph, with both ends; empty if there is none."""
    paths, queue = {start: [start]}, [start]
    for here in queue:
        if here == end:
            return paths[here]
        for other in graph.get(here, ()):
            if other not in paths:
                paths[other] = [*paths[here], other]
                queue.append(other)
    return []


def _host_lists(caller: KnownService, services: Services) -> Iterator[set[str]]:
    """Yield the hosts of each variable or flag, in each version of a service."""
    for spec in caller.versions:
        lists: dict[str, set[str]] = {}
        for mention in named_hosts(spec, services):
            lists.setdefault(mention.setting, set()).add(mention.host)
        yield from lists.values()


def without_numbers(name: str) -> str:
    """Return what the names of a cluster's members have in common: `zk` for `zk1`."""
    return re.sub("[0-9]+", "", name)


def _call_text(call: Call) -> str:
    return call.to or f"{{any_of: [{', '.join(call.names)}]}}"


class _Inference:
    def __init__(self, scenario: Scenario) -> None:
        self._scenario, self._services = scenario, Services(scenario)
        self._applications = dict(scenario.applications)
        self._guesses: list[Guess] = []
        self._advice: list[Guess] = []
        self._flows: list[Flow] = []
        self._behind: dict[str, list[KnownService]] = {}
        """By proxy of any flow: the services that it passes requests to."""

    def run(self) -> Inferred:
        self._join_quorums()
        for index, flow in enumerate(self._scenario.traffic):
            self._flows.append(self._completed(flow, f"traffic.{index}"))
        if self._scenario.traffic or self._scenario.applications:
            self._add_calls()
            for service in self._services:
                self._doubt_resolve(service)
        for service in self._services:
            self._add_state(service)
        flows, guesses = tuple(self._flows), tuple(self._guesses)
        return Inferred(self._applications, flows, guesses, tuple(self._advice))

    def _application(self, service: KnownService) -> Application:
        return self._applications.get(service.name) or Application()

    def _change(self, service: KnownService, key: str, value: object) -> None:
        changed = self._application(service).model_copy(update={key: value})
        self._applications[service.name] = changed

    def _set(self, service: KnownService, key: str, value: object, text: str, reason: str) -> None:
        self._change(service, key, value)
        self._guesses.append(Guess(f"applications.{service.name}.{key}", text, reason))

    # ── the way in ───────────────────────────────────────────────────────────────────────────

    def _completed(self, flow: Flow, path: str) -> Flow:
        """Return a flow with its proxy, and with the mode of that proxy's ports."""
        targets = flow_targets(flow, self._services)
        if flow.through is not None:
            proxy = next(iter(self._services.meant(flow.through)), None)
        else:
            proxy = self._implied_proxy(flow, targets, path)
        if proxy is None:
            return flow
        self._behind.setdefault(proxy.name, []).extend(targets)
        via = flow.via
        if via == "ingress" and {port.mode for port in proxy.ports} == {"host"}:
            via = "host"
            reason = f"{proxy.name} publishes its ports in host mode"
            self._guesses.append(Guess(f"{path}.via", via, reason))
        return flow.model_copy(update={"through": proxy.name, "via": via})

    def _implied_proxy(
        self, flow: Flow, targets: Sequence[KnownService], path: str
    ) -> KnownService | None:
        if not flow.is_from_outside or any(target.ports for target in targets):
            return None
        found = [
            (proxy, target, label)
            for proxy in self._services
            for target in targets
            if proxy.ports and (label := proxies.routing_label(proxy, target))
        ]
        if not found:
            return None

        def misfit(proxy: KnownService, target: KnownService) -> tuple[bool, bool]:
            has_port = flow.port in (None, *(port.published for port in proxy.ports))
            return not has_port, not proxy.shares_network(target)

        proxy, target, label = min(found, key=lambda one: misfit(*one[:2]))
        reason = f"{target.name} has the label {label}"
        self._guesses.append(Guess(f"{path}.through", proxy.name, reason))
        return proxy

    def _doubt_resolve(self, service: KnownService) -> None:
        application = self._application(service)
        if application.resolve is not None:
            return
        behind = self._behind.get(service.name, [])
        called = [
            one
            for call in application.calls or ()
            for name in call.names
            for one in self._services.resolved(name, service)
        ]
        routed = [one for one in (*behind, *called) if proxies.routing_label(service, one)]
        if routed and proxies.program(service) == "traefik":
            if not all(map(proxies.uses_virtual_ip, routed)):
                interval = format_duration(proxies.refresh_interval(service))
                self._advise_resolve(service, interval, "Traefik polls the list of tasks")
        elif behind and proxies.program(service) == "nginx" and self._outlasts_names(service):
            self._advise_resolve(service, "once", "nginx resolves names at its start")

    def _advise_resolve(self, proxy: KnownService, value: str, reason: str) -> None:
        key = f"applications.{proxy.name}.resolve"
        self._advice.append(Guess(key, value, reason))
        self._guesses.append(Guess(key, "always", f"but {reason}: then write {value}"))

    def _outlasts_names(self, proxy: KnownService) -> bool:
        """Return True if a proxy that exits while a name is unknown will run in the end."""
        restart = proxy.spec.task.restart or RestartPolicy()
        flows = [flow for flow in self._flows if flow.through == proxy.name]
        return (
            restart.condition != RestartCondition.NONE
            and not restart.max_attempts
            and all(flow.service is not None for flow in flows)
            and all(
                one.created <= proxy.created and one.shares_network(proxy) and self._serves(one)
                for one in self._behind[proxy.name]
            )
        )

    # ── calls ────────────────────────────────────────────────────────────────────────────────

    def _add_calls(self) -> None:
        """Add the calls that the stack suggests, those nearest to the customers first."""
        graph: Graph = {name: [one.name for one in to] for name, to in self._behind.items()}
        suggested: dict[str, list[_Evidence]] = {}
        for service in self._services:
            written = self._application(service).calls
            if written is None and service.name not in self._behind:
                suggested[service.name] = self._suggested_calls(service)
            for name in (name for call in written or () for name in call.names):
                graph.setdefault(service.name, []).extend(self._callees(name, service))
        for service in self._from_the_outside_in(graph, suggested):
            kept = []
            for one in suggested.get(service.name, ()):
                callees = self._callees(one.name, service)
                if not any(path_between(graph, callee, service.name) for callee in callees):
                    graph.setdefault(service.name, []).extend(callees)
                    kept.append(one)
            if kept:
                calls = self._as_calls(service, [one.name for one in kept])
                text = f"[{', '.join(map(_call_text, calls))}]"
                self._set(service, "calls", calls, text, self._reason(service, kept, calls))

    def _as_calls(self, caller: KnownService, names: Sequence[str]) -> tuple[Call, ...]:
        """Return a call for each name, but only one for the members of a cluster in a list."""
        lists = list(_host_lists(caller, self._services))

        def can_replace(one: str, other: str) -> bool:
            is_listed = any({one, other} <= hosts for hosts in lists)
            is_named_alone = {one} in lists or {other} in lists
            return is_listed and not is_named_alone and self._are_alike(one, other, caller)

        groups: list[list[str]] = []
        for name in names:
            if group := next((one for one in groups if can_replace(one[0], name)), None):
                group.append(name)
            else:
                groups.append([name])
        return tuple(Call(any_of=tuple(one)) if one[1:] else Call(to=one[0]) for one in groups)

    def _are_alike(self, one: str, other: str, caller: KnownService) -> bool:
        """Return True for names such as `zk1` and `zk2`, and for those of members of one quorum."""
        return without_numbers(one) == without_numbers(other) or any(
            self._are_peers(first, second)
            for first in self._services.resolved(one, caller)
            for second in self._services.resolved(other, caller)
        )

    def _reason(
        self, caller: KnownService, evidence: Sequence[_Evidence], calls: Sequence[Call]
    ) -> str:
        """Join the evidence for calls. Add a doubt if several go to members of one cluster."""
        reason = ", ".join(dict.fromkeys(one.reason for one in evidence))
        callees = [
            callee
            for call in calls
            for callee in self._services.resolved(call.names[0], caller)[:1]
        ]
        if any(self._are_peers(*pair) for pair in combinations(dict.fromkeys(callees), 2)):
            return f"{reason}; if any member will do, list them under any_of"
        return reason

    def _callees(self, name: str, caller: KnownService) -> list[str]:
        return [one.name for one in self._services.resolved(name, caller)]

    def _from_the_outside_in(
        self, graph: Graph, suggested: Mapping[str, Sequence[_Evidence]]
    ) -> list[KnownService]:
        """Order the services by their distance from the places where requests enter."""
        known, order = self._services.by_name, dict[str, None]()
        flows = sorted(self._flows, key=lambda flow: not flow.is_from_outside)
        starts = [name for flow in flows for name in self._first_services(flow)]
        starts += [one.name for one in self._services if one.ports]
        for start in (*starts, *known):
            queue = [start]
            for name in queue:
                if name in known and name not in order:
                    order[name] = None
                    queue += graph.get(name, ())
                    for one in suggested.get(name, ()):
                        queue += self._callees(one.name, known[name])
        return [known[name] for name in order]

    def _first_services(self, flow: Flow) -> list[str]:
        targets = [one.name for one in flow_targets(flow, self._services)]
        return [flow.source, flow.through or "", *targets]

    def _suggested_calls(self, caller: KnownService) -> list[_Evidence]:
        """Return one piece of evidence for each service that `caller` seems to call."""
        found: dict[tuple[str, ...], _Evidence] = {}
        for one in list(self._routes(caller)) or self._evidence(caller):
            callees = self._services.resolved(one.name, caller) or self._out_of_reach(caller, one)
            is_peer = any(self._are_peers(caller, callee) for callee in callees)
            if any(map(self._serves, callees)) and not is_peer:
                found.setdefault(tuple(callee.name for callee in callees), one)
        return list(found.values())

    def _out_of_reach(self, caller: KnownService, evidence: _Evidence) -> list[KnownService]:
        """Return the services on other networks that a caller is deployed with, and told to use."""
        if not evidence.is_own_address or not caller.names:
            return []
        return [one for one in self._services.named(evidence.name) if one.created == caller.created]

    def _routes(self, proxy: KnownService) -> Iterator[_Evidence]:
        """Yield the services that a proxy routes to, if a flow has the proxy as its `to`."""
        if any(flow.service == proxy.name for flow in self._flows):
            for one in self._services:
                if one.created <= proxy.created and (label := proxies.routing_label(proxy, one)):
                    yield _Evidence(one.name, f"{one.name} has the label {label}")

    def _evidence(self, caller: KnownService) -> Iterator[_Evidence]:
        services = self._services
        for spec in caller.versions:
            for mention in find_used_hosts(caller, spec, services):
                # calls hold for the whole run, so a later version adds none to a later service
                is_there = any(
                    one.created <= caller.created for one in services.named(mention.host)
                )
                if spec is caller.spec or is_there:
                    yield _Evidence(mention.host, mention.evidence, is_own_address=True)
        for name, key in caller.depends_on.items():
            if not any(proxies.routing_label(one, caller) for one in services.named(name)):
                yield _Evidence(name, key)
        for flow in self._flows:
            if flow.source == caller.name and flow.service and flow.through is None:
                yield _Evidence(flow.service, f"a flow from {caller.name}")

    def _serves(self, service: KnownService) -> bool:
        """Return False for a service that answers no requests: a job, or one that never listens."""
        container = service.spec.task.container
        images = [self._scenario.image(one.task.container.image) for one in service.versions]
        if service.is_job or all(image.listen == "never" for image in images):
            return False
        if (service.spec.task.restart or RestartPolicy()).condition == RestartCondition.ANY:
            return True
        if (exit := images[0].exit) is not None and exit.after != "never":
            return exit.code != 0
        words = " ".join((service.name, *container.command, *container.args))
        is_named = ONE_SHOT.search(service.name if container.health else words) is not None
        return bool(service.ports) or not is_named

    def _are_peers(self, one: KnownService, other: KnownService) -> bool:
        """Return True for a service and itself, members of one quorum, and `zk1` and `zk2` if each
        names the other."""
        if one is other:
            return True
        if isinstance(state := self._application(one).state, Quorum) and other.name in state.quorum:
            return True
        return without_numbers(one.name) == without_numbers(other.name) and any(
            one in self._services.named(mention.host)
            for mention in named_hosts(other.spec, self._services)
        )

    # ── state ────────────────────────────────────────────────────────────────────────────────

    def _join_quorums(self) -> None:
        """Give all members of a quorum of several services the same `state`."""
        for name, written in self._scenario.applications.items():
            if isinstance(written.state, Quorum):
                names = (*written.state.quorum, name)
                members = {one.name: one for name in names for one in self._services.meant(name)}
                state = written.state.model_copy(update={"quorum": tuple(members)})
                for member in members.values():
                    if self._application(member).state not in ("none", "volume"):
                        self._change(member, "state", state)

    def _add_state(self, service: KnownService) -> None:
        mounts = [
            mount
            for spec in service.versions
            for mount in spec.task.container.mounts
            if mount.source and not mount.read_only
        ]
        places = [f"volume {one.source}" for one in mounts if one.kind in ("volume", "cluster")]
        for_data = [one for one in mounts if DATA_FOLDER.search(one.target)]
        places += [f"folder {folder}" for folder in node_data(for_data).folders]
        if places and self._application(service).state is None:
            self._set(service, "state", "volume", "volume", f"it writes to the {places[0]}")
