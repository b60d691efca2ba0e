"""Checks the host names in a service's settings that stand for no service, or for several."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from simswarm.audits.checks.deploy import DeployWeakness
from simswarm.audits.checks.reachability import list_call_assumptions
from simswarm.audits.experiments.probe import Probe, build_placeholder
from simswarm.audits.experiments.setup import Setup
from simswarm.audits.experiments.transition import Transition
from simswarm.audits.experiments.weakness import Weakness
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.scenario.host_names import CONFIGURATION, Mention
from simswarm.scenario.model.applications import Application
from simswarm.scenario.programs.inference import find_used_hosts
from simswarm.scenario.programs.reachability import find_required_hosts, find_unknown_hosts
from simswarm.scenario.programs.routes import list_guard_mentions
from simswarm.scenario.programs.services import KnownService, Services
from simswarm.swarm.base.words import join_names
from simswarm.swarm.model.networks import extract_service_name

_DECLARE_CALLS = "if that is intended, list the real calls under applications.SERVICE.calls"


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
                is_omitted = extract_service_name(mention.host) in audit_input.omitted_names
                if mention.host.lower() not in nodes and not is_omitted:
                    yield caller, mention


def _list_unknown_proxy_hosts(audit_input: AuditInput) -> list[tuple[KnownService, Mention]]:
    """Return each proxy with an upstream or a guard that names no service."""
    unknown = list_unknown_hosts(audit_input)
    return [(proxy, mention) for proxy, mention in unknown if mention.place == CONFIGURATION]


def _report_unknown_host(proxy: KnownService, mention: Mention) -> Weakness:
    return Weakness(
        "unreachable",
        f"{proxy.name} can't reach {mention.host}, so every call fails",
        f"no service or alias has that name ({mention.evidence})",
        assumptions=list_call_assumptions(proxy, mention.host, is_declared=False),
        subjects=(mention.host,),
    )


def list_unknown_host_probes(setup: Setup) -> Iterator[Probe]:
    """Yield a probe for each host of a proxy that neither its stack nor another one provides."""
    for proxy, mention in _list_unknown_proxy_hosts(setup.audit_input):
        if proxy.may_reach_other_stacks:
            continue
        name, event = build_placeholder(mention.host)
        expectation = {"availability": {"service": proxy.name, "max_downtime": "0s"}}
        yield Probe(
            service=proxy.name,
            description=f"the calls of {proxy.name} to {mention.host}",
            weakness=_report_unknown_host(proxy, mention)._replace(expectation=expectation),
            fix_description="correct the name, or audit the stack of that service too",
            events=(event,),
            applications={proxy.name: {"calls": [name], "resolve": "always"}},
        )


def describe_foreign_hosts(setup: Setup, reported: Collection[str | None]) -> Iterator[str]:
    """Yield a note for each host of a proxy that only another stack can provide.

    `reported` are the services that have an `unreachable` finding.
    """
    for proxy, mention in _list_unknown_proxy_hosts(setup.audit_input):
        if proxy.may_reach_other_stacks and proxy.name not in reported:
            yield (
                f"assumed that another stack has a service {mention.host}: {proxy.name} needs it, "
                "but no audited service has that name; correct the name, or audit that stack too"
            )


def describe_ambiguous_hosts(setup: Setup) -> Iterator[str]:
    """Yield a note for each needed name that several stacks give to a service."""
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
                    f"assumed that {caller.name} reaches {meant.name} as '{host}', but {names} "
                    "share that name on its networks; use the full name, or separate networks"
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
        guards = list_guard_mentions(before, services, services)
        # The new settings come first: if the old version resolved them, the name itself is gone.
        calls = (
            _BrokenCall(caller, mention if is_unchanged else unknown, callee, is_unchanged)
            for spec, is_unchanged in ((caller.spec, True), (before.spec, False))
            for mention in (*find_used_hosts(before, spec, services), *guards)
            if mention.setting == unknown.setting
            for callee in services.resolve_from_caller(mention.host, before)
        )
        if call := next(calls, None):
            yield call


def check_lost_hosts(
    old: AuditInput, new: AuditInput, transition: Transition
) -> tuple[list[DeployWeakness], list[str]]:
    """Return the weaknesses and "not checked" lines for hosts that only the old version resolves.

    `old` and `new` are the complete stacks, including the services that `transition` omits.
    """
    weaknesses = []
    unchecked = []
    for caller, mention, callee, is_host_unchanged in _find_broken_calls(old, new, transition):
        if not (is_host_unchanged or _is_cut_off(caller, mention, callee, transition)):
            continue
        if caller.name not in transition.changes or callee.name not in transition.old.profiles:
            unchecked.append(f"whether {_describe_lookup(caller, mention, callee)}")
            continue
        weakness = Weakness(
            "unreachable",
            f"{caller.name} can't reach {mention.host}, so every call fails",
            f"the new version has no service or alias of that name ({mention.evidence})",
            mention.stack_keys,
            assumptions=list_call_assumptions(caller, mention.host, is_declared=False),
            subjects=(mention.host,),
        )
        advice = f"use the new name, or keep {mention.host} as a network alias"
        if not is_host_unchanged:
            host = f"the host in {mention.place}" if mention.is_redacted else mention.host
            weakness = weakness._replace(
                message=f"{caller.name} can't reach {host}, so every call fails",
                cause=f"it names no service, but the old version named {callee.name}",
            )
            advice = f"correct the name; {_DECLARE_CALLS}"
        weaknesses.append(DeployWeakness(caller.name, weakness, advice))
    for proxy, mention in _find_misspelled_upstreams(old, new, transition):
        weakness = _report_unknown_host(proxy, mention)
        weaknesses.append(DeployWeakness(proxy.name, weakness, "correct the name"))
    weaknesses += _check_guessed_callees(transition)
    return weaknesses, unchecked


def _is_cut_off(
    caller: KnownService, mention: Mention, callee: KnownService, transition: Transition
) -> bool:
    """Return True if a changed host can't be meant for anything but a service that stays."""
    stays = any(change.before.name == callee.name for change in transition.changes.values())
    # The upstreams of a proxy have a check of their own.
    return stays and mention.place != CONFIGURATION and not caller.is_on_external_network


