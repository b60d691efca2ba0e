"""Parses targets, the selectors that choose the nodes for a fault or an operator action.

    m1  w3                       a node, rack or switch by name
    leader  followers            by role in Raft
    managers  workers  all
    minority  majority           managers: fewer than a quorum, or a quorum
    zone=a  labels.disk==ssd  labels.disk!=ssd
    running(web)                 nodes that run a task of the service
    random(workers)  random(2, workers)
    each(workers)  each(needed)  one node at a time; only for `crash` (`runner/turns/`)

A field contains one target or a list of targets. Targets are resolved at the time they are used;
random targets are drawn using the run's seed.

Targets are resolved to nodes in `runner/state/targets.py`.
"""

from __future__ import annotations

import re
from enum import Enum
from typing import Annotated, TypeAlias

from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    JsonSchema,
    describe_value,
    invalid,
    parse_each,
)
from simswarm.swarm.base.values import Value

_NAME = r"[A-Za-z0-9](?:[A-Za-z0-9_.-]*[A-Za-z0-9])?"
_WORD = re.compile(_NAME)
_ZONE = re.compile(rf"zone\s*(?P<op>==|=|!=)\s*(?P<value>{_NAME})")
_LABEL = re.compile(r"labels\.(?P<key>[A-Za-z0-9_./-]+?)\s*(?P<op>==|!=|=)\s*(?P<value>[^\s=!]+)")
_RUNNING = re.compile(rf"running\(\s*({_NAME})\s*\)")
_EACH = re.compile(r"each\((.*)\)", re.DOTALL)
_RANDOM = re.compile(r"random\((?:\s*(\d{1,6})\s*,)?(.*)\)", re.DOTALL)


class Named(Value, frozen=True, tag="name"):
    """A target that selects a node, rack or switch by name."""

    name: str


class Group(Enum):
    """A target that selects a group of nodes by keyword."""

    LEADER = "leader"
    FOLLOWERS = "followers"
    """All managers but the leader."""
    MANAGERS = "managers"
    WORKERS = "workers"
    ALL = "all"
    MINORITY = "minority"
    """The largest set of managers that includes the leader but is too small for a quorum."""
    MAJORITY = "majority"
    """The smallest quorum of managers, excluding the leader if possible."""


class LabelSelector(Value, frozen=True, tag="label"):
    """A target that selects nodes by the value of a label. `zone=a` tests the label `zone`."""

    key: str
    value: str
    equal: bool = True


class Running(Value, frozen=True, tag="running"):
    """A target that selects the nodes running a task of a service."""

    service: str


class Random(Value, frozen=True, tag="random"):
    """A target that selects `count` random nodes from another target."""

    count: int
    of: Target


class Each(Value, frozen=True, tag="each"):
    """A target that selects the nodes of another target in turn."""

    of: Target
    only_needed: bool = False
    """True to take nodes only until every service has lost one."""


Target: TypeAlias = Group | Named | LabelSelector | Running | Random | Each
WORDS = tuple(group.value for group in Group)
_SYNTAX = "a target is a node, leader, managers, zone=a, running(web), random(2, workers), …"
_EACH_EXAMPLE = "write crash: each(needed), each(all) or each(workers)"


def parse_target(value: object) -> Target:
    """Parse a single target."""
    if not isinstance(value, str):
        raise invalid("E130", f"{describe_value(value)} is not a valid target", _SYNTAX)
    text = value.strip()
    if text in WORDS:
        return Group(text)
    if parsed := _ZONE.fullmatch(text):
        return LabelSelector("zone", parsed["value"], parsed["op"] != "!=")
    if selector := parse_label_selector(text.removeprefix("node.")):
        return selector
    if parsed := _RUNNING.fullmatch(text):
        return Running(parsed[1])
    if parsed := _RANDOM.fullmatch(text):
        return _parse_random(parsed[1], parsed[2].strip())
    if _WORD.fullmatch(text):
        return Named(text)
    if _EACH.fullmatch(text):
        raise invalid("E130", "each(…) must be the only target of a crash", _EACH_EXAMPLE)
    raise invalid("E130", f"{describe_value(value)} is not a valid target", _suggest_fix(text))


def is_name(text: str) -> bool:
    """Return True if `text` parses as a node, rack or switch name, and not as a keyword."""
    return text not in WORDS and _WORD.fullmatch(text) is not None


def parse_label_selector(text: str) -> LabelSelector | None:
    """Parse `labels.KEY==VALUE` or `labels.KEY!=VALUE`; return None for any other string."""
    parsed = _LABEL.fullmatch(text)
    return (
        None
        if parsed is None
        else LabelSelector(parsed["key"], parsed["value"], parsed["op"] != "!=")
    )


