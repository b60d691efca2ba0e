"""Checks `applications`, and the names and proxies of flows: errors E180 to E182, warnings W230 to
W233.

Not here: a flow's way to its port (`networks.py`, W216).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.inference import Inferred, find_used_hosts, flow_targets, infer, path_between
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import Application, Quorum
from simswarm.scenario.services import KnownService, Services
from simswarm.worlds.sim.traffic.requests import BY_PORT

_COMMON_NETWORK = "give both a network in common"


class _Finding(NamedTuple):
    code: str
    message: str
    path: Path
    hint: str
    is_key: bool = False


class _Use(NamedTuple):
    """A name under a service's `calls` or `needs`."""

    caller: KnownService
    name: str
    path: Path

    @property
    def is_need(self) -> bool:
        return self.path[2] == "needs"

    def finding(self, code: str, message: str, hint: str) -> _Finding:
        return _Finding(code, message, self.path, hint, self.is_need)


def application_errors(reading: Reading) -> list[Problem]:
    """Return the errors of a scenario's applications and flows."""
    scenario = reading.scenario
    found = list(_taken_flow_names(scenario))
    has_names = scenario.applications or any(flow.through for flow in scenario.traffic)
    if has_names and not reading.is_incomplete:
        services = Services(scenario)
        found += _unknown_names(scenario, services)
        found += _circles(scenario, services, of_needs=False)
        found += _wrong_quorums(scenario, services)
        for index, flow in enumerate(scenario.traffic):
            found += _wrong_proxy(flow, services, ("traffic", index, "through"))
    return [_problem(reading, one) for one in found]


def application_lints(reading: Reading) -> Iterator[Problem]:
    """Yield the warnings about a scenario's applications and flows."""
    scenario = reading.scenario
    if reading.is_incomplete or not (scenario.traffic or scenario.applications):
        return
    services, inferred = Services(scenario), infer(scenario)
    found = (
        *_unanswered(scenario, services),
        *_proxies_apart(inferred, services),
        *_shared_names(scenario, inferred, services),
        *_circles(scenario, services, of_needs=True),
        *_unchecked_needs(scenario, services),
        *_calls_to_each_member(scenario, inferred, services),
    )
    yield from (_problem(reading, one) for one in found)
    yield from _hosts_apart(reading, inferred, services)


def _problem(reading: Reading, one: _Finding) -> Problem:
    return reading.document.problem(one.code, one.message, one.path, one.hint, key=one.is_key)


def _uses(applications: Mapping[str, Application], services: Services) -> Iterator[_Use]:
    for name, application in applications.items():
        if caller := services.by_name.get(name):
            path: Path = ("applications", name)
            for index, call in enumerate(application.calls or ()):
                if call.to is not None:
                    yield _Use(caller, call.to, (*path, "calls", index))
                for number, one in enumerate(call.any_of or ()):
                    yield _Use(caller, one, (*path, "calls", index, "any_of", number))
            for need in application.needs:
                yield _Use(caller, need, (*path, "needs", need))


# ── errors ───────────────────────────────────────────────────────────────────────────────────


def _taken_flow_names(scenario: Scenario) -> Iterator[_Finding]:
    names = [flow.name for flow in scenario.traffic]
    for index, name in enumerate(names):
        if name is not None and names.index(name) < index:
            hint = f"flow number {names.index(name) + 1} of the file has it"
            yield _Finding("E122", f"the name '{name}' is taken", ("traffic", index, "name"), hint)


def _unknown(name: str, services: Services, path: Path, *, is_key: bool = False) -> _Finding:
    known = list(services.by_name)
    listed = f"services: {', '.join(known[:6])}{', …' if len(known) > 6 else ''}"
    hint = did_you_mean(name, services.aliases) or (listed if known else "there are no services")
    if port := name.partition(":")[2]:
        hint = f"write the name alone, without ':{port}'"
    return _Finding("E180", f"there is no service or alias '{name}'", path, hint, is_key)


def _unknown_names(scenario: Scenario, services: Services) -> Iterator[_Finding]:
    for name in scenario.applications:
        path: Path = ("applications", name)
        if not services.named(name):
            yield _unknown(name, services, path, is_key=True)
        elif name not in services.by_name:
            hint = f"write {' or '.join(one.name for one in services.named(name))}"
            yield _Finding("E180", f"'{name}' is not a service's own name", path, hint, is_key=True)
    for use in _uses(scenario.applications, services):
        if not services.named(use.name):
            yield _unknown(use.name, services, use.path, is_key=use.is_need)


