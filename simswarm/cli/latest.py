"""Finds the latest sweep or run for `simswarm plot last`.

A sweep may be anywhere (`--out`), so `simswarm sweep` records its directory in a file.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from simswarm.cli.exits import InvalidUsage
from simswarm.userfiles import read_file, write_file

LAST_SWEEP = Path(".simswarm/last-sweep")


def remember_sweep(directory: Path) -> None:
    """Record the directory of the latest sweep, unless the current directory is read-only."""
    with suppress(OSError):
        write_file(LAST_SWEEP, _identify(directory))


def find_latest(*, sweeps: bool, runs: bool) -> Path:
    """Return the latest sweep's directory or run bundle, among the kinds that are enabled.

    Raises:
        InvalidUsage: there is none.
    """
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, SUFFIX

    bundles = DEFAULT_FOLDER.glob(f"*{SUFFIX}") if runs else ()
    written = {path: path.stat().st_mtime_ns for path in bundles}
    with suppress(OSError, ValueError):
        record = read_file(LAST_SWEEP, 10_000)
        directory = Path(os.fsdecode(record.partition(b" ")[2]))
        if sweeps and record == _identify(directory):
            written[directory] = LAST_SWEEP.stat().st_mtime_ns
    if not written:
        wanted = " or ".join(name for name, is_on in (("sweep", sweeps), ("run", runs)) if is_on)
        raise InvalidUsage(f"last: found no {wanted} in this directory; start one, or give a path")
    return max(written, key=written.__getitem__)


def _identify(directory: Path) -> bytes:
    # With the inode number, a record in a cloned project can't direct the figures elsewhere.
    return b"%d %b" % (directory.stat().st_ino, os.fsencode(directory))
