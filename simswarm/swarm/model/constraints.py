"""Placement constraints: expressions such as `node.labels.disk == ssd`, and which nodes match.

An expression is `key == value` or `key != value`; all must hold. Values are compared as a whole and
case-insensitively, and wildcards have no meaning. A missing label or attribute of a node counts as
an empty string.

Observable quirks of Swarm that are kept: case folding is Unicode's (so `ſ` equals s); an unknown
key is valid but matches no node, and so is `node.labels.` without a name; an address that can't be
parsed matches neither `==` nor `!=`.

Source: swarmkit manager/constraint/constraint.go (Parse, Match, NodeMatches).
Constraints are applied in `manager/scheduler/filters.py`, `manager/orchestrator/tasks.py` and the
constraint enforcer.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Sequence
from enum import IntEnum

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.numerals import parse_unsigned
from simswarm.swarm.base.values import Labels, Value, label
from simswarm.swarm.model.objects import Node
from simswarm.swarm.model.specs import NodeRole

NODE_LABELS = "node.labels."
ENGINE_LABELS = "engine.labels."

# The characters of Go's unicode.IsSpace; Python's str.strip() would remove more.
_SPACE = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(
    map(chr, range(0x2000, 0x200B))
)
# With (?i), Go's [a-z] also matches the long s and the Kelvin sign; its \s is ASCII without \v.
_LETTERS = "A-Za-z\u017f\u212a"
_KEY = re.compile(rf"[{_LETTERS}_][{_LETTERS}0-9\-_.]+")
_VALUE = re.compile(rf"[{_LETTERS}0-9:\-_\t\n\f\r .*()?+\[\]\\^$|/]+")

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network


class Subject(IntEnum):
    """The node attribute that a constraint compares."""

    NOTHING = 0
    """An unrecognized constraint key, which matches no node."""
    ID = 1
    HOSTNAME = 2
    IP = 3
    ROLE = 4
    OS = 5
    ARCHITECTURE = 6
    NODE_LABEL = 7
    ENGINE_LABEL = 8


_SUBJECTS = {
    "node.id": Subject.ID,
    "node.hostname": Subject.HOSTNAME,
    "node.ip": Subject.IP,
    "node.role": Subject.ROLE,
    "node.platform.os": Subject.OS,
    "node.platform.arch": Subject.ARCHITECTURE,
}


class Constraint(Value, frozen=True):
    """A parsed placement constraint, such as `node.labels.disk == ssd`.

    `label` is set if the constraint compares a label; `value` is the original text.
    """

    subject: Subject
    label: str
    equal: bool
    value: str


def parse(expressions: Sequence[str]) -> tuple[Constraint, ...]:
    """Parse constraint expressions.

    Raises:
        InvalidSpec: an expression can't be parsed; with Swarm's message for the first one.
    """
    return tuple(_parse_expression(expression) for expression in expressions)


def node_matches(constraints: Sequence[Constraint], node: Node) -> bool:
    """True if a node satisfies all constraints."""
    return all(_matches_constraint(constraint, node) for constraint in constraints)


def satisfies(expressions: Sequence[str], node: Node) -> bool:
    """Return True if a node satisfies all expressions, or if any of them is invalid."""
    if not expressions:
        return True
    try:
        return node_matches(parse(expressions), node)
    except InvalidSpec:
        return True


def parse_label_key(descriptor: str) -> tuple[Subject, str] | None:
    """Parse `node.labels.X` or `engine.labels.X` into the kind of label and its key X."""
    for prefix, subject in (
        (NODE_LABELS, Subject.NODE_LABEL),
        (ENGINE_LABELS, Subject.ENGINE_LABEL),
    ):
        # lower() instead of folding: the prefix is compared byte by byte, and X keeps its case.
        if len(descriptor) > len(prefix) and descriptor[: len(prefix)].lower() == prefix:
            return subject, descriptor[len(prefix) :]
    return None


def get_label_value(subject: Subject, key: str, node: Node) -> str:
    """Return the value of a node or engine label, or an empty string."""
    pairs: Labels = ()
    if subject == Subject.NODE_LABEL:
        pairs = node.spec.labels
    elif node.description is not None:
        pairs = node.description.engine_labels
    return label(pairs, key) or ""


def fold(text: str) -> str:
    """Case-fold a string, using only single-character mappings so that its length is kept."""
    if text.isascii():
        return text.lower()
    return "".join(map(_fold_character, text))


def _fold_character(character: str) -> str:
    folded = character.casefold()
    if len(folded) == 1:
        return folded
    lowered = character.lower()
    return lowered if len(lowered) == 1 else character


def _parse_expression(expression: str) -> Constraint:
    for operator in ("==", "!="):
        before, separator, after = expression.partition(operator)
        if not separator:
            continue
        key, value = before.strip(_SPACE), after.strip(_SPACE)
        if not _KEY.fullmatch(key):
            raise InvalidSpec(f"key '{key}' is invalid")
        if not _VALUE.fullmatch(value):
            raise InvalidSpec(f"value '{value}' is invalid")
        subject, name = _parse_key(key)
        return Constraint(subject, name, operator == "==", value)
    raise InvalidSpec("constraint expected one operator from ==, !=")


def _parse_key(key: str) -> tuple[Subject, str]:
    known = _SUBJECTS.get(fold(key))
    if known is not None:
        return known, ""
    return parse_label_key(key) or (Subject.NOTHING, "")


def _matches_constraint(constraint: Constraint, node: Node) -> bool:
    if constraint.subject == Subject.NOTHING:
        return False
    if constraint.subject == Subject.IP:
        return _ip_matches(constraint, node.status.address)
    actual = _get_node_value(constraint, node)
    equal = actual == constraint.value or fold(actual) == fold(constraint.value)
    return equal == constraint.equal


def _get_node_value(constraint: Constraint, node: Node) -> str:
    match constraint.subject:
        case Subject.ID:
            return node.id
        case Subject.ROLE:
            return "MANAGER" if node.role == NodeRole.MANAGER else "WORKER"
        case Subject.HOSTNAME | Subject.OS | Subject.ARCHITECTURE as subject:
            return str(getattr(node.description, subject.name.lower(), ""))
        case _:
            return get_label_value(constraint.subject, constraint.label, node)


def _ip_matches(constraint: Constraint, address: str) -> bool:
    actual = _parse_address(address)
    expected = _parse_address(constraint.value)
    if expected is not None:
        return (actual is not None and actual == expected) == constraint.equal
    network = _parse_network(constraint.value)
    if network is None:
        return False
    within = actual is not None and actual.version == network.version and actual in network
    return within == constraint.equal


def _parse_address(text: str) -> Address | None:
    """Parse an address; an IPv4-mapped IPv6 address becomes the IPv4 address."""
    if "%" in text:
        return None
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        return address.ipv4_mapped
    return address


def _parse_network(text: str) -> Network | None:
    host, slash, length = text.partition("/")
    if not slash or "%" in host:
        return None
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return None
    bits = parse_unsigned(length, address.max_prefixlen)
    if bits is None:
        return None
    if (
        isinstance(address, ipaddress.IPv6Address)
        and address.ipv4_mapped is not None
        and bits >= 96
    ):
        # The first 96 bits of an IPv4-mapped address are the fixed prefix ::ffff:0:0.
        address = address.ipv4_mapped
        bits = bits - 96
    if isinstance(address, ipaddress.IPv4Address):
        return ipaddress.IPv4Network((address, bits), strict=False)
    return ipaddress.IPv6Network((address, bits), strict=False)
