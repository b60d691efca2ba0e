"""Lists the standard library's global variables that must be separate per simulated process."""

from __future__ import annotations

import asyncio
import concurrent.futures.thread as pools
import fileinput
import io
import logging
import os
import sys
import tempfile
import threading
import warnings
from collections.abc import Callable, Iterable
from copy import copy
from itertools import count
from typing import Any
from weakref import WeakKeyDictionary, WeakValueDictionary

from simswarm.lab.process.files import Files
from simswarm.lab.process.seam import Variable
from simswarm.lab.process.streams import open_stream
from simswarm.lab.process.threads import create_simulated_lock

_NO_WARNINGS = ("ignore", None, Warning, None, 0)
_LOCKS = ((pools, "_global_shutdown_lock"), (asyncio.events, "_lock"))


def build_process_variables(
    files: Files, locks: Iterable[tuple[object, str]], on_error: Callable[[BaseException], None]
) -> list[Variable]:
    """Return the per-process variables with their initial values.

    `on_error` is called with each exception that the program logs.
    """

    def make_record(*args: Any, **kwargs: Any) -> logging.LogRecord:
        record = logging.LogRecord(*args, **kwargs)
        if record.exc_info and record.exc_info[1]:
            on_error(record.exc_info[1])
        return record

    stdin = open_stream(files, 0, "r", closefd=False)
    stdout, stderr = (open_stream(files, fd, "w", buffering=1, closefd=False) for fd in (1, 2))
    # a thread that waits for a real lock would stop the whole simulation
    simulated_locks = [
        (owner, name, create_simulated_lock(getattr(owner, name), files.descriptors.scheduler))
        for owner, name in (*_LOCKS, *locks)
    ]
    return [
        *simulated_locks,
        (sys, "stdin", stdin),
        (sys, "stdout", stdout),
        (sys, "stderr", stderr),
        (sys, "__stdin__", stdin),
        (sys, "__stdout__", stdout),
        (sys, "__stderr__", stderr),
        (fileinput, "_state", None),
        (sys, "argv", sys.argv[:1]),
        (sys, "path", list(sys.path)),
        (sys, "meta_path", list(sys.meta_path)),
        (sys, "excepthook", sys.__excepthook__),
        (sys, "unraisablehook", lambda unraisable: None),
        (os.environ, "_data", copy(vars(os.environ)["_data"])),
        (warnings, "filters", [_NO_WARNINGS]),
        (logging, "_logRecordFactory", make_record),
        (logging, "_handlerList", []),
        (logging, "_handlers", WeakValueDictionary()),
        (logging.root, "handlers", []),
        (logging.root, "level", logging.WARNING),
        (logging.root.manager, "loggerDict", {}),
        (logging.root.manager, "_disable", logging.NOTSET),
        (threading, "excepthook", threading.__excepthook__),
        (threading, "_counter", count(1).__next__),
        (pools, "_threads_queues", WeakKeyDictionary()),
        (asyncio.events, "_event_loop_policy", None),
        (tempfile, "tempdir", "/tmp"),
        (tempfile, "_name_sequence", None),
    ]


def build_output_suppressing_variables() -> list[Variable]:
    """Return variable settings that suppress the output, warnings and logs of finalizers."""
    return [
        *((sys, name, io.StringIO()) for name in ("stdout", "stderr")),
        (sys, "unraisablehook", lambda unraisable: None),
        (warnings, "filters", [_NO_WARNINGS]),
        (logging.root.manager, "_disable", logging.CRITICAL),
    ]


def is_enabled_for(logger: logging.Logger, level: int) -> bool:
    """Replace `Logger.isEnabledFor`, whose cache would carry a level from one member to another."""
    is_disabled = logger.disabled or logger.manager.disable >= level
    return not is_disabled and level >= logger.getEffectiveLevel()
