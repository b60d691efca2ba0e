"""Imports a fresh copy of the program's modules at every boot, as a new process would.

All members share the standard library, simswarm, packages with C extensions (Python can load those
only once), and the adapter's module with the packages that it has imported outside `main`.
"""

from __future__ import annotations

import dis
import importlib.util
import sys
from builtins import __import__ as real_import
from collections.abc import Iterator
from functools import lru_cache
from importlib import import_module as real_import_module
from importlib.machinery import ExtensionFileLoader, ModuleSpec, SourceFileLoader
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple, NoReturn

from simswarm.lab.hosting import NotSimulated
from simswarm.lab.process.scheduler import Calls, Scheduler
from simswarm.lab.process.seam import StdlibPatcher
from simswarm.lab.process.threads import REAL_LOCKS

EXTENSIONS = (
    "msgpack", "msgspec", "orjson", "ujson", "simplejson", "yaml", "cbor2", "lz4", "xxhash",
    "cryptography", "markupsafe", "pydantic", "pydantic_core", "charset_normalizer",
    "aiohttp", "frozenlist", "multidict", "propcache", "yarl", "tornado", "websockets",
)  # fmt: skip
"""Packages whose C extensions are safe to load, because they use no I/O, clocks or threads."""


class SharedCode(NamedTuple):
    """The Python modules that all simulated nodes share, because they are imported only once."""

    packages: frozenset[str]
    adapter_modules: frozenset[str]
    imported_early: tuple[str, ...]
    """Packages that are shared only because the adapter has imported them outside `main`."""
    locks: tuple[tuple[object, str], ...]
    """The owners and names of the real locks in the adapter's module and in those packages."""
    adapter: type


def find_shared_code(adapter: type, extensions: tuple[str, ...]) -> SharedCode:
    """Find the Python modules that all nodes created from the class `adapter` will share.

    Raises:
        NotSimulated: the adapter uses a C extension that isn't listed.
    """
    packages = {
        *sys.stdlib_module_names,
        "simswarm",
        *map(_get_top_level_package, (*EXTENSIONS, *extensions)),
    }
    own = {
        base.__module__
        for base in adapter.__mro__
        if _get_top_level_package(base.__module__) not in packages
    }
    early = sorted(set(map(_get_top_level_package, _find_used_modules(adapter, own))) - packages)
    for name, module in sys.modules.copy().items() if early else ():
        loader = (
            getattr(module, "__loader__", None) if _get_top_level_package(name) in early else None
        )
        if isinstance(loader, ExtensionFileLoader):
            raise NotSimulated(
                f"the C extension {name} isn't simulated; {_format_extension_hint(name)}"
            )
    modules = [
        module
        for name, module in sys.modules.copy().items()
        if name in own or _get_top_level_package(name) in early
    ]
    classes = [
        value for module in modules for value in vars(module).values() if isinstance(value, type)
    ]
    locks = tuple(
        (owner, name)
        for owner in dict.fromkeys([*modules, *classes, *adapter.__mro__])
        for name, value in vars(owner).items()
        if type(value) in REAL_LOCKS
    )
    return SharedCode(
        frozenset((*packages, *early)), frozenset((*own, "__main__")), tuple(early), locks, adapter
    )


def _find_used_modules(adapter: type, own_modules: set[str]) -> Iterator[str]:
    """Yield the names of the modules that the class `adapter` refers to through globals.

    Classes and functions that are defined in `own_modules` are searched recursively.
    """
    pending: list[Any] = [adapter]
    seen = {}
    while pending:
        item = pending.pop()
        if id(item) in seen:
            continue
        seen[id(item)] = item
        if isinstance(item, ModuleType):
            yield item.__name__
        elif not isinstance(item, type | FunctionType):
            pending.append(type(item))
        elif item.__module__ not in own_modules:
            yield item.__module__ or "builtins"
        elif isinstance(item, type):
            pending += [*item.__bases__, *vars(item).values()]
        else:
            pending += [item.__globals__.get(name) for name in _find_global_names(item.__code__)]


def _find_global_names(code: CodeType) -> Iterator[str]:
    for instruction in dis.get_instructions(code):
        if instruction.opname in ("LOAD_GLOBAL", "LOAD_NAME"):
            yield instruction.argval
        elif isinstance(instruction.argval, CodeType):
            yield from _find_global_names(instruction.argval)


def _get_top_level_package(module: str) -> str:
    return module.partition(".")[0]


