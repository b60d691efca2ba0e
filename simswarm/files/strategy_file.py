"""Loads the function that `--strategy FILE:FUNCTION` names.

Invariant: the argument comes from the user's command line, never from a scenario or a bundle.
"""

from __future__ import annotations

import linecache
import sys
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import module_from_spec
from pathlib import Path

from simswarm.files.problems import did_you_mean
from simswarm.files.userfiles import open_file
from simswarm.swarm.base.errors import StrategyError
from simswarm.swarm.model.strategies import BUILT_IN, Strategy


def read_strategy_file(source: str) -> bytes:
    """Return the content of the file of `FILE:FUNCTION`.

    Raises:
        StrategyError: The file can't be read.
    """
    file = source.rpartition(":")[0]
    try:
        with open_file(Path(file).absolute()) as opened:
            return opened.read()
    except OSError as error:
        raise StrategyError(f"--strategy {source}: can't read {file}: {error.strerror}") from None


def load_strategy(source: str, text: bytes | None = None) -> Strategy:
    """Execute the Python file of `FILE:FUNCTION`, and return its function as a strategy.

    The file's directory is not added to `sys.path`: it may contain untrusted modules, and a live
    host gets only this file. The file isn't importable, so its functions are sent to worker
    processes by value.

    Args:
        source: `FILE:FUNCTION`.
        text: The file's content, in a process that can't read the file.

    Raises:
        StrategyError: The file can't be read, raises an exception, or has no such function.
    """
    option = f"--strategy {source}"
    file, _, name = source.rpartition(":")
    if source in BUILT_IN:
        raise StrategyError(f"{option}: this one is built in; use --set cluster.strategy={source}")
    if not file or not name.isidentifier():
        raise StrategyError(f"{option}: expected FILE:FUNCTION, such as mine.py:tightest_fit")
    path = Path(file).absolute()
    if text is None:
        text = read_strategy_file(source)
    else:  # Tracebacks take their lines from this cache.
        lines = text.decode(errors="replace").split("\n")
        linecache.cache[str(path)] = (len(text), None, [f"{line}\n" for line in lines], str(path))
    # Since Python 3.15, a traceback through a module without a loader causes a warning.
    loader = SourceFileLoader("__strategy__", str(path))
    module = module_from_spec(ModuleSpec(loader.name, loader))
    module.__file__ = str(path)
    sys.modules[module.__name__] = module  # `dataclass` looks up the module of a new class.
    try:
        exec(compile(text, path, "exec", dont_inherit=True), vars(module))
    except (Exception, SystemExit) as error:
        subject = f"{option}: the file can't be loaded"
        raise StrategyError.from_exception(subject, error, own_frames=1) from error
    finally:
        del sys.modules[module.__name__]
    function = getattr(module, name, None)
    if not callable(function):
        names = [key for key, value in vars(module).items() if callable(value)]
        hint = did_you_mean(name, names) or f"define it as `def {name}(task, nodes)`"
        raise StrategyError(f"{option}: {file} has no function '{name}'; {hint}")
    return Strategy(name, True, function, f"{path}:{name}")
