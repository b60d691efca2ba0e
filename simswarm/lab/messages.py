"""Puts messages of unknown formats into words, for reports and pages."""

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
"""Characters of a message's description."""
MAX_ITEMS = 9
"""Size up to which a dict or set is shown."""
MAX_BYTES = 1 << 20
HEADERS = (0, 4, 8, 2)
"""Usual sizes of the length in front of a message, in bytes."""
_short_repr = reprlib.Repr()
_short_repr.maxdict = _short_repr.maxset = MAX_ITEMS
_short_repr.maxstring = 16
short_repr = _short_repr.repr


def describe_message(data: bytes) -> str:
    """Describe a message by its fields if it is a JSON object, else by its bytes."""
    return _describe_fields(data, json.loads) or repr(data[:MAX_TEXT])


def describe_packet(data: bytes) -> str:
    """Describe a dictionary in JSON, MessagePack or pickle by its fields, also behind a length or
    compressed, and anything else by its bytes. The bytes must come from trusted code."""
    for header in HEADERS:
        body = data[header:]
        with suppress(zlib.error):
            body = zlib.decompressobj().decompress(body, MAX_BYTES)
        for decode in (json.loads, msgspec.msgpack.decode, _unpickle):
            if text := _describe_fields(body, decode):
                return text
    return repr(data[:MAX_TEXT])


def assignments(values: Mapping[str, str]) -> str:
    """Return `name=value` for each item."""
    return " ".join(f"{name}={value}" for name, value in values.items())


class _DataUnpickler(pickle.Unpickler):
    """Reads a pickle without calling the code that it names."""

    def find_class(self, module: str, name: str) -> Any:
        # protocol 2 writes bytes as one of these calls
        if (module, name) in (("_codecs", "encode"), ("__builtin__", "bytes")):
            return lambda text="", encoding="": text.encode("latin-1")
        return type(name, (_Instance,), {})


class _Instance(dict[str, Any]):
    """An object in a pickle, as the name of its class and its attributes."""

    def __setstate__(self, attributes: dict[str, Any]) -> None:
        self.update({"kind": type(self).__name__, **attributes})


def _unpickle(data: bytes) -> Any:
    return _DataUnpickler(io.BytesIO(data)).load() if data.startswith(pickle.PROTO) else None


def _describe_fields(data: bytes, decode: Callable[[bytes], Any]) -> str:
    with suppress(Exception):  # each decoder has its own errors for bytes of another format
        if isinstance(fields := decode(data), dict):
            kind = fields.pop("kind", None) or fields.pop("type", "")
            values = {name: _describe_field(value) for name, value in fields.items()}
            return f"{kind} {assignments(values)}".strip()
    return ""


def _describe_field(value: object) -> str:
    if isinstance(value, list) and len(value) > 1:
        return f"[{short_repr(value[0])} and {len(value) - 1} more]"
    return short_repr(value)
