"""Checks the host names in a service's settings that stand for no service, or for several."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from itertools import chain
from string import digits
from typing import NamedTuple

from simswarm.analysis.audit.checks.deploy import DeployWeakness
from simswarm.analysis.audit.checks.reachability import list_call_assumptions
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.transition import Transition
from simswarm.analysis.audit.experiments.weakness import Weakness
from simswarm.analysis.audit.inputs.audit_input import AuditInput
from simswarm.scenario.host_names import Mention, find_host_mentions
from simswarm.scenario.inference import find_service_references, find_used_hosts
from simswarm.scenario.model.applications import Application
from simswarm.scenario.reachability import find_required_hosts, find_unknown_hosts
from simswarm.scenario.service_data import find_service_data, list_settings
from simswarm.scenario.services import KnownService, Services
from simswarm.swarm.model.networks import extract_service_name
from simswarm.worlds.sim.machine.known_images import KnownImage, find_known_image

_LOOPBACK = ("localhost", "127.0.0.1")
_CONFIGURATION = re.compile(r"/etc/|conf|\.(cnf|ya?ml|toml)\b")
"""The signs of a configuration file, in which a server may set any port."""
_DATABASE_HOST = re.compile(r"(?i).*(DB|DATABASE|PG|POSTGRES|MYSQL)_*HOST")


class _BrokenCall(NamedTuple):
    """A setting whose host resolved in the old version, but names no service in the new one."""

    caller: KnownService
    mention: Mention
    """The host in the new version."""
    callee: KnownService
    """The service that the setting named in the old version."""
    is_host_unchanged: bool


def _get_declared_hosts(audit_input: AuditInput, caller: KnownService) -> list[str] | None:
    calls = audit_input.scenario.applications.get(caller.name, Application()).calls
    return None if calls is None else [name for call in calls for name in call.names]


def list_unknown_hosts(audit_input: AuditInput) -> Iterator[tuple[KnownService, Mention]]:
    """Yield each service with a single-label host that it needs, but that nothing declares."""
    services = Services(audit_input.scenario)
    nodes = {node.name.lower() for node in audit_input.scenario.cluster.machines}
    for caller in services:
        if _get_declared_hosts(audit_input, caller) is None:
            for mention in find_unknown_hosts(caller, services):
                if mention.host.lower() not in nodes:
                    yield caller, mention


def find_intended_name(mention: Mention, caller: KnownService, services: Services) -> str | None:
    """Return the name or alias of another service that an unknown host seems to be meant for."""
    names = {
        name
        for service in services
        if service.name != caller.name
        for name in (service.short_name.lower(), *chain.from_iterable(service.names.values()))
    }
    for name in sorted(names):
        if _is_misspelling(mention.host.lower(), name):
            return name
    for service in services:
        is_neighbor = service.stack == caller.stack or service.shares_network(caller)
        if service.name != caller.name and is_neighbor and _is_meant(mention, service, services):
            return service.short_name if service.stack == caller.stack else service.name
    return None


def _is_meant(mention: Mention, service: KnownService, services: Services) -> bool:
    """Return True if a host is named after a service's server program, or fits an unused one."""
    data = find_service_data(service.name, service.spec.task.container, None)
    image = data.image
    if not data.runs_server or image.holds in (None, "nothing"):
        return False
    programs = (name.rpartition("/")[2] for name in image.names)
    if mention.host.lower() in (*programs, *image.protocols):
        return True
    has_port = image.port is not None and mention.address.endswith(f":{image.port}")
    has_scheme = _has_scheme_of(mention, image)
    has_key = image.holds == "database" and bool(_DATABASE_HOST.fullmatch(mention.place))
    is_loopback = mention.host.lower() in _LOOPBACK
    return (has_port or has_scheme or (has_key and is_loopback)) and not _has_clients(
        service, services
    )


