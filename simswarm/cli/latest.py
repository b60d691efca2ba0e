"""Finds the latest sweep or run for the argument `last`.

With `--out` a result may be anywhere, so the command records its path in a file.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from simswarm.cli.exits import InvalidUsage
from simswarm.files.userfiles import read_file, write_file
from simswarm.quoting import format_path

LAST_SWEEP = Path(".simswarm/last-sweep")
LAST_RUN = Path(".simswarm/last-run")


def remember_sweep(directory: Path) -> None:
    """Record the directory of the latest sweep, unless the current directory is read-only."""
    with suppress(OSError):
        write_file(LAST_SWEEP, _encode_path_with_inode(directory))


def remember_run(bundle: Path) -> None:
    """Record the path of a bundle saved with `--out`, so that `last` can find it."""
    with suppress(OSError):
        # Without this directory there is no older result, and `--out` leaves nothing behind.
        if LAST_RUN.parent.is_dir():
            write_file(LAST_RUN, _encode_path_with_inode(bundle))


def list_runs() -> list[Path]:
    """Return the paths of the saved run bundles, oldest first.

    These are the bundles in the default directory, and the last bundle saved with `--out`.
    """
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, SUFFIX

    bundles = list(DEFAULT_FOLDER.glob(f"*{SUFFIX}"))
    if (recorded := _read_recorded_path(LAST_RUN)) and not any(map(recorded.samefile, bundles)):
        bundles.append(recorded)
    return sorted(bundles, key=lambda path: path.stat().st_mtime_ns)


def find_latest(*, sweeps: bool, runs: bool) -> Path:
    """Return the path of the most recent sweep directory or run bundle.

    `sweeps` and `runs` select which of the two kinds are considered.

    Raises:
        InvalidUsage: No such sweep or run exists.
    """
    modified_times = {path: path.stat().st_mtime_ns for path in list_runs()} if runs else {}
    if sweeps and (directory := _read_recorded_path(LAST_SWEEP)):
        modified_times[directory] = LAST_SWEEP.stat().st_mtime_ns
    if not modified_times:
        wanted = " or ".join(name for name, is_on in (("sweep", sweeps), ("run", runs)) if is_on)
        raise InvalidUsage(f"last: found no {wanted} in this directory; start one, or pass a path")
    return max(modified_times, key=modified_times.__getitem__)


def _read_recorded_path(file: Path) -> Path | None:
    with suppress(OSError, ValueError):
        record = read_file(file, 10_000)
        path = Path(os.fsdecode(record.partition(b" ")[2]))
        if record == _encode_path_with_inode(path):
            return path
    return None


def _encode_path_with_inode(path: Path) -> bytes:
    # With the inode number, a record in a cloned project can't direct the figures elsewhere.
    return b"%d %b" % (path.stat().st_ino, os.fsencode(format_path(path)))
