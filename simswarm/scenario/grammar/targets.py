"""Reads targets: the nodes of a fault or of an operator's action.

    m1  w3                       a node by name; also a rack or a switch
    leader  followers            by role in Raft
    managers  workers  all
    minority  majority           of the managers: fewer than, at least a quorum
    zone=a  labels.disk==ssd  labels.disk!=ssd
    running(web)                 nodes that run a task of the service
    random(workers)  random(2, workers)

A field holds one target or a list of them. Targets mean what is true at the moment they are used;
random ones are drawn from the run's seed.

Not here: finding the nodes (`runner/state/targets.py`).
"""

from __future__ import annotations

import re
from enum import Enum
from typing import Annotated, TypeAlias

from simswarm.scenario.grammar.forms import CustomSyntax, JsonSchema, describe, each, invalid
from simswarm.swarm.base.values import Value

_NAME = r"[A-Za-z0-9](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?"
_WORD = re.compile(_NAME)
_ZONE = re.compile(rf"zone\s*(?P<op>==|=|!=)\s*(?P<value>{_NAME})")
_LABEL = re.compile(r"labels\.(?P<key>[A-Za-z0-9_./-]+?)\s*(?P<op>==|!=|=)\s*(?P<value>[^\s=!]+)")
_RUNNING = re.compile(rf"running\(\s*({_NAME})\s*\)")
_RANDOM = re.compile(r"random\((?:\s*(\d{1,6})\s*,)?(.*)\)", re.DOTALL)


class Named(Value, frozen=True, tag="name"):
    """The node of this name."""

    name: str


class Group(Enum):
    """Nodes that a word names."""

    LEADER = "leader"
    FOLLOWERS = "followers"
    """All managers but the leader."""
    MANAGERS = "managers"
    WORKERS = "workers"
    ALL = "all"
    MINORITY = "minority"
    """The largest number of managers that is no quorum, the leader among them."""
    MAJORITY = "majority"
    """The smallest quorum of managers, the leader not among them if possible."""


class Labelled(Value, frozen=True, tag="label"):
    """Nodes whose label equals the value, or doesn't. `zone=a` is the label `zone`."""

    key: str
    value: str
    equal: bool = True


class Running(Value, frozen=True, tag="running"):
    """Nodes that run a task of the service."""

    service: str


class Random(Value, frozen=True, tag="random"):
    """A number of nodes drawn from another target."""

    count: int
    of: Target


Target: TypeAlias = Group | Named | Labelled | Running | Random
WORDS = tuple(group.value for group in Group)
_SYNTAX = "a target is a node, leader, managers, zone=a, running(web), random(2, workers), …"


def target(value: object) -> Target:
    """Read one target."""
    if not isinstance(value, str):
        raise invalid("E130", f"{describe(value)} is no target", _SYNTAX)
    text = value.strip()
    if text in WORDS:
        return Group(text)
    if found := _ZONE.fullmatch(text):
        return Labelled("zone", found["value"], found["op"] != "!=")
    if selector := label_selector(text.removeprefix("node.")):
        return selector
    if found := _RUNNING.fullmatch(text):
        return Running(found[1])
    if found := _RANDOM.fullmatch(text):
        return _random(found[1], found[2].strip())
    if _WORD.fullmatch(text):
        return Named(text)
    raise invalid("E130", f"{describe(value)} is no target", _hint(text))


def is_name(text: str) -> bool:
    """True if a target with this text means the node, rack or switch of that name."""
    return text not in WORDS and _WORD.fullmatch(text) is not None


def label_selector(text: str) -> Labelled | None:
    """Read `labels.KEY==VALUE` or `labels.KEY!=VALUE`; None for any other text."""
    found = _LABEL.fullmatch(text)
    return None if found is None else Labelled(found["key"], found["value"], found["op"] != "!=")


def _random(count: str | None, of: str) -> Random:
    if of.startswith("random"):
        raise invalid("E130", "random of random", "give one count: random(2, workers)")
    if count == "0":
        raise invalid("E130", "random of none", "leave the event out, or give a count")
    return Random(int(count or 1), target(of))


def _hint(text: str) -> str:
    if text.count("(") > text.count(")"):
        return 'a comma ended the value: quote it, "random(2, workers)"'
    if re.fullmatch(r"\d+\s+\w+", text):
        return f"did you mean 'random({', '.join(text.split())})'?"
    if " " in text:
        return "several targets are a list: [m1, w2]"
    return _SYNTAX


def targets(value: object) -> tuple[Target, ...]:
    """Read a target or a list of them."""
    if isinstance(value, tuple):
        return value
    if not isinstance(value, list):
        return (target(value),)
    if not value:
        raise invalid("E130", "an empty list is no target", _SYNTAX)
    return each(target, value)


def write_target(value: Target) -> str:
    """Write a target."""
    match value:
        case Group():
            return str(value.value)
        case Named(name):
            return name
        case Labelled(key, wanted, equal):
            operator = "==" if equal else "!="
            return f"labels.{key}{operator}{wanted}"
        case Running(service):
            return f"running({service})"
        case Random(count, of):
            return f"random({count}, {write_target(of)})"


def write_targets(value: tuple[Target, ...]) -> str | list[str]:
    """Targets as they are written: one alone, several as a list."""
    return write_target(value[0]) if len(value) == 1 else [write_target(one) for one in value]


_ONE: JsonSchema = {
    "type": "string",
    "examples": ["leader", "workers", "m1", "zone=a", "random(2, workers)", "running(web)"],
}
SCHEMA: JsonSchema = {"anyOf": [_ONE, {"type": "array", "items": _ONE, "minItems": 1}]}

Targets = Annotated[tuple[Target, ...], CustomSyntax(targets, write_targets, SCHEMA)]
"""A field that holds one or more targets."""


def groups(value: object) -> tuple[tuple[Target, ...], ...]:
    """Read the groups of a partition. One target, or a flat list, is one group."""
    if isinstance(value, tuple):
        return value
    if not isinstance(value, list) or not any(isinstance(item, list) for item in value):
        return (targets(value),)
    return each(targets, value)


def write_groups(value: tuple[tuple[Target, ...], ...]) -> list[list[str]]:
    """Write the groups of a partition."""
    return [[write_target(one) for one in group] for group in value]


Groups = Annotated[
    tuple[tuple[Target, ...], ...],
    CustomSyntax(
        groups, write_groups, {"anyOf": [*SCHEMA["anyOf"], {"type": "array", "items": SCHEMA}]}
    ),
]
"""A field that holds the groups of a partition."""