def _has_clients(server: KnownService, services: Services) -> bool:
    """Return True if an application refers to a server; exporters and backups don't count."""
    for service in services:
        image = find_known_image(service.spec.task.container.image)
        is_tool = image.is_tool or image.calls_nothing or "backup" in service.short_name
        if service is not server and not is_tool:
            for mention in find_service_references(service.spec, services):
                if server in services.find_meant_by_caller(mention.host, service):
                    return True
    return False


def _is_misspelling(host: str, name: str) -> bool:
    """Return True if two names differ by one added, dropped, replaced or transposed character."""
    if host.rstrip(digits) == name.rstrip(digits):
        return False  # Next to a service db1, the host db2 is most likely another server.
    while host and name and host[0] == name[0]:
        host, name = host[1:], name[1:]
    is_transposed = host[:2] == name[:2][::-1] and host[2:] == name[2:]
    return is_transposed or host[1:] in (name, name[1:]) or host == name[1:]


def describe_misspelled_hosts(
    audit_input: AuditInput, reported: Collection[tuple[str, str]] = ()
) -> Iterator[str]:
    """Yield a "not checked" line for each unknown host that seems to be meant for a service.

    `reported` has the (caller, host) pairs that the comparison with an old version reports already.
    """
    services = Services(audit_input.scenario)
    places: dict[tuple[str, str], list[str]] = {}
    for caller, mention in list_unknown_hosts(audit_input):
        if mention.is_redacted or (caller.name, mention.host) in reported:
            continue
        if name := find_intended_name(mention, caller, services):
            places.setdefault((mention.host, name), []).append(f"{mention.place} of {caller.name}")
    for (host, name), uses in places.items():
        yield (
            f"whether '{host}' resolves ({', '.join(uses)}): it names no service; did you mean "
            f"'{name}'? If not, list the real calls under applications.SERVICE.calls"
        )


def describe_loopback_hosts(audit_input: AuditInput) -> Iterator[str]:
    """Yield a "not checked" line for each service that looks for an unused server on localhost."""
    services = Services(audit_input.scenario)
    for caller in services:
        container = caller.spec.task.container
        has_own_server = find_known_image(container.image).holds in ("database", "store")
        is_declared = _get_declared_hosts(audit_input, caller) is not None
        if has_own_server or is_declared or not caller.names:  # the latter: on the host network
            continue
        for mention in find_host_mentions(container):
            if mention.host.lower() not in _LOOPBACK:
                continue
            servers = (
                service
                for service in services
                if service.stack == caller.stack and _is_meant(mention, service, services)
            )
            if server := next(servers, None):
                yield (
                    f"whether {caller.name} reaches {server.name} ({mention.evidence}): in a "
                    f"container, that is the container itself; did you mean '{server.short_name}'?"
                )
                break


def describe_unusual_ports(audit_input: AuditInput) -> Iterator[str]:
    """Yield a "not checked" line for each call to a well-known server on a port that it lacks."""
    services = Services(audit_input.scenario)
    for caller in services:
        if _get_declared_hosts(audit_input, caller) is not None:
            continue
        for mention in find_required_hosts(caller, services):
            for server in services.resolve_from_caller(mention.host, caller):
                if port := _find_missed_default_port(mention, server):
                    yield (
                        f"whether {caller.name} reaches {server.name} ({mention.evidence}): its "
                        f"default port is {port}, and none of its settings names this one"
                    )


def _find_missed_default_port(mention: Mention, server: KnownService) -> int | None:
    """Return a server's default port if an address is meant for it, but has another number."""
    container = server.spec.task.container
    data = find_service_data(server.name, container, None)
    default, port = data.image.port, mention.address.rpartition(":")[2]
    if default is None or not data.runs_server or not port.isdecimal() or int(port) == default:
        return None
    settings = " ".join((*list_settings(container), *container.command, *container.args))
    if port in settings or container.configs or _CONFIGURATION.search(settings):
        return None
    # Any other address may be for another interface of the server, such as its metrics.
    is_for_clients = _has_scheme_of(mention, data.image) or abs(int(port) - default) < 10
    return default if is_for_clients else None


