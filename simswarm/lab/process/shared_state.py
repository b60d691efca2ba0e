"""Detects modifications of global state that all members of a `lab.Process` cluster share.

Such an object survives a crash, so a program that keeps its data there would pass without a disk.
The adapter's module can't be imported again instead: it may be a test, a notebook or the script
that has started the hunt.
"""

from __future__ import annotations

import dis
import gc
import sys
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from itertools import pairwise
from logging import Logger
from pathlib import PurePath
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

Contents = dict[str, list[object]]
"""A comparable snapshot of each variable's contents, by variable name."""
_ATOMS = (str, bytes, int, float, bool, type(None))
_LOADS = ("LOAD_GLOBAL", "LOAD_NAME", "LOAD_DEREF")
_REFLECTION = frozenset(
    (
        "globals", "eval", "exec", "__globals__", "f_globals",
        "modules", "getmodule", "import_module", "__import__", "__main__",
    )
)  # fmt: skip
"""Names through which code can reach a global variable without naming the variable."""


class SharedVariablesSnapshot(NamedTuple):
    """A snapshot of the variables that all members share."""

    named: Contents
    """The variables that the code refers to by name."""
    indirect: Contents
    """The other globals of its modules, if the code uses reflection such as `globals()`."""


def find_changed_variables(before: Contents, after: Contents) -> list[str]:
    """Return the names of the shared variables that differ between two snapshots."""
    return [name for name in before | after if before.get(name) != after.get(name)]


def count_module_attributes() -> dict[ModuleType, int]:
    """Return the number of attributes of each loaded module."""
    modules = sys.modules.copy().values()
    return {module: len(vars(module)) for module in modules if type(module) is ModuleType}


def find_added_attributes(counts: Mapping[ModuleType, int]) -> Iterator[str]:
    """Yield the names of data attributes added to modules, as by `builtins.store = {}`."""
    for module, count in counts.items():
        if len(vars(module)) > count:
            for name, value in list(vars(module).items())[count:]:
                # Lazy imports add modules, classes and functions.
                if not (name.endswith("__") or callable(value) or isinstance(value, ModuleType)):
                    yield f"{module.__name__}.{name}"


def snapshot_shared_state(
    adapter: type, skipped: frozenset[str], originals: Mapping[int, object]
) -> SharedVariablesSnapshot:
    """Take a snapshot of all variables that are reachable from the class `adapter`.

    Args:
        adapter: The class.
        skipped: Packages whose modules, classes and functions aren't looked into.
        originals: The objects that the seam has replaced, by the ids of their replacements.
    """
    seen: dict[int, object] = {}
    named = _walk_object_graph([(adapter.__name__, adapter)], seen, skipped, originals)
    functions = [
        item
        for item in seen.values()
        if isinstance(item, FunctionType)
        and str(item.__globals__.get("__name__", "builtins")).partition(".")[0] not in skipped
    ]
    namespaces = {function.__globals__["__name__"]: function.__globals__ for function in functions}
    names = {name for function in functions for name in _find_referenced_names(function.__code__)}
    if names.isdisjoint(_REFLECTION.union(namespaces)) and id(globals) not in seen:
        return SharedVariablesSnapshot(named, {})
    variables = [
        (name, value)
        for namespace in namespaces.values()
        for name, value in namespace.items()
        if not name.endswith("__") and name not in named
    ]
    # A script or notebook also imports large packages that the program doesn't use.
    unrelated = sys.modules.keys() - {name.partition(".")[0] for name in namespaces}
    return SharedVariablesSnapshot(
        named, _walk_object_graph(variables, seen, skipped | unrelated, originals)
    )


def _find_referenced_names(code: CodeType) -> Iterator[str]:
    """Yield the names of the globals, attributes and imported modules that a code object uses."""
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _find_referenced_names(constant)


def _walk_object_graph(
    pending_variables: list[tuple[str, object]],
    visited_objects: dict[int, object],
    skipped_packages: frozenset[str],
    unpatched_objects: Mapping[int, object],
) -> Contents:
    """Traverse the objects reachable from some variables, and return a snapshot per variable.

    Every visited object is added to `visited_objects`.
    """
    contents: Contents = {}
    while pending_variables:
        name, item = pending_variables.pop()
        item = unpatched_objects.get(id(item), item)
        if type(item) in _ATOMS:
            contents.setdefault(name, []).append(item)
        elif id(item) not in visited_objects:
            visited_objects[id(item)] = item
            parts = [
                (inner or name, part) for inner, part in _find_referents(item, skipped_packages)
            ]
            contents.setdefault(name, []).append((type(item).__name__, len(parts)))
            pending_variables += parts
    return contents


def _find_referents(item: Any, skipped_packages: frozenset[str]) -> Iterator[tuple[str, object]]:
    """Yield the objects that an object refers to, with their names if they are variables."""
    if isinstance(item, ModuleType | type | FunctionType):
        module = item.__name__ if isinstance(item, ModuleType) else item.__module__
        if str(module).partition(".")[0] in skipped_packages:
            return
        for name, value in vars(item).items():
            # Python has caches of its own under such names
            if callable(value) or not name.startswith(("__", "_abc_")):
                yield name, value
        if isinstance(item, type):
            yield from (("", base) for base in item.__bases__)
        elif isinstance(item, FunctionType):
            yield from _find_outer_variables(item)
    elif isinstance(item, bytearray):
        yield "", bytes(item)
    elif not isinstance(item, Logger | PurePath):  # these fill caches, too
        with suppress(AttributeError):  # Python makes this dictionary at its first use
            object.__getattribute__(item, "__dict__")
        keys = dict.keys(item) if isinstance(item, dict) else ()
        yield from (("", part) for part in (*keys, *gc.get_referents(item)))


def _find_outer_variables(function: FunctionType) -> Iterator[tuple[str, object]]:
    """Yield a function's default arguments, and the global and closure variables that it reads."""
    yield from (("", function.__defaults__), ("", function.__kwdefaults__))
    cells = dict(zip(function.__code__.co_freevars, function.__closure__ or (), strict=True))
    for name, only_appends in _find_loaded_names(function.__code__):
        values = (
            gc.get_referents(cells[name]) if name in cells else [function.__globals__.get(name)]
        )
        yield from ((name, value) for value in values if not (only_appends and type(value) is list))


@lru_cache(maxsize=4096)
def _find_loaded_names(code: CodeType) -> tuple[tuple[str, bool], ...]:
    """Return `(name, is_append)` for each global or closure variable that a code object loads."""
    loads: list[tuple[str, bool]] = []
    for instruction, following in pairwise(dis.get_instructions(code)):
        if instruction.opname in _LOADS:
            is_attribute = following.opname in ("LOAD_ATTR", "LOAD_METHOD")
            loads.append((instruction.argval, is_attribute and following.argval == "append"))
        elif isinstance(instruction.argval, CodeType):
            loads += _find_loaded_names(instruction.argval)
    return tuple(dict.fromkeys(loads))
