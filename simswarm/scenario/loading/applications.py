"""Validates a scenario's `applications`, and the names and proxies of its flows.

This module reports errors E180 to E183 and warnings W230 to W233. `networks.py` checks that a flow
can reach its port (W216).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.host_names import CONFIGURATION, Mention
from simswarm.scenario.loading.proxy_files import index_services
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.model import Flow
from simswarm.scenario.model.applications import ANY_NETWORK, Application, Quorum
from simswarm.scenario.programs.containers import forecast_service
from simswarm.scenario.programs.inference import (
    InferenceResult,
    find_flow_targets,
    find_shortest_path,
    find_used_hosts,
    infer_applications,
    runs_applications,
)
from simswarm.scenario.programs.reachability import find_unreachable_hosts
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.worlds.sim.traffic.requests import BY_PORT

COMMON_NETWORK_HINT = "attach both services to a common network"


class _ServiceDependency(NamedTuple):
    """A reference to a service in another service's `calls` or `needs`."""

    caller: KnownService
    name: str
    path: Path

    @property
    def is_listed_in_needs(self) -> bool:
        return self.path[2] == "needs"

    def report(self, reading: Reading, code: str, message: str, hint: str) -> Problem:
        return reading.document.problem(code, message, self.path, hint, key=self.is_listed_in_needs)


def find_application_errors(reading: Reading) -> list[Problem]:
    """Return the errors of a scenario's applications and flows."""
    scenario = reading.scenario
    problems = list(_find_duplicate_flow_names(reading))
    has_names = scenario.applications or any(flow.through for flow in scenario.traffic)
    if has_names and not reading.is_incomplete:
        services = Services(scenario)
        problems += _find_unknown_names(reading, services)
        problems += _find_unknown_networks(reading, services)
        problems += _find_cycles(reading, services, use_needs=False)
        problems += _check_quorums(reading, services)
        for index, flow in enumerate(scenario.traffic):
            problems += _check_proxy(reading, flow, services, ("traffic", index, "through"))
    return problems


def lint_applications(reading: Reading) -> Iterator[Problem]:
    """Yield the warnings about a scenario's applications and flows."""
    scenario = reading.scenario
    # A quorum's members matter to `availability` even without requests.
    has_quorum = any(
        written.state == "quorum" or isinstance(written.state, Quorum)
        for written in scenario.applications.values()
    )
    if reading.is_incomplete or not (runs_applications(scenario) or has_quorum):
        return
    services = Services(scenario)
    inferred = infer_applications(scenario)
    yield from _find_unreachable_calls(reading, services)
    yield from _find_disconnected_proxies(reading, inferred, services)
    yield from _find_ambiguous_names(reading, inferred, services)
    yield from _find_cycles(reading, services, use_needs=True)
    yield from _find_ineffective_needs(reading, services)
    yield from _find_calls_to_every_member(reading, inferred, services)
    yield from _find_unresolvable_hosts(reading, inferred, services)


def lint_unreachable_hosts(stack: LoadedStack) -> Iterator[Problem]:
    """Yield a warning for each service that needs a name which it can't resolve.

    This is for a stack file without a scenario, in which nothing says which calls matter.
    """
    if stack.has_errors:
        return
    services = index_services((stack,), None)
    for caller in services:
        hosts = {mention.host: mention for mention in find_unreachable_hosts(caller, services)}
        for mention in hosts.values():
            yield _report_unresolvable_host(stack, caller.name, mention, COMMON_NETWORK_HINT)


def _report_unresolvable_host(
    stack: LoadedStack, caller: str, mention: Mention, hint: str
) -> Problem:
    message = f"'{mention.host}' shares no network with '{caller}' ({mention.evidence})"
    path = stack.path(caller, *mention.stack_keys)
    return stack.document.problem("W230", message, path, hint, key=True)


