"""Formats the messages of a node under test for reports, without knowing their encoding."""

from __future__ import annotations

import io
import json
import pickle
import reprlib
import zlib
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

import msgspec

MAX_TEXT = 160
"""The maximum length of a message's description, in characters."""
MAX_ITEMS = 9
"""The maximum number of items of a dict or set that reports show."""
MAX_BYTES = 1 << 20
HEADERS = (0, 4, 8, 2)
"""Common sizes of a message's length prefix, in bytes."""
_short_repr = reprlib.Repr()
_short_repr.maxdict = _short_repr.maxset = MAX_ITEMS
_short_repr.maxstring = 16
short_repr = _short_repr.repr


def describe_message(data: bytes) -> str:
    """Format a message for a report: as fields if it is a JSON object, otherwise as raw bytes."""
    return _describe_fields(data, json.loads) or repr(data[:MAX_TEXT])


def describe_packet(data: bytes) -> str:
    """Format a packet by its fields if it can be decoded, and otherwise as raw bytes.

    Dictionaries in JSON, MessagePack and pickle are recognized, even if they are length-prefixed or
    compressed. The bytes must come from trusted code.
    """
    for header in HEADERS:
        body = data[header:]
        with suppress(zlib.error):
            body = zlib.decompressobj().decompress(body, MAX_BYTES)
        for decode in (json.loads, msgspec.msgpack.decode, _unpickle):
            if text := _describe_fields(body, decode):
                return text
    return repr(data[:MAX_TEXT])


def format_assignments(values: Mapping[str, str]) -> str:
    """Format a mapping as `name=value` pairs."""
    return " ".join(f"{name}={value}" for name, value in values.items())


class _DataUnpickler(pickle.Unpickler):
    """An unpickler that never imports or calls the classes that a pickle refers to."""

    def find_class(self, module: str, name: str) -> Any:
        # protocol 2 writes bytes as one of these calls
        if (module, name) in (("_codecs", "encode"), ("__builtin__", "bytes")):
            return lambda text="", encoding="": text.encode("latin-1")
        return type(name, (_PickledObjectPlaceholder,), {})


class _PickledObjectPlaceholder(dict[str, Any]):
    """A placeholder for a pickled object, with its class name and attributes."""

    def __setstate__(self, attributes: dict[str, Any]) -> None:
        self.update({"kind": type(self).__name__, **attributes})


def _unpickle(data: bytes) -> Any:
    return _DataUnpickler(io.BytesIO(data)).load() if data.startswith(pickle.PROTO) else None


def _describe_fields(data: bytes, decode: Callable[[bytes], Any]) -> str:
    with suppress(Exception):  # each decoder has its own errors for bytes of another format
        if isinstance(fields := decode(data), dict):
            kind = fields.pop("kind", None) or fields.pop("type", "")
            values = {name: _describe_field(value) for name, value in fields.items()}
            return f"{kind} {format_assignments(values)}".strip()
    return ""


def _describe_field(value: object) -> str:
    text = short_repr(value)
    if isinstance(value, list) and len(value) > 1:
        return min(text, f"[{short_repr(value[0])} and {len(value) - 1} more]", key=len)
    return text
