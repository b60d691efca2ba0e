"""Decodes API JSON into the Go types that the Docker CLI uses, for `--format` templates.

    {{.Spec.TaskTemplate.ContainerSpec.ReadOnly}}   false    the API omits it: the zero value
    {{.Spec.UpdateConfig.Monitor}}                  5s       a number in JSON
    {{.UpdateStatus}}                               <nil>    and {{.UpdateStatus.State}} fails

Source: Go's fmt. The structs are in `api/go_structs.py`.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any

from simswarm.docker.api.go_structs import MAP, STRUCTS, iter_struct_fields
from simswarm.docker.units import format_go_duration, format_go_time
from simswarm.swarm.base.gotemplate import NilPointer, Struct, Typed, format_go_value

_NUMBERS = ("int", "int64", "uint32", "uint64", "float32", "time.Duration", "fs.FileMode")
_ZEROS: Mapping[str, object] = {
    **dict.fromkeys(_NUMBERS, 0),
    "bool": False,
    "time.Time": "0001-01-01T00:00:00Z",
}
_ADDRESS = "0xc000000000"
"""The placeholder memory address for nested pointers, which Go prints as addresses."""
_VERSION_IS_A_NUMBER = 23
"""The first client version that prints a `swarm.Version` without braces."""


def decode_go_value(type: str, data: Any, client: int) -> Typed:
    """Decode JSON as a value of a Go type; None gives its zero value.

    Args:
        type: Such as `swarm.Service` or `[]string`.
        data: The JSON.
        client: The major version of the client.
    """
    if type.startswith("*"):
        return _decode_pointer(type, data, client)
    if type == "[]uint8":
        content = base64.b64decode(data or "")
        return Typed(type, content, format_go_value(list(content)), data, bool(content))
    if type.startswith("[]"):
        items = [decode_go_value(type[2:], item, client) for item in data or ()]
        return Typed(
            type, items, f"[{' '.join(map(_format_nested_value, items))}]", data, bool(items)
        )
    if type.startswith(MAP):
        inner = type.removeprefix(MAP)
        entries = {
            key: decode_go_value(inner, entry, client)
            for key, entry in sorted((data or {}).items())
        }
        text = " ".join(f"{key}:{_format_nested_value(entry)}" for key, entry in entries.items())
        return Typed(type, entries, f"map[{text}]", data and dict(sorted(data.items())), bool(data))
    if type in STRUCTS:
        return _decode_struct(type, data or {}, client)
    value = _ZEROS.get(type, "") if data is None else data
    return Typed(type, value, _format_scalar(type, value), value, bool(value))


def _decode_pointer(type: str, data: Any, client: int) -> Typed:
    target = type[1:]
    if data is None:
        names = _list_field_names(target, client) if target in STRUCTS else frozenset[str]()
        return Typed(type, NilPointer(names), "<nil>", None, is_true=False)
    pointee = decode_go_value(target, data, client)
    return Typed(type, pointee.value, pointee.text, pointee.json, is_true=True)


def _list_field_names(struct: str, client: int) -> frozenset[str]:
    """Return the field names of a Go struct, including the fields of embedded structs."""
    names: set[str] = set()
    for field in iter_struct_fields(struct, client):
        names.add(field.name)
        if not field.key:
            names |= _list_field_names(field.type, client)
    return frozenset(names)


def _decode_struct(type: str, data: Mapping[str, Any], client: int) -> Typed:
    fields: dict[str, Typed] = {}
    texts = []
    json = dict[str, Any]()
    for name, key, inner, *_ in iter_struct_fields(type, client):
        field = fields[name] = decode_go_value(inner, data.get(key) if key else data, client)
        texts.append(_format_nested_value(field))
        if not key:
            fields |= field.value
            json |= field.json
        elif key in data:
            json[key] = field.json
    text = f"{{{' '.join(texts)}}}"
    if type == "swarm.Version" and client >= _VERSION_IS_A_NUMBER:
        text = texts[0]
    elif type == "units.Ulimit":
        text = "{0}={2}:{1}".format(*texts)
    return Typed(type, Struct(type, fields), text, json, is_true=True)


def _format_nested_value(value: Typed) -> str:
    """Return the text of a value inside a struct, a list or a map."""
    prints_itself = value.type in ("*time.Duration", "*time.Time", "*units.Ulimit")
    is_address = value.type.startswith("*") and value.is_true and not prints_itself
    return _ADDRESS if is_address else value.text


def _format_scalar(type: str, value: Any) -> str:
    match type:
        case "time.Duration":
            return f"-{format_go_duration(-value)}" if value < 0 else format_go_duration(value)
        case "time.Time":
            return format_go_time(value)
        case "fs.FileMode":
            return "-" + "".join(
                letter if value & (0o400 >> at) else "-" for at, letter in enumerate("rwx" * 3)
            )
        case "float32":
            return repr(float(value)).removesuffix(".0")
    return format_go_value(value)
