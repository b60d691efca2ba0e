"""Start Python processes that don't import from the current directory.

`python -m` and `python -c` search the current directory before the standard library. simswarm often
runs in an untrusted project directory, where a file such as `json.py` would then be executed.
Every Python child process is therefore started through this module.
"""

from __future__ import annotations

import contextlib
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

_SAFE_PATH_FLAG = "-P"
_starting = threading.RLock()
"""Keeps two threads from restoring each other's temporary settings."""


def python_command(*arguments: str) -> list[str]:
    """Return the command line that runs this interpreter with `arguments`."""
    return [sys.executable, _SAFE_PATH_FLAG, *arguments]


def child_import_path() -> list[str]:
    """Return `sys.path` without the current directory, unless simswarm itself comes from there."""
    return [entry for entry in sys.path if not _is_untrusted(Path(entry))]


def _is_untrusted(directory: Path) -> bool:
    try:
        return directory.samefile(".") and not directory.samefile(Path(__file__).parents[1])
    except OSError:
        return False  # Nothing can be imported from a directory that doesn't exist.


@contextlib.contextmanager
def safe_multiprocessing() -> Iterator[None]:
    """Protect the workers, fork server and resource tracker that are started in this block.

    multiprocessing starts them with `python -c` and sends them `sys.path`, and has no option for
    either. `PYTHONSAFEPATH` isn't enough: children inherit the flag `-E`, which ignores it.
    """
    from multiprocessing import util

    with _starting:
        functions = vars(util)
        name = "_args_from_interpreter_flags"
        get_flags = functions[name]
        path = sys.path
        try:
            functions[name] = lambda: [*get_flags(), _SAFE_PATH_FLAG]
            sys.path = child_import_path()
            yield
        finally:
            functions[name] = get_flags
            sys.path = path
