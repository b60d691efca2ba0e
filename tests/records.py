"""Builds trace records of which a test names only the fields that matter to it."""

from __future__ import annotations

from typing import Literal, get_args, get_origin

from msgspec.structs import fields as list_fields

from simswarm.swarm.base.trace.kinds import CLASSES, convert_to_record
from simswarm.swarm.base.trace.record import TraceRecord


def make_record(t_ns: int, node: str, kind: str, fields=(), /, **more) -> TraceRecord:
    """Return a valid record. Omitted fields are null, empty or zero, or have their first value."""
    required = (field for field in list_fields(CLASSES[kind]) if field.required)
    neutral = {field.encode_name: _choose_neutral_value(field.type) for field in required}
    origin = {"t_ns": t_ns, "node": node, "kind": kind}
    return convert_to_record(origin | neutral | dict(fields) | more)


def make_full_record(kind: str, text: str) -> TraceRecord:
    """Return a record in which no field is null or empty, and every free string is `text`."""
    fields = list_fields(CLASSES[kind])
    values = {field.encode_name: _choose_full_value(field.type, text) for field in fields}
    return convert_to_record(values | {"kind": kind, "node": "m1"})


def _choose_full_value(annotation, text):
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin is None:
        return {str: text, int: 7, float: 0.5, bool: True}[annotation]
    if origin is Literal:
        return arguments[-1]
    value = _choose_full_value(arguments[0], text)
    return (value, value) if origin is tuple else value


def _choose_neutral_value(annotation):
    if type(None) in get_args(annotation):
        return None
    return get_args(annotation)[0] if get_origin(annotation) is Literal else annotation()
