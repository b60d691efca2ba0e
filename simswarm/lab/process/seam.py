"""Patches the standard library so that its calls go to the simulated machine that is running.

During a run, each function that a machine's `calls` name is replaced by a switch, also in modules
that have imported it by name. The switch calls the original for the lab and for other real threads.

Invariants:
    I1. When a run ends, in whatever way, every patched name is restored.
    I2. The exception of a signal's handler, such as Ctrl-C, ends the program's step. It is raised
        in the lab, when no patch is partly applied.
"""

from __future__ import annotations

import signal
import sys
import threading
from abc import ABCMeta
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial, reduce
from types import FunctionType, ModuleType, WrapperDescriptorType
from typing import Any

from simswarm.lab.process.scheduler import Calls, Scheduler

Variable = tuple[object, str, object]
"""A variable to patch, as a tuple of its owner (such as a module), its name and a value."""
_INHERITED = object()
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGALRM, signal.SIGVTALRM)
_UNTOUCHED = ("simswarm", "importlib", "_frozen_importlib", "_frozen_importlib_external")
"""Packages in which names imported from the standard library are not patched."""
_BINDING_EARLY = ("glob", "sched", "tempfile", "multiprocessing.connection")
"""Modules whose classes have system calls as static methods, or as defaults of arguments."""


class _ActiveStdlibReplacements(threading.local):
    calls: Calls | None = None


# A process has one standard library, so this state can't belong to a run.
_active = _ActiveStdlibReplacements()
_run_lock = threading.Lock()


@dataclass(frozen=True, slots=True)
class _CallDispatcher:
    name: str
    real: Any

    def call(self, /, *args: Any, **kwargs: Any) -> Any:
        calls = _active.calls
        return (self.real if calls is None else calls[self.name])(*args, **kwargs)


def _build_replacement(name: str, owner: object, real: Any, simulated: Any) -> Any:
    """Return the object that replaces a standard library function, method or class during a run."""
    call = _CallDispatcher(name, real).call  # like a built-in function, it doesn't bind as a method
    if isinstance(owner, type):
        is_method = isinstance(real, FunctionType | WrapperDescriptorType)
        return (lambda *args, **kwargs: call(*args, **kwargs)) if is_method else call
    if not isinstance(real, type):
        return call
    base = simulated.func if isinstance(simulated, partial) else simulated
    return _build_dispatching_class(
        name, real, base if isinstance(base, type) else _UnsupportedClassPlaceholder
    )


class _UnsupportedClassPlaceholder:
    """The base class of placeholders for unsupported classes.

    Instantiating a placeholder aborts the run.
    """


def _build_dispatching_class(name: str, real: type, base: Any) -> type:
    """Build a proxy for a standard library class that supports subclassing and `isinstance`."""

    class Meta(ABCMeta):
        def __call__(cls, *args: Any, **kwargs: Any) -> Any:
            if _active.calls is None:
                return real(*args, **kwargs)
            if base is _UnsupportedClassPlaceholder:
                return _active.calls[name]()
            return super().__call__(*args, **kwargs)

        def __instancecheck__(cls, item: object) -> bool:
            return isinstance(item, (real, base)) if cls is switch else cls in type(item).__mro__

        def __subclasscheck__(cls, other: type) -> bool:
            # Not `issubclass`: an abstract `base` asks its subclasses, including this class.
            parents = (real, base) if cls is switch else (cls,)
            return any(parent in other.__mro__ for parent in parents)

    def initialize(self: object, *args: Any, **kwargs: Any) -> None:
        """Call the simulated class's constructor, prepending the machine's bound arguments."""
        assert _active.calls is not None
        base.__init__(self, *getattr(_active.calls[name], "args", ()), *args, **kwargs)

    attributes: dict[str, Any] = {"__module__": real.__module__}
    if base is _UnsupportedClassPlaceholder:
        # subclasses of the real class call its `__init__` by this name
        attributes["__init__"] = _CallDispatcher(name, vars(real)["__init__"]).call
    elif base.__init__ is not object.__init__:
        attributes["__init__"] = initialize
    switch = Meta(real.__name__, (base,), attributes)
    return switch


def _swap_variables(variables: list[Variable]) -> None:
    """Set each variable to its listed value, and store its previous value in the list."""
    for position, (owner, name, value) in enumerate(variables):
        variables[position] = owner, name, getattr(owner, name)
        setattr(owner, name, value)


