"""The base class of trace records, and the units of their fields."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from types import EllipsisType
from typing import ClassVar, TypeAlias

import msgspec

from simswarm.swarm.base.time import SECOND, Instant

Field: TypeAlias = str | int | float | bool | tuple[str | int | float, ...] | None
Seconds: TypeAlias = float
Bytes: TypeAlias = int
PerMillion: TypeAlias = int
"""A probability in parts per million."""

_COMMON_FIELDS = ("t_ns", "node")


class TraceRecord(
    msgspec.Struct,
    frozen=True,
    gc=False,
    kw_only=True,
    omit_defaults=True,
    tag_field="kind",
    forbid_unknown_fields=True,
):
    """One event in the trace of a run. Each kind is a subclass, whose fields are attributes."""

    is_full_only: ClassVar[bool] = False
    """True for the frequent kinds, which only a trace of level `full` contains."""

    t_ns: Instant = 0
    """The same time as `t`, in whole nanoseconds. The recorder sets it, and `node`."""
    node: str = ""
    """The node on which the event happened; empty if there is none."""

    @classmethod
    def get_kind(cls) -> str:
        """Return the name of this class in a trace file, such as `task.state`."""
        return str(cls.__struct_config__.tag)

    @classmethod
    def list_field_names(cls) -> tuple[str, ...]:
        """Return the names that the fields of this class have in a trace file."""
        return cls.__struct_encode_fields__[len(_COMMON_FIELDS) :]

    @property
    def kind(self) -> str:
        """The name of the record's class in a trace file, such as `task.state`."""
        return self.get_kind()

    @property
    def t(self) -> float:
        """The time of the event, in seconds since time 0."""
        return self.t_ns / 1e9

    @property
    def fields(self) -> tuple[tuple[str, Field], ...]:
        """The names and values of the fields that a trace file has for this record."""
        _, *fields = msgspec.to_builtins(self.without_origin()).items()
        return tuple(fields)

    def without_origin(self) -> TraceRecord:
        """Return a copy without the time and the node."""
        return msgspec.structs.replace(self, t_ns=0, node="")

    def get(self, name: str, default: Field | EllipsisType = ...) -> Field:
        """Return a field by its name in a trace file, for code that handles several kinds.

        Args:
            name: A field that `docs/trace-format.md` lists.
            default: The result if the record has no such field. Without it, an absent field of the
                record's own kind gives None.

        Raises:
            LookupError: The record's kind doesn't declare the field or, with a default, no kind
                declares it.
        """
        fields = dict(self.fields)
        if name in fields:
            return fields[name]
        is_declared = name in self.list_field_names()
        if not is_declared and (default is ... or name not in _list_all_fields(TraceRecord)):
            raise LookupError(self._explain_unknown_field(name, has_default=default is not ...))
        return None if default is ... else default

    def _explain_unknown_field(self, name: str, *, has_default: bool) -> str:
        if name in ("t", "node", "kind"):
            return f"{name!r} is an attribute of a trace record, not a field; use record.{name}"
        known = set(_list_all_fields(TraceRecord))
        if has_default:
            return f"no trace kind has a field {name!r}{suggest_name(name, known)}"
        declared = self.list_field_names()
        reason = f"trace kind {self.kind!r} has no field {name!r}"
        reason += f" (its fields: {', '.join(declared) or 'none'})"
        if name in known:
            reason += f"; to read records of several kinds, pass a default: get({name!r}, None)"
        return reason + suggest_name(name, declared)

    def line(self) -> bytes:
        """Return the record as one line of JSON, without a trailing newline.

        The timestamp `t` is written in seconds, with nine decimal places.
        """
        seconds, rest = divmod(abs(self.t_ns), SECOND)
        sign = "-" if self.t_ns < 0 else ""
        head = f'{{"t":{sign}{seconds}.{rest:09d},"node":'.encode()
        body = msgspec.json.encode(self.without_origin())
        return head + msgspec.json.encode(self.node) + b"," + body[1:]


def _list_all_fields(cls: type[TraceRecord]) -> Iterator[str]:
    """Yield the names of the fields of a class and of all its subclasses."""
    yield from cls.list_field_names()
    for subclass in cls.__subclasses__():
        yield from _list_all_fields(subclass)


def suggest_name(name: str, known: Iterable[str]) -> str:
    """Return the end of an error message that names the closest known name, if one is close."""
    closest = get_close_matches(name, sorted(known), n=1)
    return f"; did you mean {closest[0]!r}?" if closest else ""