def _list_references(
    applications: Mapping[str, Application], services: Services
) -> Iterator[_ServiceDependency]:
    for name, application in applications.items():
        if caller := services.by_name.get(name):
            path: Path = ("applications", name)
            for index, call in enumerate(application.calls or ()):
                if call.to is not None:
                    yield _ServiceDependency(caller, call.to, (*path, "calls", index))
                for number, alternative in enumerate(call.any_of or ()):
                    yield _ServiceDependency(
                        caller, alternative, (*path, "calls", index, "any_of", number)
                    )
            for need in application.needs:
                yield _ServiceDependency(caller, need, (*path, "needs", need))


# ── errors ───────────────────────────────────────────────────────────────────────────────────


def _find_duplicate_flow_names(reading: Reading) -> Iterator[Problem]:
    names = [flow.name for flow in reading.scenario.traffic]
    for index in range(len(names)):
        yield from reading.find_name_conflict("flow", names, ("traffic", index, "name"))


def _report_unknown_service(
    reading: Reading, name: str, services: Services, path: Path, *, is_key: bool = False
) -> Problem:
    known = list(services.by_name)
    listed = f"services: {', '.join(known[:6])}{', …' if len(known) > 6 else ''}"
    hint = did_you_mean(name, services.aliases) or (listed if known else "there are no services")
    if port := name.partition(":")[2]:
        hint = f"write the service name without the port ':{port}'"
    message = f"there is no service or alias '{name}'"
    return reading.document.problem("E180", message, path, hint, key=is_key)


def _find_unknown_names(reading: Reading, services: Services) -> Iterator[Problem]:
    for name in reading.scenario.applications:
        path: Path = ("applications", name)
        if not services.find_by_name_or_alias(name):
            yield _report_unknown_service(reading, name, services, path, is_key=True)
        elif name not in services.by_name:
            matches = services.find_by_name_or_alias(name)
            hint = f"write {' or '.join(service.name for service in matches)}"
            yield reading.document.problem(
                "E180", f"'{name}' is an alias, not a service name", path, hint, key=True
            )
    for use in _list_references(reading.scenario.applications, services):
        if not services.find_by_name_or_alias(use.name):
            yield _report_unknown_service(
                reading, use.name, services, use.path, is_key=use.is_listed_in_needs
            )


def _find_unknown_networks(reading: Reading, services: Services) -> Iterator[Problem]:
    networks = sorted({network for service in services for network in service.names})
    ingress = [service.ingress for service in services]
    for name, application in reading.scenario.applications.items():
        wanted = application.resolve and application.resolve.network
        if wanted and not services.match_network(wanted, [*networks, *ingress, ANY_NETWORK]):
            hint = (
                did_you_mean(wanted, networks) or f"one of: {', '.join([*networks, ANY_NETWORK])}"
            )
            path = ("applications", name, "resolve", "network")
            yield reading.document.problem(
                "E183", f"no service uses a network '{wanted}'", path, hint
            )


def _find_cycles(reading: Reading, services: Services, *, use_needs: bool) -> Iterator[Problem]:
    """Yield an error for each cycle in `calls`, or a warning for each cycle in `needs`.

    `use_needs` selects the `needs` graph instead of the `calls` graph.
    """
    graph: dict[str, list[str]] = {}
    for use in _list_references(reading.scenario.applications, services):
        if use.is_listed_in_needs != use_needs:
            continue
        caller = use.caller.name
        callees = [service.name for service in services.resolve_from_caller(use.name, use.caller)]
        return_path = next(
            filter(None, (find_shortest_path(graph, callee, caller) for callee in callees)), None
        )
        if return_path is None:
            graph.setdefault(caller, []).extend(callees)
            continue
        cycle = " → ".join((caller, *return_path))
        if use_needs:
            hint = "these services may never start; remove one of the `needs` entries"
            yield use.report(reading, "W232", f"services need each other: {cycle}", hint)
        else:
            hint = "remove the call that is not triggered by client requests"
            if len(return_path) == 1:
                hint = "for replicas that need each other, write state: quorum"
            yield use.report(reading, "E181", f"calls form a cycle: {cycle}", hint)


