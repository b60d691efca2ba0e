"""Determines the optional parts of the simulation that a scenario needs without asking for them."""

from __future__ import annotations

from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.variables import NODE, RESOLVES
from simswarm.scenario.model import Scenario
from simswarm.scenario.programs.inference import runs_applications


def enable_implied_settings(scenario: Scenario) -> Scenario:
    """Turn on `cluster.requests` and `cluster.gossip` if the scenario depends on them."""

    def enable(scenario: Scenario, setting: str) -> Scenario:
        cluster = scenario.cluster.model_copy(update={setting: True})
        return scenario.model_copy(update={"cluster": cluster})

    if any(event.request is not None for event in scenario.events):
        scenario = enable(scenario, "requests")
    if not scenario.cluster.gossip and (runs_applications(scenario) or depends_on_gossip(scenario)):
        scenario = enable(scenario, "gossip")
    return scenario


def depends_on_time(scenario: Scenario) -> bool:
    """Return True if any condition in a scenario refers to the current time or to traffic."""
    paths = [path for condition in _list_conditions(scenario) for path in condition.paths]
    return any(path.parts[0] in ("time", "flows") for path in paths)


def depends_on_gossip(scenario: Scenario) -> bool:
    """Return True if any condition of a scenario depends on gossip."""
    variables = {RESOLVES, *(name for name in NODE if name.startswith("gossip_"))}
    # Search the tokens, because the path of `nodes[n].gossip_members` ends at `nodes`.
    return any(
        token.text.strip("'\"") in variables
        for condition in _list_conditions(scenario)
        if any(path.parts[0] == "nodes" for path in condition.paths)
        for token in condition.tokens
    )


def _list_conditions(scenario: Scenario) -> list[Condition]:
    """Return the conditions of all expectations and events."""
    conditions = [getattr(expectation.check, "condition", None) for expectation in scenario.expect]
    conditions += [event.when for event in scenario.events]
    return [condition for condition in conditions if condition is not None]