def _format_extension_hint(module: str) -> str:
    package = _get_top_level_package(module)
    return f"if the extension uses no I/O, clocks or threads, add {package!r} to `extensions`"


class Imports:
    """A machine's private modules, which are in `sys.modules` only while the machine runs."""

    def __init__(self, shared: SharedCode, seam: StdlibPatcher, scheduler: Scheduler) -> None:
        self._shared = shared
        self._seam = seam
        self._scheduler = scheduler
        self._packages: set[str] = set()
        self._own: dict[str, ModuleType] = {}
        self._hidden: dict[str, ModuleType] = {}
        """The lab's own copies of these modules, which are hidden while the machine runs."""
        self._main = sys.modules["__main__"]
        self._count = 0
        """The size of `sys.modules` at `enter`. A different size means that `_own` is out of date.
        """

    def build_replacements(self) -> Calls:
        """Return the simulated replacements for Python's import functions, keyed by name."""
        return {
            "builtins:__import__": self._import,
            "importlib:import_module": self._import_module,
            "importlib.machinery:SourceFileLoader.get_code": _load_module_code,
            "importlib.machinery:ExtensionFileLoader.create_module": self._refuse_extension,
        }

    def enter(self) -> None:
        """Install this machine's modules in `sys.modules`."""
        for name in self._hidden:
            sys.modules.pop(name, None)
        self._main = sys.modules["__main__"]
        sys.modules.update(self._own)
        self._count = len(sys.modules)

    def leave(self) -> None:
        """Remove this machine's modules from `sys.modules`, and restore the lab's modules."""
        if len(sys.modules) != self._count:
            self._own = self._find_loaded_modules(self._packages)
        for name in self._own:
            sys.modules.pop(name, None)
        # a script that runs as `__main__` has replaced that module
        if (main := sys.modules.get("__main__", self._main)) is not self._main:
            self._own["__main__"] = main
        sys.modules.update(self._hidden, __main__=self._main)

    def pop_private_modules(self) -> dict[str, ModuleType]:
        """Remove and return this machine's private modules."""
        own = self._own
        self._own = {}
        return own

    def _find_loaded_modules(self, packages: set[str]) -> dict[str, ModuleType]:
        prefixes = tuple(packages)
        shared = self._shared.adapter_modules
        return {
            name: module
            for name, module in sys.modules.copy().items()
            if name.startswith(prefixes)
            and _get_top_level_package(name) in packages
            and name not in shared
        }

    def _import(
        self, name: str, globals: Any = None, locals: Any = None, fromlist: Any = (), level: int = 0
    ) -> ModuleType:
        package = globals.get("__package__") if level else None
        self._prepare_import(
            importlib.util.resolve_name("." * level + name, package), fromlist or ()
        )
        return real_import(name, globals, locals, fromlist, level)

    def _import_module(self, name: str, package: str | None = None) -> ModuleType:
        self._prepare_import(importlib.util.resolve_name(name, package), ())
        return real_import_module(name, package)

    def _prepare_import(self, name: str, parts: Any) -> None:
        """Prepare `sys.modules` so that the simulated program imports the right copy of a module.

        A shared module is loaded unpatched. For a private module, the lab's own copy is hidden.
        """
        package = _get_top_level_package(name)
        if package in self._shared.packages:
            names = getattr(sys.modules.get(name), "__dict__", None)
            if names is None or ("__path__" in names and not all(part in names for part in parts)):
                self._import_shared(name, parts)
        elif package not in self._packages and name not in self._shared.adapter_modules:
            self._packages.add(package)
            self._count = 0
            for module in self._find_loaded_modules({package}):
                self._hidden[module] = sys.modules.pop(module)

    def _import_shared(self, name: str, parts: Any) -> None:
        path = sys.path
        self.leave()
        try:
            with self._seam.unpatched():
                lab_path = sys.path
                sys.path = path
                try:
                    real_import(name, fromlist=parts)
                finally:
                    sys.path = lab_path
        finally:
            self._hidden = self._find_loaded_modules(self._packages)
            self.enter()

    def _refuse_extension(self, loader: object, spec: ModuleSpec) -> NoReturn:
        self._scheduler.refuse(f"the C extension {spec.name}", _format_extension_hint(spec.name))


def _load_module_code(loader: SourceFileLoader, name: str) -> CodeType:
    """Return a module's code without writing a `.pyc` file."""
    return _compile(loader.path, loader.get_data(loader.path))


@lru_cache(maxsize=2048)
def _compile(path: str, source: bytes) -> CodeType:
    return compile(source, path, "exec", dont_inherit=True)