def _check_quorums(reading: Reading, services: Services) -> Iterator[Problem]:
    groups: dict[str, tuple[str, set[str]]] = {}
    """By member: the service whose `state` names it, and all members."""
    for name, application in reading.scenario.applications.items():
        state = application.state
        path = ("applications", name, "state")
        if name not in services.by_name or state in (None, "none", "volume"):
            continue
        members = [services.by_name[name]]
        for index, member in enumerate(state.quorum if isinstance(state, Quorum) else ()):
            members += services.find_preferring_exact_name(member)
            if not services.find_preferring_exact_name(member):
                yield _report_unknown_service(reading, member, services, (*path, "quorum", index))
        if job := next((service for service in members if service.is_job), None):
            message = f"the job '{job.name}' can't be a member of a quorum"
            yield reading.document.problem(
                "E182",
                message,
                path,
                "a job's tasks exit when they finish; use a replicated service",
            )
        names = {service.name for service in members}
        for member in sorted(names):
            first, others = groups.setdefault(member, (name, names))
            if others != names:
                message = f"the quorums of '{first}' and '{name}' share '{member}', but differ"
                yield reading.document.problem(
                    "E182",
                    message,
                    path,
                    "list the same members in both quorums, or define the quorum only once",
                )
                break


def _check_proxy(reading: Reading, flow: Flow, services: Services, path: Path) -> Iterator[Problem]:
    if flow.through is None:
        return
    meant = services.find_preferring_exact_name(flow.through)
    if not meant:
        yield _report_unknown_service(reading, flow.through, services, path)
        return
    proxy = meant[0]
    if len(meant) > 1:
        hint = f"write {' or '.join(service.name for service in meant)}"
        yield reading.document.problem(
            "E182", f"several services have the alias '{flow.through}'", path, hint
        )
    elif flow.service is not None and find_flow_targets(flow, services) == [proxy]:
        hint = "set `to` to the service behind the proxy, or remove `through`"
        yield reading.document.problem("E182", f"'{proxy.name}' can't be its own proxy", path, hint)
    elif flow.via in BY_PORT and not proxy.ports:
        hint = 'publish a port on the proxy, such as ports: ["80:80"]'
        yield reading.document.problem(
            "E182", f"the proxy '{proxy.name}' publishes no port", path, hint
        )


# ── warnings ─────────────────────────────────────────────────────────────────────────────────


def _find_unreachable_calls(reading: Reading, services: Services) -> Iterator[Problem]:
    """Yield a warning for each explicit call or need whose target is unreachable."""
    scenario = reading.scenario
    for use in _list_references(scenario.applications, services):
        callees = services.resolve_from_caller(use.name, use.caller)
        specs = [spec for callee in callees for spec in callee.versions]
        if services.find_by_name_or_alias(use.name) and not callees:
            message = f"'{use.name}' shares no network with '{use.caller.name}'"
            yield use.report(reading, "W230", message, COMMON_NETWORK_HINT)
        elif specs and not any(forecast_service(spec, scenario).is_server for spec in specs):
            image = specs[0].task.container.image
            hint = f"'{image}' has listen: never"
            if scenario.image(image).listen is None:
                hint = (
                    f"its command starts no server; for a placeholder, set `listen` for '{image}'"
                )
            yield use.report(reading, "W230", f"'{use.name}' accepts no connections", hint)


def _find_disconnected_proxies(
    reading: Reading, inferred: InferenceResult, services: Services
) -> Iterator[Problem]:
    for index, flow in enumerate(inferred.flows):
        proxy = services.by_name.get(flow.through or "")
        for target in find_flow_targets(flow, services):
            if proxy is not None and not proxy.shares_network(target):
                message = f"'{target.name}' shares no network with the proxy '{proxy.name}'"
                yield reading.document.problem(
                    "W230", message, ("traffic", index, "to"), COMMON_NETWORK_HINT
                )


