"""Generates values of any type from a fuzzer's bytes (`tests/swarm/wire/values.py` for atheris).

Strings and numbers are often taken from known values, so that requests refer to existing objects.
"""

from __future__ import annotations

import types
from collections.abc import Sequence
from enum import IntEnum
from typing import Any, Literal, Protocol, Union, get_args, get_origin

import msgspec


class Bytes(Protocol):
    """The methods of atheris.FuzzedDataProvider that are used here."""

    def ConsumeBool(self) -> bool: ...
    def ConsumeFloat(self) -> float: ...
    def ConsumeBytes(self, count: int) -> bytes: ...
    def ConsumeUnicodeNoSurrogates(self, count: int) -> str: ...
    def ConsumeIntInRange(self, least: int, most: int) -> int: ...


class Drawing:
    """Draws values; `words` and `numbers` are known ones."""

    def __init__(self, source: Bytes, words: Sequence[str], numbers: Sequence[int]) -> None:
        self._source = source
        self._words, self._numbers = list(words), list(numbers)

    def learn(self, id: str, version: int) -> None:
        """There is an object to name: from now on about as often as all else together."""
        self._words += [id] * len(self._words)
        self._numbers += [version] * len(self._numbers)

    def one_of(self, choices: Sequence[Any]) -> Any:
        """One of them."""
        return choices[self._source.ConsumeIntInRange(0, len(choices) - 1)]

    def value(self, kind: Any) -> Any:
        """A value of a type: a plain one, an enum, a tuple, a union, or a `Value` class."""
        origin, arguments = get_origin(kind), get_args(kind)
        if origin in (Union, types.UnionType):
            return self.value(self.one_of(arguments))
        if origin is Literal:
            return self.one_of(arguments)
        if origin is tuple and arguments[-1] is Ellipsis:
            count = self._source.ConsumeIntInRange(0, 2)
            return tuple([self.value(arguments[0]) for _ in range(count)])
        if origin is tuple:
            return tuple([self.value(member) for member in arguments])
        if issubclass(kind, msgspec.Struct):
            fields = msgspec.structs.fields(kind)
            return kind(
                **{field.name: self.value(field.type) for field in fields if self._is_said(field)}
            )
        return self.one_of(list(kind)) if issubclass(kind, IntEnum) else self._plain(kind)

    def _is_said(self, field: msgspec.structs.FieldInfo) -> bool:
        """Most of what has a default keeps it: who is wrong in one place only gets further."""
        return field.required or not self._source.ConsumeIntInRange(0, 3)

    def _plain(self, kind: type) -> Any:
        source = self._source
        if kind is types.NoneType:
            return None
        if kind is bool:
            return source.ConsumeBool()
        if kind is float:
            return source.ConsumeFloat()
        if kind is bytes:
            return source.ConsumeBytes(8)
        is_known = source.ConsumeIntInRange(0, 3)
        if kind is int:
            new = source.ConsumeIntInRange(-(2**63), 2**64 - 1) if not is_known else 0
            return self.one_of(self._numbers) if is_known else new
        assert kind is str, kind
        return self.one_of(self._words) if is_known else source.ConsumeUnicodeNoSurrogates(8)
