"""Guesses the likely ones among the possible needs of sites, for `init` and the audit.

Invariant: a guess must not invent an outage. A database or cache is guessed only for an application
of its own stack that calls none of its kind, and a guard only if it seems to handle sign-in.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import Call
from simswarm.scenario.programs.inference import InferenceResult, find_flow_targets
from simswarm.scenario.programs.possible_needs import PossibleNeed, PossibleNeeds, leads_to
from simswarm.scenario.programs.proxies import detect_proxy_program
from simswarm.scenario.programs.roles import list_name_words, suggests_sign_in
from simswarm.scenario.programs.routes import has_unknown_routes
from simswarm.scenario.programs.services import KnownService
from simswarm.scenario.programs.stores import is_helper
from simswarm.swarm.base.words import join_names
from simswarm.worlds.sim.machine.known_images import find_known_image

_STANDBY = re.compile(r"replica|slave|standby|secondary|spare|test")
"""Words in the name of a store that requests probably don't depend on."""


class GuessedNeeds(NamedTuple):
    """The possible needs of some sites, divided into the likely ones and the others."""

    inferred: InferenceResult
    """The flows and calls, including the guesses."""
    guesses: list[PossibleNeed]
    candidates: list[PossibleNeed]
    """The needs that remain possible with these calls."""

    def describe(self) -> Iterator[tuple[str, str]]:
        """Yield the name of each caller with what it is guessed to need, and what it may need."""
        for opening, needs in (
            ("a guess: {} needs", self.guesses),
            ("{} may need", self.candidates),
        ):
            callees: dict[tuple[str, str], dict[str, None]] = {}
            for caller, callee, gap in needs:
                reason = ", which nothing calls" if gap is None else f" ({gap.description})"
                callees.setdefault((caller.name, reason), {})[callee.name] = None
            for (name, reason), names in callees.items():
                yield name, f"{opening.format(name)} {join_names(names)}{reason}"


def guess_needs(
    scenario: Scenario, inferred: InferenceResult, services: Sequence[KnownService] = ()
) -> GuessedNeeds:
    """Add the likely calls for the requests of all flows, and for those to further `services`."""
    guesses: list[PossibleNeed] = []

    def add(needs: Iterable[PossibleNeed]) -> None:
        nonlocal inferred
        for need in list(needs):
            is_new = not any(need[:2] == guess[:2] for guess in guesses)
            if is_new and not leads_to(inferred, need.callee, need.caller):
                inferred = _add_call(inferred, need.caller.name, Call(to=need.callee.name))
                guesses.append(need)

    # Guards come first, because they may have a database too.
    add(_guess_guards(PossibleNeeds(scenario, inferred), inferred))
    finder = PossibleNeeds(scenario, inferred)
    add(_guess_stores(_list_needs(finder, inferred, services), finder, inferred, scenario))
    candidates = _list_needs(PossibleNeeds(scenario, inferred), inferred, services)
    return GuessedNeeds(inferred, guesses, candidates)


def _list_needs(
    finder: PossibleNeeds, inferred: InferenceResult, services: Sequence[KnownService]
) -> list[PossibleNeed]:
    groups = (*map(finder.list_for_flow, inferred.flows), *map(finder.list_for_service, services))
    return list(dict.fromkeys(need for needs in groups for need in needs))


def _add_call(inferred: InferenceResult, caller: str, call: Call) -> InferenceResult:
    application = inferred.get_application(caller)
    application = application.model_copy(update={"calls": (*(application.calls or ()), call)})
    sites = dict(inferred.sites)
    if caller in sites:
        own = sites[caller].items()
        sites[caller] = {to: site._replace(own_calls=(*site.own_calls, call)) for to, site in own}
    return replace(
        inferred, applications={**inferred.applications, caller: application}, sites=sites
    )


def _guess_guards(finder: PossibleNeeds, inferred: InferenceResult) -> Iterator[PossibleNeed]:
    """Yield the calls to the sign-in services that nothing is known to ask."""
    likely = {
        flow: [
            need
            for need in finder.list_for_flow(flow)
            if need.gap is not None and need.callee not in finder.called
            if suggests_sign_in(need.callee) and need.callee not in finder.stores
        ]
        for flow in inferred.flows
    }

    def guards_all_sites(need: PossibleNeed) -> bool:
        flows = (flow for flow in likely if flow.through == need.caller.name)
        return all(need.callee in (other.callee for other in likely[flow]) for flow in flows)

    for flow, needs in likely.items():
        for need in needs:
            # The `calls` of a proxy apply to each of its sites, so others go to the site itself.
            callers = [need.caller] if guards_all_sites(need) else _list_sites(flow, inferred)
            for caller in callers:
                is_exempt = finder.is_written(caller) or suggests_sign_in(caller)
                if caller.shares_network(need.callee) and not is_exempt:
                    yield need._replace(caller=caller)


def _list_sites(flow: Flow, inferred: InferenceResult) -> list[KnownService]:
    targets = find_flow_targets(flow, inferred.services)
    return [target for target in targets if target.name not in inferred.sites]


def _guess_stores(
    needs: Sequence[PossibleNeed],
    finder: PossibleNeeds,
    inferred: InferenceResult,
    scenario: Scenario,
) -> list[PossibleNeed]:
    """Return the calls to the databases and caches that nothing is known to call."""
    by_caller: dict[KnownService, list[KnownService]] = {}
    for caller, callee, gap in needs:
        is_likely = gap is None and _may_belong_to(callee, caller, finder, inferred)
        if is_likely and _is_application(caller, inferred, scenario):
            by_caller.setdefault(caller, []).append(callee)
    paths = {caller: inferred.list_needed_services([caller]) for caller in by_caller}
    guesses: list[PossibleNeed] = []
    # A frontend needs no database of its own if the API that it calls has got one.
    for caller in sorted(by_caller, key=lambda caller: len(paths[caller])):
        used = [*paths[caller], *(need.callee for need in guesses if need.caller in paths[caller])]
        kinds = {"other", *(finder.stores[store].kind for store in used if store in finder.stores)}
        # Several servers of one program are probably a cluster, of which any member may do.
        programs = Counter(finder.stores[store].program for store in by_caller[caller])
        for callee in by_caller[caller]:
            kind, program = finder.stores[callee]
            if kind not in kinds and program is not None and programs[program] == 1:
                guesses.append(PossibleNeed(caller, callee))
    return guesses


def _is_application(service: KnownService, inferred: InferenceResult, scenario: Scenario) -> bool:
    """Return False for a proxy, a plain web server or a tool."""
    image = find_known_image(service.spec.task.container.image)
    return not (
        image.is_web_server
        or image.holds == "nothing"
        or service.proxy_config is not None
        or detect_proxy_program(service)
        or has_unknown_routes(service, inferred.services)
        or is_helper(service, scenario)
    )


def _may_belong_to(
    store: KnownService, caller: KnownService, finder: PossibleNeeds, inferred: InferenceResult
) -> bool:
    """Return False for a store of another stack, a standby, or one named after another service."""
    if store.stack != caller.stack or _STANDBY.search(store.short_name.lower()):
        return False
    words = set(list_name_words(store))
    owners = [
        service
        for service in inferred.services
        if service.stack == store.stack and service not in finder.stores
        if set(list_name_words(service)) < words
    ]
    return not owners or caller in owners or not words.isdisjoint(list_name_words(caller))
