"""Sends a user's function to other processes: local workers, or those of a Dask cluster.

A worker can't import the user's code, which may be in a notebook, in the main script, or in a file
on another machine. So that code is pickled by value, with everything that it refers to. Only
installed packages are pickled by name.

Invariant: a pickled function is never saved in, or read from, a scenario, bundle or journal.
"""

from __future__ import annotations

import io
import linecache
import marshal
import pickle
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from hashlib import sha256
from pathlib import PurePath
from sysconfig import get_python_version
from types import CodeType, ModuleType
from typing import Any

import cloudpickle

from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.strategies import Strategy


class PackedFunction(Value, frozen=True):
    """A user's function as a plain value, which any executor can send as part of a job."""

    label: str
    """The words for the function in an error, such as `the measure 'elections'`."""
    pickled: bytes
    fingerprint: str
    """A hash of the function's code and of the values that it refers to, for journals."""
    python: str
    """The version of Python for which the function was compiled, such as `3.13`."""

    def load(self) -> Callable[..., Any]:
        """Return a new copy of the function.

        Raises:
            FailedPrecondition: The function needs a package that this process can't import, or
                another version of Python.
        """
        if self.python != (own := get_python_version()):
            raise FailedPrecondition(
                f"a worker has Python {own}, but {self.label} needs {self.python}: "
                "start the workers with the same version of Python"
            )
        try:
            function: Callable[..., Any] = pickle.loads(self.pickled)
        except Exception as error:
            raise FailedPrecondition(
                f"a worker can't load {self.label} ({type(error).__name__}: {error}): "
                "install the packages that it uses on every worker"
            ) from None
        return function


def pack_function(function: Callable[..., Any], label: str) -> PackedFunction:
    """Pickle a function, lambda, closure or other callable, with the user's code that it uses.

    Args:
        function: The function.
        label: The words for it in an error, such as `the measure 'elections'`.

    Raises:
        FailedPrecondition: It refers to an object that can't be pickled, such as an open file.
    """
    try:
        with _pickling_user_modules_by_value():
            pickled = _dump(_SourcePickler, function)
            stable = _dump(_StablePickler, function)
    except Exception as error:
        raise FailedPrecondition(
            f"{label} can't be sent to a worker process ({error}): "
            "create such objects inside the function"
        ) from error
    return PackedFunction(label, pickled, sha256(stable).hexdigest(), get_python_version())


class PackedStrategy(Value, frozen=True):
    """A placement strategy as a plain value, which any executor can send as part of a job."""

    strategy: Strategy
    """The strategy without its function."""
    function: PackedFunction | None

    @property
    def identity(self) -> str:
        """A text for journals that changes whenever the strategy's code does."""
        return self.strategy.name if self.function is None else self.function.fingerprint

    def load(self) -> Strategy:
        """Return the strategy with a new copy of its function, which no earlier run has called."""
        return replace(self.strategy, function=self.function and self.function.load())


def pack_strategy(strategy: Strategy) -> PackedStrategy:
    """Pack a strategy with its function, if it has one. See `pack_function`."""
    function = strategy.function
    label = f"the strategy {strategy.name}"
    packed = None if function is None else pack_function(function, label)
    return PackedStrategy(replace(strategy, function=None), packed)


def attach_strategy(scenario: Scenario, packed: PackedStrategy | None) -> Scenario:
    """Return the scenario for one run with this strategy; with None, it keeps its own."""
    return scenario if packed is None else scenario.with_strategy(packed.load())


@contextmanager
def _pickling_user_modules_by_value() -> Iterator[None]:
    registered = cloudpickle.list_registry_pickle_by_value()
    modules = [
        module
        for name, module in sys.modules.copy().items()
        if name not in registered and _is_user_module(name, module)
    ]
    for module in modules:
        cloudpickle.register_pickle_by_value(module)
    try:
        yield
    finally:
        for module in modules:
            cloudpickle.unregister_pickle_by_value(module)


def _is_user_module(name: str, module: object) -> bool:
    """Return True for Python source that isn't part of Python, simswarm or an installed package."""
    package = name.partition(".")[0]
    if (
        type(module) is not ModuleType
        or package == "simswarm"
        or package in sys.stdlib_module_names
    ):
        return False
    file = PurePath(vars(module).get("__file__") or "")
    is_installed = "site-packages" in file.parts or "dist-packages" in file.parts
    return module.__name__ == name and file.suffix == ".py" and not is_installed


def _dump(pickler: type[pickle.Pickler], value: object) -> bytes:
    stream = io.BytesIO()
    pickler(stream).dump(value)
    return stream.getvalue()


class _SourcePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Keeps the file name and source lines of code, which a worker's tracebacks show."""

    def reducer_override(self, value: object) -> Any:
        if not isinstance(value, CodeType):
            return super().reducer_override(value)
        last = max((end or 0 for _, end, _, _ in value.co_positions()), default=0)
        lines = linecache.getlines(value.co_filename)[value.co_firstlineno - 1 : last]
        return _load_code, (marshal.dumps(value), lines)


def _load_code(marshalled: bytes, lines: list[str]) -> CodeType:
    code: CodeType = marshal.loads(marshalled)
    file = code.co_filename
    start = code.co_firstlineno - 1
    known = linecache.getlines(file)
    end = start + len(lines)
    if known[start:end] != lines:
        before = (known + ["\n"] * start)[:start]
        linecache.cache[file] = (0, None, before + lines + known[end:], file)
    return code


class _StablePickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Leaves out of a pickle what differs between two processes that define the same function."""

    def persistent_id(self, value: object) -> object:
        match value:
            case str() if type(value) is str:  # Equal strings may or may not be one object.
                return bytearray(value, "utf-8", "surrogatepass")
            case set() | frozenset() if all(isinstance(item, str) for item in value):
                return type(value), sorted(value), getattr(value, "__dict__", None)
            case CodeType():  # A notebook's cell has another file name in each kernel.
                names = value.co_names, value.co_varnames, value.co_freevars
                return value.co_code, value.co_consts, value.co_exceptiontable, names
        return None

    def reducer_override(self, value: object) -> Any:
        reduced = super().reducer_override(value)
        if isinstance(value, type) and reduced is not NotImplemented and len(reduced) > 2:
            attributes, _ = reduced[2]
            attributes.pop("__firstlineno__", None)  # Classes have it since Python 3.13.
            # cloudpickle gives each class a random id among the constructor's arguments.
            return (type, (value.__name__, value.__bases__), *reduced[2:])
        return reduced
