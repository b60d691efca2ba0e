"""Parses JSON request bodies like dockerd, with the rules and error messages of Go's decoder.

Unknown keys are ignored, keys match in any case, and null is the zero value. The result has the
form in which dockerd writes the value back: zero values are left out, except for pointers (`*`)
that were given and fields that are always written (`!` in `go_structs.py`).

Source: Docker Engine API 1.41 to 1.52; `versions.py` drops the fields that are too new.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Mapping
from functools import cache
from typing import Any, NoReturn

from simswarm.docker.api.errors import ApiError
from simswarm.docker.api.go_structs import MAP, STRUCTS, iter_struct_fields
from simswarm.swarm.base.json_types import JsonObject

_BASIC_TYPES = {"time.Duration": "int64", "fs.FileMode": "uint32"}
_DECODED_AS = {
    # Older engines don't have this field, so it is serialized only if the request has it.
    ("swarm.Privileges", "NoNewPrivileges"): "*bool",
    # dockerd writes 0 for a missing limit.
    ("swarm.RestartPolicy", "MaxAttempts"): "uint64",
    # dockerd distinguishes an empty map from a missing map.
    ("network.IPAM", "Options"): f"*{MAP}string",
}
_NAMES_IN_ERRORS = {
    "swarm.SecretReferenceFileTarget": "FileTarget",
    "swarm.ConfigReferenceFileTarget": "FileTarget",
    "swarm.ConfigReferenceRuntimeTarget": "Empty",
    "swarm.NamedGenericResource": "NamedResource",
    "swarm.DiscreteGenericResource": "DiscreteResource",
    "swarm.GlobalService": "Empty",
    "swarm.GlobalJob": "Empty",
    "volume.TypeBlock": "Empty",
    "volume.Secret": "VolumeSecret",
    "network.ConfigReference": "ConfigSource",
}
"""The type names used in simswarm's decoding errors, where they differ from the Go names."""
_INTEGERS = {
    "int": range(-(2**63), 2**63),
    "int64": range(-(2**63), 2**63),
    "uint8": range(2**8),
    "uint32": range(2**32),
    "uint64": range(2**64),
}
_ZEROS = {"string": "", "bytes": "", "bool": False, "float32": 0} | dict.fromkeys(_INTEGERS, 0)
_NAMED_TYPE = re.compile(r"\w+\.(\w+)")
_JSON_NAMES: Mapping[type, str] = {dict: "object", list: "array", str: "string", bool: "bool"}
_SYNTAX_ERRORS = {
    "Expecting value": "looking for beginning of value",
    "Expecting property": "looking for beginning of object key string",
    "Expecting ':'": "after object key",
    "Expecting ','": "after object key:value pair",
}


def parse_json(text: str) -> Any:
    """Parse the first JSON value in `text`. Raise `ApiError` if it is missing or malformed."""
    text = text.strip()
    if not text:
        raise ApiError(400, "got EOF while reading request body")
    try:
        return json.JSONDecoder(parse_constant=_refuse_non_json_constant).raw_decode(text)[0]
    except json.JSONDecodeError as error:
        raise ApiError(400, _format_syntax_error(error)) from None
    except (RecursionError, ValueError):
        raise ApiError(400, "exceeded max depth or length of a value") from None


def read_json(text: str, kind: str) -> JsonObject:
    """Decode a request body as the Go type `kind`. As in Engine 23 and later, it may be empty."""
    text = text.strip() or "{}"
    try:
        decoded = decode(parse_json(text), kind)
    except ApiError as error:
        raise ApiError(400, f"invalid JSON: {error.message}") from None
    _, end = json.JSONDecoder().raw_decode(text)
    if text[end:].lstrip()[:1] not in ("", "]", "}"):
        raise ApiError(400, "unexpected content after JSON")
    return dict(decoded)


def _refuse_non_json_constant(name: str) -> NoReturn:
    raise json.JSONDecodeError("Expecting value", name, 0)


def _format_syntax_error(error: json.JSONDecodeError) -> str:
    rest = error.doc[error.pos :]
    if not rest or error.msg.startswith("Unterminated"):
        return "unexpected EOF"
    literal = {"n": "null", "t": "true", "f": "false"}.get(rest[0])
    if literal is not None and error.msg == "Expecting value":
        for found, expected in zip(rest, literal, strict=False):
            if found != expected:
                return f"invalid character '{found}' in literal {literal} (expecting '{expected}')"
    places = (place for start, place in _SYNTAX_ERRORS.items() if error.msg.startswith(start))
    return f"invalid character '{rest[0]}' {next(places, 'in string literal')}"