def _circles(scenario: Scenario, services: Services, *, of_needs: bool) -> Iterator[_Finding]:
    """Yield each call, or each need, that closes a circle."""
    graph: dict[str, list[str]] = {}
    for use in _uses(scenario.applications, services):
        if use.is_need != of_needs:
            continue
        caller = use.caller.name
        callees = [one.name for one in services.resolved(use.name, use.caller)]
        way_back = next(filter(None, (path_between(graph, one, caller) for one in callees)), None)
        if way_back is None:
            graph.setdefault(caller, []).extend(callees)
            continue
        circle = " → ".join((caller, *way_back))
        if of_needs:
            hint = "none of them may ever come up; leave out one of the needs"
            yield use.finding("W232", f"services need each other: {circle}", hint)
        else:
            hint = "leave out the call that customers' requests don't cause"
            if len(way_back) == 1:
                hint = "for replicas that need each other, write state: quorum"
            yield use.finding("E181", f"calls form a circle: {circle}", hint)


def _wrong_quorums(scenario: Scenario, services: Services) -> Iterator[_Finding]:
    groups: dict[str, tuple[str, set[str]]] = {}
    """By member: the service whose `state` names it, and all members."""
    for name, application in scenario.applications.items():
        state, path = application.state, ("applications", name, "state")
        if name not in services.by_name or state in (None, "none", "volume"):
            continue
        members = [services.by_name[name]]
        for index, member in enumerate(state.quorum if isinstance(state, Quorum) else ()):
            members += services.meant(member)
            if not services.meant(member):
                yield _unknown(member, services, (*path, "quorum", index))
        if job := next((one for one in members if one.is_job), None):
            message = f"the job '{job.name}' can't be a member of a quorum"
            yield _Finding("E182", message, path, "its tasks end; use a replicated service")
        names = {one.name for one in members}
        for member in sorted(names):
            first, others = groups.setdefault(member, (name, names))
            if others != names:
                message = f"the quorums of '{first}' and '{name}' share '{member}', but differ"
                yield _Finding("E182", message, path, "list the same members, or list them once")
                break


def _wrong_proxy(flow: Flow, services: Services, path: Path) -> Iterator[_Finding]:
    if flow.through is None:
        return
    meant = services.meant(flow.through)
    if not meant:
        yield _unknown(flow.through, services, path)
        return
    proxy = meant[0]
    if len(meant) > 1:
        hint = f"write {' or '.join(one.name for one in meant)}"
        yield _Finding("E182", f"several services have the alias '{flow.through}'", path, hint)
    elif flow.service is not None and flow_targets(flow, services) == [proxy]:
        hint = "`to` is the service behind the proxy; or leave out `through`"
        yield _Finding("E182", f"'{proxy.name}' can't be its own proxy", path, hint)
    elif flow.via in BY_PORT and not proxy.ports:
        hint = 'requests enter by its port: give it ports: ["80:80"]'
        yield _Finding("E182", f"the proxy '{proxy.name}' publishes no port", path, hint)


# ── warnings ─────────────────────────────────────────────────────────────────────────────────


def _unanswered(scenario: Scenario, services: Services) -> Iterator[_Finding]:
    """Yield the written calls and needs that nothing can answer."""
    for use in _uses(scenario.applications, services):
        callees = services.resolved(use.name, use.caller)
        images = [spec.task.container.image for one in callees for spec in one.versions]
        if services.named(use.name) and not callees:
            message = f"'{use.name}' is on no network of '{use.caller.name}'"
            yield use.finding("W230", message, _COMMON_NETWORK)
        elif images and all(scenario.image(image).listen == "never" for image in images):
            hint = f"'{images[0]}' has listen: never"
            yield use.finding("W230", f"'{use.name}' accepts no connections", hint)


def _proxies_apart(inferred: Inferred, services: Services) -> Iterator[_Finding]:
    for index, flow in enumerate(inferred.flows):
        proxy = services.by_name.get(flow.through or "")
        for target in flow_targets(flow, services):
            if proxy is not None and not proxy.shares_network(target):
                message = f"'{target.name}' is on no network of the proxy '{proxy.name}'"
                yield _Finding("W230", message, ("traffic", index, "to"), _COMMON_NETWORK)


