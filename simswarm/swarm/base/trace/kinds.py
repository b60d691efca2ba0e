"""Finds the classes of trace records by their kinds, and builds records from untrusted data."""

from __future__ import annotations

from collections.abc import Mapping
from fnmatch import fnmatchcase
from types import ModuleType
from typing import TYPE_CHECKING, TypeAlias, Union

import msgspec

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.trace import (
    committed,
    consensus,
    containers,
    faults,
    gossip,
    live,
    messages,
    nodes,
    scenario,
    traffic,
)
from simswarm.swarm.base.trace.record import TraceRecord, suggest_name


def _list_classes(module: ModuleType) -> tuple[type[TraceRecord], ...]:
    """Return the records that a module defines. A class with subclasses only shares fields."""
    return tuple(
        value
        for value in vars(module).values()
        if isinstance(value, type) and issubclass(value, TraceRecord)
        if value.__module__ == module.__name__ and not value.__subclasses__()
    )


GROUPS: Mapping[str, tuple[type[TraceRecord], ...]] = {
    module.__name__.rpartition(".")[2]: _list_classes(module)
    for module in (
        committed, consensus, nodes, containers, faults,
        messages, scenario, live, traffic, gossip,
    )
}  # fmt: skip
"""The classes, grouped as in the documentation."""
CLASSES: Mapping[str, type[TraceRecord]] = {
    cls.get_kind(): cls for group in GROUPS.values() for cls in group
}
"""The class of each kind."""

# msgspec needs the union to choose a class by its tag, whereas mypy needs only the base class.
if TYPE_CHECKING:
    AnyRecord: TypeAlias = TraceRecord
else:
    AnyRecord = Union[*CLASSES.values()]


def convert_to_record(data: Mapping[str, object]) -> TraceRecord:
    """Build a record from its `kind`, its fields as in a trace file, and any `t_ns` and `node`.

    Raises:
        msgspec.ValidationError: The kind is unknown, or a field is unknown, missing or invalid.
    """
    kind = str(data.get("kind"))
    if kind not in CLASSES:
        raise msgspec.ValidationError(f"unknown trace kind {kind!r}{suggest_name(kind, CLASSES)}")
    try:
        return msgspec.convert(data, CLASSES[kind])
    except msgspec.ValidationError as error:
        declared = CLASSES[kind].list_field_names()
        unknown = [name for name in data if name not in ("kind", "t_ns", "node", *declared)]
        hint = suggest_name(unknown[0], declared) if unknown else ""
        raise msgspec.ValidationError(f"trace kind {kind!r}: {error}{hint}") from None


def match_kinds(pattern: str) -> frozenset[str]:
    """Return the kinds that match a user's pattern, such as `task.*`.

    Raises:
        InvalidSpec: No kind matches.
    """
    if matches := frozenset(kind for kind in CLASSES if fnmatchcase(kind, pattern)):
        return matches
    families = sorted({kind.split(".")[0] + ".*" if "." in kind else kind for kind in CLASSES})
    hint = suggest_name(pattern, [*CLASSES, *families]) or f"; the kinds are {', '.join(families)}"
    raise InvalidSpec(f"no trace kind matches {pattern!r}{hint}")
