"""Finds the latest sweep or run for the argument `last`.

With `--out` a result may be anywhere, so the command records its path in a file.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from simswarm.cli.exits import InvalidUsage
from simswarm.files.userfiles import read_file, write_file

LAST_SWEEP = Path(".simswarm/last-sweep")
LAST_RUN = Path(".simswarm/last-run")


def remember_sweep(directory: Path) -> None:
    """Record the directory of the latest sweep, unless the current directory is read-only."""
    with suppress(OSError):
        write_file(LAST_SWEEP, _identify(directory))


def remember_run(bundle: Path) -> None:
    """Record a bundle that `--out` has placed, so that `last` doesn't take an older result."""
    with suppress(OSError):
        # Without this directory there is no older result, and `--out` leaves nothing behind.
        if LAST_RUN.parent.is_dir():
            write_file(LAST_RUN, _identify(bundle))


def list_runs() -> list[Path]:
    """Return the bundles of the default directory and the recorded bundle, oldest first."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, SUFFIX

    bundles = list(DEFAULT_FOLDER.glob(f"*{SUFFIX}"))
    if (recorded := _recall(LAST_RUN)) and not any(map(recorded.samefile, bundles)):
        bundles.append(recorded)
    return sorted(bundles, key=lambda path: path.stat().st_mtime_ns)


def find_latest(*, sweeps: bool, runs: bool) -> Path:
    """Return the latest sweep's directory or run bundle, among the kinds that are enabled.

    Raises:
        InvalidUsage: there is none.
    """
    written = {path: path.stat().st_mtime_ns for path in list_runs()} if runs else {}
    if sweeps and (directory := _recall(LAST_SWEEP)):
        written[directory] = LAST_SWEEP.stat().st_mtime_ns
    if not written:
        wanted = " or ".join(name for name, is_on in (("sweep", sweeps), ("run", runs)) if is_on)
        raise InvalidUsage(f"last: found no {wanted} in this directory; start one, or give a path")
    return max(written, key=written.__getitem__)


def _recall(file: Path) -> Path | None:
    with suppress(OSError, ValueError):
        record = read_file(file, 10_000)
        path = Path(os.fsdecode(record.partition(b" ")[2]))
        if record == _identify(path):
            return path
    return None


def _identify(path: Path) -> bytes:
    # With the inode number, a record in a cloned project can't direct the figures elsewhere.
    return b"%d %b" % (path.stat().st_ino, os.fsencode(path))