class StdlibPatcher:
    """The set of patches applied to the standard library during one run."""

    def __init__(self) -> None:
        self._calls: Calls = {}
        self._changes: list[tuple[object, str, object, object]] = []
        """The owner, name, original and replacement of each changed attribute."""
        self._by_original: dict[int, object] = {}
        self._known_modules: set[str] = set()
        self._scheduler: Scheduler | None = None
        self._variables: list[Variable] = []
        self._interrupt: BaseException | None = None

    @contextmanager
    def run(self) -> Iterator[None]:
        """Return a context manager that undoes all standard library patches on exit."""
        is_main = threading.current_thread() is threading.main_thread()
        handlers = {number: signal.getsignal(number) for number in _SIGNALS if is_main}
        with _run_lock:
            try:
                for number, handler in handlers.items():
                    if callable(handler):
                        signal.signal(number, partial(self._on_signal, handler))
                yield
            finally:
                self._undo_patches()
                for number, handler in handlers.items():
                    if callable(handler):
                        signal.signal(number, handler)
                self.raise_interrupt()

    def raise_interrupt(self) -> None:
        """Re-raise the deferred exception of a signal handler, if there is one."""
        if self._interrupt is not None:
            interrupt = self._interrupt
            self._interrupt = None
            raise interrupt

    def get_originals(self) -> dict[int, object]:
        """Map the `id()` of each replacement to the original function or class."""
        return {id(replacement): original for _, _, original, replacement in self._changes}

    def enter(self, calls: Calls, variables: list[Variable], scheduler: Scheduler) -> None:
        """Redirect standard library calls to a machine, and install its global variables."""
        if not self._calls:
            self._calls = calls
            self._apply_patches()
        _swap_variables(variables)
        _active.calls = calls
        self._variables = variables
        self._scheduler = scheduler

    def leave(self) -> None:
        """Stop redirecting standard library calls, and restore the lab's global variables."""
        _active.calls = self._scheduler = None
        _swap_variables(self._variables)

    @contextmanager
    def unpatched(self) -> Iterator[None]:
        """Temporarily restore the real standard library, in order to import a shared module."""
        calls = _active.calls
        scheduler = self._scheduler
        assert calls is not None
        assert scheduler is not None
        self.leave()
        self._undo_patches()
        try:
            yield
        finally:
            self._apply_patches()
            self.enter(calls, self._variables, scheduler)

    def _on_signal(self, handler: Callable[..., object], number: int, frame: object) -> None:
        calls = _active.calls
        _active.calls = None
        try:
            handler(number, frame)
            return
        except BaseException as error:
            self._interrupt = error.with_traceback(None)
        finally:
            _active.calls = calls
        if calls and self._scheduler and self._scheduler.is_in_thread:
            self._scheduler.abort(self._interrupt)

    def _apply_patches(self) -> None:
        new = {
            name: module
            for name, module in sys.modules.copy().items()
            if name not in self._known_modules
        }
        self._known_modules.update(new)
        for name, simulated in self._calls.items():
            module, _, path = name.partition(":")
            *classes, attribute = path.split(".")
            if new.get(module) is None:
                continue
            owner = reduce(getattr, classes, new[module])
            if (real := getattr(owner, attribute, None)) is not None:
                replacement = _build_replacement(name, owner, real, simulated)
                original = vars(owner).get(attribute, _INHERITED)
                self._changes.append((owner, attribute, original, replacement))
                if not classes:
                    self._by_original[id(real)] = replacement
        for name, loaded_module in new.items():
            if type(loaded_module) is ModuleType and name.partition(".")[0] not in _UNTOUCHED:
                self._collect_imported_name_patches(loaded_module)
            if name in _BINDING_EARLY:
                self._collect_method_patches(loaded_module)
        for target, attribute, _, replacement in self._changes:
            setattr(target, attribute, replacement)

    def _collect_imported_name_patches(self, module: ModuleType) -> None:
        names = vars(module)
        replacements = self._by_original
        is_python = "__builtins__" in names
        if is_python and not replacements.keys().isdisjoint(map(id, names.values())):
            for name, value in list(names.items()):
                if id(value) in replacements:
                    self._changes.append((module, name, value, replacements[id(value)]))

    def _collect_method_patches(self, module: ModuleType) -> None:
        replacements = self._by_original
        for owner in (value for value in vars(module).values() if isinstance(value, type)):
            for name, method in vars(owner).items():
                if isinstance(method, staticmethod) and id(method.__func__) in replacements:
                    self._changes.append((owner, name, method, replacements[id(method.__func__)]))
                elif isinstance(method, FunctionType) and (old := method.__defaults__):
                    new = tuple(replacements.get(id(value), value) for value in old)
                    self._changes.append((method, "__defaults__", old, new))

    def _undo_patches(self) -> None:
        for owner, name, original, _ in self._changes:
            if original is _INHERITED:
                delattr(owner, name)
            else:
                setattr(owner, name, original)
