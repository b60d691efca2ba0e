"""Notices changes of the objects that all members and boots of an adapter share.

Such an object survives a crash, so a program that keeps its data there would pass without a disk.
The adapter's module can't be imported again instead: it may be a test, a notebook or the script
that has started the hunt.
"""

from __future__ import annotations

import dis
import gc
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import pairwise
from logging import Logger
from pathlib import PurePath
from types import CodeType, FunctionType, ModuleType
from typing import Any

Contents = dict[str, list[object]]
"""Plain values that stand for the content of each variable."""
_ATOMS = (str, bytes, int, float, bool, type(None))
_LOADS = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF")


def contents_of(
    adapter: type, skipped: frozenset[str], originals: Mapping[int, object]
) -> Contents:
    """Return the content of all variables that a class can reach by their names.

    Args:
        adapter: The class.
        skipped: Packages whose modules, classes and functions aren't looked into.
        originals: The objects that the seam has replaced, by the ids of their replacements.
    """
    contents: Contents = {}
    pending: list[tuple[str, object]] = [(adapter.__name__, adapter)]
    seen = {}
    while pending:
        name, item = pending.pop()
        item = originals.get(id(item), item)
        if type(item) in _ATOMS:
            contents.setdefault(name, []).append(item)
        elif id(item) not in seen:
            seen[id(item)] = item
            parts = [(inner or name, part) for inner, part in _parts(item, skipped)]
            contents.setdefault(name, []).append((type(item).__name__, len(parts)))
            pending += parts
    return contents


def _parts(item: Any, skipped: frozenset[str]) -> Iterator[tuple[str, object]]:
    """Yield the objects that an object refers to, with their names if they are variables."""
    if isinstance(item, ModuleType | type | FunctionType):
        module = item.__name__ if isinstance(item, ModuleType) else item.__module__
        if str(module).partition(".")[0] in skipped:
            return
        for name, value in vars(item).items():
            # Python has caches of its own under such names
            if callable(value) or not name.startswith(("__", "_abc_")):
                yield name, value
        if isinstance(item, type):
            yield from (("", base) for base in item.__bases__)
        elif isinstance(item, FunctionType):
            yield from _variables(item)
    elif isinstance(item, bytearray):
        yield "", bytes(item)
    elif not isinstance(item, Logger | PurePath):  # these fill caches, too
        with suppress(AttributeError):  # Python makes this dictionary at its first use
            object.__getattribute__(item, "__dict__")
        keys = dict.keys(item) if isinstance(item, dict) else ()
        yield from (("", part) for part in (*keys, *gc.get_referents(item)))


def _variables(function: FunctionType) -> Iterator[tuple[str, object]]:
    """Yield a function's defaults, and the outer variables from which it can learn something."""
    yield from (("", function.__defaults__), ("", function.__kwdefaults__))
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    for name, only_appends in _loads(function.__code__):
        values = (
            gc.get_referents(cells[name]) if name in cells else [function.__globals__.get(name)]
        )
        yield from ((name, one) for one in values if not (only_appends and type(one) is list))


@lru_cache(maxsize=4096)
def _loads(code: CodeType) -> tuple[tuple[str, bool], ...]:
    """Return the outer names in some code, each with True if `.append` follows it."""
    found: list[tuple[str, bool]] = []
    for one, following in pairwise(dis.get_instructions(code)):
        if one.opname in _LOADS:
            is_attribute = following.opname in ("LOAD_ATTR", "LOAD_METHOD")
            found.append((one.argval, is_attribute and following.argval == "append"))
        elif isinstance(one.argval, CodeType):
            found += _loads(one.argval)
    return tuple(dict.fromkeys(found))