def _parse_random(count: str | None, of: str) -> Random:
    if of.startswith("random"):
        raise invalid(
            "E130", "random(…) can't be nested", "use a single call, such as random(2, workers)"
        )
    if count is not None and int(count) == 0:
        raise invalid(
            "E130",
            "random(…) must select at least one node",
            "use a count of at least 1, or remove the event",
        )
    return Random(int(count or 1), parse_target(of))


def _suggest_fix(text: str) -> str:
    if text.count("(") > text.count(")"):
        return 'YAML split the value at a comma; quote it: "random(2, workers)"'
    if re.fullmatch(r"\d+\s+\w+", text):
        return f"did you mean 'random({', '.join(text.split())})'?"
    if " " in text:
        return "write multiple targets as a list: [m1, w2]"
    return _SYNTAX


def parse_targets(value: object) -> tuple[Target, ...]:
    """Parse a target or a list of targets."""
    if isinstance(value, tuple):
        return value
    if not isinstance(value, list):
        return (parse_target(value),)
    if not value:
        raise invalid("E130", "expected at least one target, found an empty list", _SYNTAX)
    return parse_each(parse_target, value)


def parse_crash_targets(value: object) -> tuple[Target, ...]:
    """Parse the targets of a crash, which may also be one `each(…)`."""
    alone = value[0] if isinstance(value, list) and len(value) == 1 else value
    parsed = _EACH.fullmatch(alone.strip()) if isinstance(alone, str) else None
    if parsed is None:
        return parse_targets(value)
    text = parsed[1].strip()
    if text == "needed":
        return (Each(Group.ALL, only_needed=True),)
    if not text or _RANDOM.fullmatch(text):
        raise invalid("E130", "each(…) needs a fixed group of nodes", _EACH_EXAMPLE)
    return (Each(parse_target(text)),)


def serialize_target(value: Target) -> str:
    """Format a target in scenario syntax."""
    match value:
        case Group():
            return str(value.value)
        case Named(name):
            return name
        case LabelSelector(key, wanted, equal):
            operator = "==" if equal else "!="
            return f"labels.{key}{operator}{wanted}"
        case Running(service):
            return f"running({service})"
        case Random(count, of):
            return f"random({count}, {serialize_target(of)})"
        case Each(of, only_needed):
            return f"each({'needed' if only_needed else serialize_target(of)})"


def serialize_targets(value: tuple[Target, ...]) -> str | list[str]:
    """Format a single target as a string, and several targets as a list."""
    return (
        serialize_target(value[0])
        if len(value) == 1
        else [serialize_target(selector) for selector in value]
    )


_TARGET_SCHEMA: JsonSchema = {
    "type": "string",
    "examples": ["leader", "workers", "m1", "zone=a", "random(2, workers)", "running(web)"],
}
SCHEMA: JsonSchema = {
    "anyOf": [_TARGET_SCHEMA, {"type": "array", "items": _TARGET_SCHEMA, "minItems": 1}]
}

Targets = Annotated[tuple[Target, ...], CustomSyntax(parse_targets, serialize_targets, SCHEMA)]
"""The field type for one or more targets."""
CrashTargets = Annotated[
    tuple[Target, ...], CustomSyntax(parse_crash_targets, serialize_targets, SCHEMA)
]
"""The field type for the targets of a crash."""


def parse_partition_groups(value: object) -> tuple[tuple[Target, ...], ...]:
    """Parse the groups of a partition. A single target or a flat list is one group."""
    if isinstance(value, tuple):
        return value
    if not isinstance(value, list) or not any(isinstance(item, list) for item in value):
        return (parse_targets(value),)
    return parse_each(parse_targets, value)


def find_name_in_two_groups(groups: tuple[tuple[Target, ...], ...]) -> str | None:
    """Return a name that occurs literally in more than one group, or None."""
    earlier: set[str] = set()
    for group in groups:
        names = {target.name for target in group if isinstance(target, Named)}
        if repeated := names & earlier:
            return min(repeated)
        earlier |= names
    return None


def serialize_partition_groups(value: tuple[tuple[Target, ...], ...]) -> list[list[str]]:
    """Format the groups of a partition as nested lists."""
    return [[serialize_target(selector) for selector in group] for group in value]


Groups = Annotated[
    tuple[tuple[Target, ...], ...],
    CustomSyntax(
        parse_partition_groups,
        serialize_partition_groups,
        {"anyOf": [*SCHEMA["anyOf"], {"type": "array", "items": SCHEMA}]},
    ),
]
"""The field type for the groups of a partition."""