def _has_scheme_of(mention: Mention, image: KnownImage) -> bool:
    # A scheme can have several parts, as in `jdbc:postgresql` and `postgresql+asyncpg`.
    parts = re.split("[+:]", mention.address.lower().rpartition("://")[0])
    return any(part in image.protocols for part in parts)


def describe_ambiguous_hosts(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each needed name that several stacks give to a service."""
    services = setup.services
    for caller in services:
        hosts = _get_declared_hosts(setup.audit_input, caller)
        if hosts is None:
            hosts = [mention.host for mention in find_required_hosts(caller, services)]
        for host in dict.fromkeys(hosts):
            owners = services.resolve_from_caller(host, caller)
            # Swarm adds the short name by itself, whereas a common alias is deliberate.
            is_implicit = any(
                owner.short_name.lower() == extract_service_name(host) for owner in owners
            )
            if is_implicit and len({owner.stack for owner in owners}) > 1:
                names = " and ".join(owner.name for owner in owners)
                meant = services.find_meant_by_caller(host, caller)[0]
                yield (
                    f"which service {caller.name} reaches as '{host}': {names} share that name "
                    f"on its networks; use a full name such as {meant.name}, or separate networks"
                )


def _find_broken_calls(
    old: AuditInput, new: AuditInput, transition: Transition
) -> Iterator[_BrokenCall]:
    services = Services(old.scenario)
    for caller, unknown in list_unknown_hosts(new):
        change = transition.changes.get(caller.name)
        before = services.by_name.get(caller.name if change is None else change.before.name)
        if before is None:
            continue
        # The new settings come first: if the old version resolved them, the name itself is gone.
        calls = (
            _BrokenCall(caller, mention if is_unchanged else unknown, callee, is_unchanged)
            for spec, is_unchanged in ((caller.spec, True), (before.spec, False))
            for mention in find_used_hosts(before, spec, services)
            if mention.setting == unknown.setting
            for callee in services.resolve_from_caller(mention.host, before)
        )
        if call := next(calls, None):
            yield call


def find_lost_hosts(
    old: AuditInput, new: AuditInput, transition: Transition
) -> frozenset[tuple[str, str]]:
    """Return the (caller, host) pairs that `check_lost_hosts` reports."""
    calls = _find_broken_calls(old, new, transition)
    return frozenset((call.caller.name, call.mention.host) for call in calls)


def check_lost_hosts(
    old: AuditInput, new: AuditInput, transition: Transition
) -> tuple[list[DeployWeakness], list[str]]:
    """Return the weaknesses and "not checked" lines for hosts that only the old version resolves.

    `old` and `new` are the complete stacks, including the services that `transition` omits.
    """
    weaknesses, doubts = [], []
    for caller, mention, callee, is_host_unchanged in _find_broken_calls(old, new, transition):
        is_simulated = caller.name in transition.changes and callee.name in transition.old.profiles
        if not (is_host_unchanged and is_simulated):
            host = f"the host in {mention.place}" if mention.is_redacted else mention.evidence
            doubts.append(
                f"whether {caller.name} can resolve {host}: it names no service, but the old "
                f"version named {callee.name}; if that is intended, list the real calls under "
                "applications.SERVICE.calls"
            )
            continue
        weakness = Weakness(
            "unreachable",
            f"{caller.name} can't reach {mention.host}, so every call fails",
            f"the new version has no service or alias of that name ({mention.evidence})",
            ("command",) if mention.place == "command" else ("environment",),
            assumptions=list_call_assumptions(caller, mention.host, is_declared=False),
            subjects=(mention.host,),
        )
        advice = f"use the new name, or keep {mention.host} as a network alias"
        weaknesses.append(DeployWeakness(caller.name, weakness, advice))
    return weaknesses, doubts