def _find_unresolvable_hosts(
    reading: Reading, inferred: InferenceResult, services: Services
) -> Iterator[Problem]:
    """Yield a warning for each host name in the initial stacks that its container can't resolve."""
    applications = reading.scenario.applications
    for stack in reading.stacks[: len(reading.scenario.stack)]:
        for spec in stack.services:
            caller = services.by_name.get(spec.name)
            if caller is None:
                continue  # An unreadable initial stack leaves its place to the stack of an event.
            if spec.name in applications and applications[spec.name].calls is not None:
                continue
            calls = inferred.applications.get(spec.name, Application()).calls or ()
            used = {mention.host: mention for mention in find_used_hosts(caller, spec, services)}
            for host, mention in used.items():
                if caller not in services.find_by_name_or_alias(
                    host
                ) and not services.resolve_from_caller(host, caller):
                    hint = f"no call is inferred; {COMMON_NETWORK_HINT}"
                    if mention.place == CONFIGURATION or any(host in call.names for call in calls):
                        hint = (
                            f"requests will fail; {COMMON_NETWORK_HINT}, or set `calls` explicitly"
                        )
                    yield _report_unresolvable_host(stack, spec.name, mention, hint)


def _find_ambiguous_names(
    reading: Reading, inferred: InferenceResult, services: Services
) -> Iterator[Problem]:
    """Yield a warning for each referenced name that several services share on one network."""
    explicit_paths = [use.path for use in _list_references(reading.scenario.applications, services)]
    # an inferred call has no place in the file
    cause: Path = ("traffic",) if reading.scenario.traffic else ("applications",)
    used = [
        (
            use.name,
            services.resolve_from_caller(use.name, use.caller),
            use.path if use.path in explicit_paths else cause,
        )
        for use in _list_references(inferred.applications, services)
    ]
    used += [
        (flow.service, services.find_by_name_or_alias(flow.service), ("traffic", index, "to"))
        for index, flow in enumerate(inferred.flows)
        if flow.service is not None and (flow.through or flow.via not in BY_PORT)
    ]
    for name, owners, path in used:
        for network in dict.fromkeys(network for owner in owners for network in owner.names):
            sharing = [owner.name for owner in owners if owner.has_name(name, network)]
            if len(sharing) > 1 and not set(sharing) <= set(
                _get_quorum_members(inferred, sharing[0])
            ):
                message = f"{' and '.join(sharing)} share the name '{name}' on '{network}'"
                hint = "requests can reach any of them; if that is not intended, use a service name"
                yield reading.document.problem("W231", message, path, hint)
                break


def _find_ineffective_needs(reading: Reading, services: Services) -> Iterator[Problem]:
    for use in _list_references(reading.scenario.applications, services):
        health = use.caller.spec.task.container.health
        effect = reading.scenario.applications[use.caller.name].needs.get(use.name)
        if (
            use.is_listed_in_needs
            and effect == "unhealthy"
            and health is not None
            and health.is_off
        ):
            message = f"'{use.caller.name}' can't become unhealthy: its health check is disabled"
            yield use.report(
                reading, "W232", message, "enable the health check, or change 'unhealthy' to 'exit'"
            )


def _find_calls_to_every_member(
    reading: Reading, inferred: InferenceResult, services: Services
) -> Iterator[Problem]:
    """Yield a warning for each service that is assumed to call several members of one quorum."""
    written = reading.scenario.applications
    for name, application in inferred.applications.items():
        if name in written and written[name].calls is not None:
            continue
        called: dict[tuple[str, ...], list[tuple[str, ...]]] = {}
        for call in application.calls or ():
            callees = services.resolve_from_caller(call.names[0], services.by_name[name])
            if callees and (quorum := _get_quorum_members(inferred, callees[0].name)):
                called.setdefault(quorum, []).append(call.names)
        for groups in called.values():
            if len(groups) > 1:
                each = ", ".join(" or ".join(names) for names in groups)
                listed = ", ".join(host for names in groups for host in names)
                message = f"'{name}' is assumed to need each of {each}"
                hint = f"if any one is sufficient, write {{any_of: [{listed}]}} in {name}'s calls"
                yield reading.document.problem("W233", message, ("applications",), hint, key=True)


def _get_quorum_members(inferred: InferenceResult, service: str) -> tuple[str, ...]:
    """Return the members of the multi-service quorum that a service belongs to, if any."""
    state = inferred.applications.get(service, Application()).state
    return state.quorum if isinstance(state, Quorum) else ()