def decode(value: Any, kind: str, struct: str = "", path: str = "") -> Any:
    """Convert a parsed JSON value to a Go type.

    Args:
        value: The parsed JSON.
        kind: The Go type, such as `[]string` or `swarm.ServiceSpec`.
        struct: The struct that contains the value, for error messages.
        path: The dotted path of the value's field, for error messages.

    Raises:
        ApiError: The value does not match the type.
    """
    if kind.startswith("*"):
        return None if value is None else decode(value, kind[1:], struct, path)
    if value is None:
        value = [] if kind.startswith("[]") else _ZEROS.get(kind, {})
    match value:
        case dict() if kind in STRUCTS:
            return _decode_struct(value, kind, path)
        case dict() if kind.startswith(MAP):
            inner = kind.removeprefix(MAP)
            return {
                _replace_surrogates(key): decode(value[key], inner, struct, path)
                for key in sorted(value)
            }
        case list() if kind.startswith("[]"):
            return [decode(item, kind[2:], struct, path) for item in value]
        case str() if kind in ("string", "bytes"):
            return _replace_surrogates(value) if kind == "string" else _decode_base64(value)
        case list() | bytes() if kind == "bytes":
            return bytes(decode(list(value), "[]uint8", struct, path))
        case bool():
            if kind == "bool":
                return value
        case int() if value in _INTEGERS.get(kind, ()):
            return value
        case int() | float() if kind == "float32" and abs(value) < 1e38:
            return value
    actual_type = _JSON_NAMES.get(type(value), f"number {value}" if kind in _INTEGERS else "number")
    place = f"struct field {_format_short_type_name(struct)}{path}" if path else "value"
    expected_type = (
        f"swarm.{_format_short_type_name(kind)}"
        if kind in STRUCTS
        else _format_short_type_name(kind)
    )
    raise ApiError(
        400, f"json: cannot unmarshal {actual_type} into Go {place} of type {expected_type}"
    )


def _decode_struct(value: JsonObject, struct: str, path: str) -> JsonObject:
    by_lowercase_key = {key.lower(): item for key, item in value.items()}
    decoded = {}
    for name, kind, always in _get_decodable_fields(struct):
        item = decode(by_lowercase_key.get(name.lower()), kind, struct, f"{path}.{name}")
        if item or always or (item is not None and kind.startswith("*")):
            decoded[name] = item
    return decoded


@cache
def _get_decodable_fields(struct: str) -> list[tuple[str, str, bool]]:
    """Return the fields to decode for a Go struct, including those of embedded structs.

    Each field is a tuple of its JSON key, its Go type, and a flag that is true if the field is
    serialized even when empty.
    """
    fields: list[tuple[str, str, bool]] = []
    for field in iter_struct_fields(struct):
        if not field.key:
            fields += [
                (key, kind, always or field.is_always_written)
                for key, kind, always in _get_decodable_fields(field.type)
            ]
        elif not field.is_ignored:
            kind = _DECODED_AS.get((struct, field.name)) or _unwrap_type_annotation(field.type)
            fields.append((field.key, kind, field.is_always_written))
    return fields


def _unwrap_type_annotation(kind: str) -> str:
    """Replace named scalars by their basic types, and lists of pointers by lists of values."""
    named = _NAMED_TYPE.search(kind)
    if named and named[0] not in STRUCTS:
        kind = kind.replace(named[0], _BASIC_TYPES.get(named[0], "string"))
    return kind.replace("[]*", "[]").replace("[]uint8", "bytes")


def _format_short_type_name(kind: str) -> str:
    """Return a Go type name without its package prefix, for use in error messages."""
    return _NAMED_TYPE.sub(lambda named: _NAMES_IN_ERRORS.get(named[0], named[1]), kind)


def _replace_surrogates(text: str) -> str:
    """Replace lone surrogates, which JSON allows and UTF-8 doesn't."""
    return text if text.isascii() else re.sub("[\ud800-\udfff]", "\ufffd", text)


def _decode_base64(text: str) -> bytes:
    try:
        return base64.b64decode(re.sub("[\r\n]", "", text), validate=True)
    except ValueError:
        wrong = re.search("[^A-Za-z0-9+/\r\n]", text)
        position = len(text) // 4 * 4 if wrong is None else wrong.start()
        raise ApiError(400, f"illegal base64 data at input byte {position}") from None
