"""Finds the literals in a condition that its variables can never have as values.

Such a comparison has a constant result, so `always: nodes.w1.status != 'Down'` would pass even
while the node is `down`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from simswarm.files.problems import did_you_mean
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.celcost import Token
from simswarm.scenario.grammar.comparisons import Comparison, find_comparisons
from simswarm.scenario.grammar.forms import shorten
from simswarm.swarm.model.objects import NodeState, TaskState, UpdateState
from simswarm.swarm.model.specs import Availability, NodeRole
from simswarm.worlds.sim.traffic.requests import ERRORS

_DESIRED_STATES = ("ready", "running", "complete", "shutdown", "remove")


class ImpossibleValue(NamedTuple):
    """A literal that matches no value of its variable, with the error's message and hint."""

    literal: Token
    message: str
    hint: str


def find_impossible_values(
    condition: Condition, nodes: Sequence[str], sample: Mapping[str, object]
) -> Iterator[ImpossibleValue]:
    """Yield each literal that matches no value of its variable.

    Args:
        condition: The condition to search.
        nodes: The names of all nodes.
        sample: A snapshot with a value of the right type for every variable.
    """
    for comparison in find_comparisons(condition):
        if mismatch := _find_type_mismatch(comparison, sample):
            yield mismatch
            continue
        values = _list_values(comparison.path, nodes)
        if values is None or any(map(comparison.matches, values)):
            continue
        verb = "be" if comparison.method is None else "match"
        message = f"'{comparison.path[-1]}' can never {verb} '{shorten(comparison.text)}'"
        choices = "its values are " + ", ".join(f"'{value}'" for value in values)
        hint = did_you_mean(comparison.text.lower(), values) or choices
        yield ImpossibleValue(comparison.literal, message, hint)


def _find_type_mismatch(
    comparison: Comparison, sample: Mapping[str, object]
) -> ImpossibleValue | None:
    """Check the type of a literal, because CEL accepts `==` and `!=` between different types."""
    if comparison.method is not None:
        return None  # CEL itself refuses a string method on another type.
    value: object = sample
    for part in comparison.path:
        if not isinstance(value, Mapping):
            return None
        value = next(iter(value.values()), None) if part == "*" else value.get(part)
    token_kind: str | None
    match value:
        case bool():
            token_kind = "name"
            expected = "true or false without quotes"
        case int() | float():
            token_kind = "number"
            expected = "a number without quotes"
        case str():
            token_kind = "text"
            expected = "a string in quotes"
        case list():
            token_kind = None
            expected = "a list, or use 'in' to look for an element"
        case _:
            return None
    literal = comparison.literal
    if literal.kind == token_kind:
        return None
    message = f"'{comparison.path[-1]}' can never be {shorten(literal.text)}: the types differ"
    return ImpossibleValue(literal, message, f"compare it with {expected}")


def _list_values(path: tuple[str, ...], nodes: Sequence[str]) -> Sequence[str] | None:
    """Return all values of a variable, or None if the variable is not enumerated."""
    match path:
        case ("nodes", _, "role"):
            return _list_names(NodeRole)
        case ("nodes", _, "status"):
            return _list_names(NodeState)
        case ("nodes", _, "availability"):
            return _list_names(Availability)
        case ("tasks", _, "state"):
            return _list_names(state for state in TaskState if state is not TaskState.REMOVE)
        case ("tasks", _, "desired_state"):
            return _DESIRED_STATES
        case ("services", _, "update_state"):
            states = (state for state in UpdateState if state is not UpdateState.UNKNOWN)
            return [*_list_names(states), ""]
        case ("flows", _, "last_error"):
            return [*ERRORS, ""]
        case ("tasks", _, "node") | ("raft", "leader"):
            return [*nodes, ""]
        case _:
            return None


def _list_names(members: Iterable[Enum]) -> list[str]:
    return [member.name.lower() for member in members]
