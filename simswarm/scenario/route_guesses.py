"""Guesses the routes that a stack doesn't show, for `init` and the audit, which both say so.

A run never guesses: it is undecided until the scenario states these routes.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import NamedTuple, TypeAlias

from simswarm.scenario.entry_points import Backends
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.programs.dead_ends import find_dead_ends
from simswarm.scenario.programs.inference import CallEvidence, InferenceResult, infer_applications

ROUTE_GUESS = "a guess: the proxy's routes aren't visible"
GuessedCalls: TypeAlias = Mapping[str, Sequence[CallEvidence]]


class GuessedRoutes(NamedTuple):
    """The likely routes of the proxies at which requests would otherwise end."""

    backends: Backends
    inferred: InferenceResult
    """The flows and calls with those routes. A proxy that no flow goes through calls them all."""


def guess_routes(
    scenario: Scenario,
    list_flows: Callable[[Backends], Sequence[Flow]],
    calls: GuessedCalls,
    exempt: Collection[str] = (),
) -> GuessedRoutes:
    """Guess routes until no request ends at a proxy that seems to have further ones.

    Args:
        scenario: The scenario.
        list_flows: Returns the flows of clients, given the backends that are guessed so far.
        calls: The calls that are guessed for other reasons.
        exempt: The proxies that get no guessed route.
    """
    backends: Backends = dict.fromkeys(exempt, ())
    if not scenario.traffic:
        # A flow through a proxy counts as knowing its routes, although it may have further ones.
        addressed = [
            flow.model_copy(update={"to": Named(flow.through), "through": None})
            if flow.through is not None
            else flow
            for flow in list_flows(backends)
        ]
        backends = _follow_dead_ends(scenario, addressed, backends, calls).backends
    return _follow_dead_ends(scenario, list_flows(backends), backends, calls)


def _follow_dead_ends(
    scenario: Scenario, flows: Sequence[Flow], backends: Backends, other_calls: GuessedCalls
) -> GuessedRoutes:
    scenario = scenario.model_copy(update={"traffic": tuple(flows)})
    has_flows = {flow.through for flow in flows}
    while True:
        calls = {name: list(evidence) for name, evidence in other_calls.items()}
        for proxy, names in backends.items():
            calls.setdefault(proxy, []).extend(CallEvidence(name, ROUTE_GUESS) for name in names)
        calls = {name: evidence for name, evidence in calls.items() if name not in has_flows}
        inferred = infer_applications(scenario, calls)
        ends = find_dead_ends(scenario, inferred)
        if ends.keys() <= backends.keys():
            return GuessedRoutes(backends, inferred)
        backends = {**ends, **backends}