def _check_guessed_callees(transition: Transition) -> Iterator[DeployWeakness]:
    """Yield a weakness for each guessed callee of the old version that is now out of reach.

    Only services on a common network are guessed, so the new version's guess silently omits it.
    """
    services = transition.new.services.by_name
    new_names = {change.before.name: name for name, change in transition.changes.items()}
    for name, change in transition.changes.items():
        still_guessed = {guess.is_route for guess in change.after.guesses}
        for guess in change.before.guesses:
            callees = [new_names[callee] for callee in guess.callees if callee in new_names]
            lost = [
                callee for callee in callees if not services[name].shares_network(services[callee])
            ]
            if not lost or guess.is_route not in still_guessed:
                continue
            weakness = Weakness(
                "unreachable",
                f"{name} can't reach {', '.join(lost)}, so every call fails",
                f"the services no longer share a network, and {name} is assumed to need "
                f"{join_names(lost)}, because {guess.reason}",
                ("networks",),
                assumptions=list_call_assumptions(services[name], lost[0], is_declared=False),
                subjects=tuple(lost),
            )
            advice = f"attach the services to a common network; {_DECLARE_CALLS}"
            yield DeployWeakness(name, weakness, advice)


def _list_proxy_hosts(proxy: KnownService, services: Services) -> set[str]:
    guards = list_guard_mentions(proxy, services, services)
    return {mention.host for mention in (*services.list_upstream_mentions(proxy), *guards)}


def _find_misspelled_upstreams(
    old: AuditInput, new: AuditInput, transition: Transition
) -> Iterator[tuple[KnownService, Mention]]:
    """Yield each host that is new in a proxy's configuration, and that names no service.

    On an external network, it may be a further site from another stack, unless it replaces a site.
    """
    old_services, new_services = Services(old.scenario), Services(new.scenario)
    for proxy, mention in _list_unknown_proxy_hosts(new):
        change = transition.changes.get(proxy.name)
        if change is None:
            continue
        before = old_services.by_name[change.before.name]
        old_hosts = _list_proxy_hosts(before, old_services)
        new_hosts = _list_proxy_hosts(proxy, new_services)
        has_lost_site = any(map(old_services.find_by_name_or_alias, old_hosts - new_hosts))
        if mention.host not in old_hosts and (has_lost_site or not proxy.is_on_external_network):
            yield proxy, mention


def describe_new_hosts(old: AuditInput, new: AuditInput, transition: Transition) -> Iterator[str]:
    """Yield a note for each setting whose new host may be a service of another stack."""
    for caller, mention, callee, is_host_unchanged in _find_broken_calls(old, new, transition):
        if not (is_host_unchanged or _is_cut_off(caller, mention, callee, transition)):
            yield f"assumed that {_describe_lookup(caller, mention, callee)}"


def _describe_lookup(caller: KnownService, mention: Mention, callee: KnownService) -> str:
    host = f"the host in {mention.place}" if mention.is_redacted else mention.evidence
    return (
        f"{caller.name} can resolve {host}: it names no service, but the old version named "
        f"{callee.name}; {_DECLARE_CALLS}"
    )