def _hosts_apart(reading: Reading, inferred: Inferred, services: Services) -> Iterator[Problem]:
    """Yield the host names in the first stacks that their containers can't resolve."""
    applications = reading.scenario.applications
    for stack in reading.stacks[: len(reading.scenario.stack)]:
        for spec in stack.services:
            caller = services.by_name[spec.name]
            if spec.name in applications and applications[spec.name].calls is not None:
                continue
            calls = inferred.applications.get(spec.name, Application()).calls or ()
            used = {mention.host: mention for mention in find_used_hosts(caller, spec, services)}
            for host, mention in used.items():
                if caller not in services.named(host) and not services.resolved(host, caller):
                    message = f"'{host}' is on no network of '{spec.name}' ({mention.evidence})"
                    hint = f"no call is inferred; {_COMMON_NETWORK}"
                    if any(host in call.names for call in calls):
                        hint = f"its requests will fail; {_COMMON_NETWORK}, or write its calls"
                    key = "command" if mention.place == "command" else "environment"
                    path = stack.path(spec.name, key)
                    yield stack.document.problem("W230", message, path, hint, key=True)


def _shared_names(scenario: Scenario, inferred: Inferred, services: Services) -> Iterator[_Finding]:
    """Yield the names in use that several services have on one network."""
    written = [use.path for use in _uses(scenario.applications, services)]
    # an inferred call has no place in the file
    cause: Path = ("traffic",) if scenario.traffic else ("applications",)
    used = [
        (
            use.name,
            services.resolved(use.name, use.caller),
            use.path if use.path in written else cause,
        )
        for use in _uses(inferred.applications, services)
    ]
    used += [
        (flow.service, services.named(flow.service), ("traffic", index, "to"))
        for index, flow in enumerate(inferred.flows)
        if flow.service is not None and (flow.through or flow.via not in BY_PORT)
    ]
    for name, owners, path in used:
        for network in dict.fromkeys(network for one in owners for network in one.names):
            sharing = [one.name for one in owners if one.has_name(name, network)]
            if len(sharing) > 1 and not set(sharing) <= set(_quorum(inferred, sharing[0])):
                message = f"{' and '.join(sharing)} share the name '{name}' on '{network}'"
                hint = "requests can reach any of them; if that isn't meant, use a service's name"
                yield _Finding("W231", message, path, hint)
                break


def _unchecked_needs(scenario: Scenario, services: Services) -> Iterator[_Finding]:
    for use in _uses(scenario.applications, services):
        health = use.caller.spec.task.container.health
        effect = scenario.applications[use.caller.name].needs.get(use.name)
        if use.is_need and effect == "unhealthy" and health is not None and health.is_off:
            message = f"'{use.caller.name}' never turns unhealthy: its health check is turned off"
            yield use.finding("W232", message, "give it a health check, or write exit")


def _calls_to_each_member(
    scenario: Scenario, inferred: Inferred, services: Services
) -> Iterator[_Finding]:
    """Yield the services for which calls to several members of one quorum were inferred."""
    for name, application in inferred.applications.items():
        if name in scenario.applications and scenario.applications[name].calls is not None:
            continue
        called: dict[tuple[str, ...], list[tuple[str, ...]]] = {}
        for call in application.calls or ():
            callees = services.resolved(call.names[0], services.by_name[name])
            if callees and (quorum := _quorum(inferred, callees[0].name)):
                called.setdefault(quorum, []).append(call.names)
        for groups in called.values():
            if len(groups) > 1:
                each = ", ".join(" or ".join(names) for names in groups)
                listed = ", ".join(one for names in groups for one in names)
                message = f"'{name}' is taken to need each of {each}"
                hint = f"if any of them will do, write {{any_of: [{listed}]}} in {name}'s calls"
                yield _Finding("W233", message, ("applications",), hint, is_key=True)


def _quorum(inferred: Inferred, service: str) -> tuple[str, ...]:
    """Return the members of a service's quorum, if that joins several services."""
    state = inferred.applications.get(service, Application()).state
    return state.quorum if isinstance(state, Quorum) else ()
