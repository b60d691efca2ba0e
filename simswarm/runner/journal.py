"""Keeps the journal of a sweep or hunt: one line of JSON, appended as soon as a run finishes.

An interrupted sweep continues after the last line. A torn last line (after a crash while writing)
is removed, and its run repeated. A journal belongs to one set of parameters (scenario text,
grid, engine number, …) and is refused for another one.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from hashlib import sha256
from pathlib import Path
from typing import Any

from simswarm import __version__
from simswarm.files.userfiles import (
    ByProduct,
    appending,
    make_folder,
    read_file,
    refuse_inputs,
    remove_file,
    write_file,
)
from simswarm.swarm.base.edition import ENGINE
from simswarm.swarm.base.errors import FailedPrecondition

Row = dict[str, Any]


def run_parameters(**own: Any) -> Row:
    """Return a journal's identity: its runs' parameters, `ENGINE`, and simswarm's version."""
    parameters: Row = json.loads(json.dumps({**own, "engine": ENGINE, "version": __version__}))
    return parameters


def short_id(parameters: Row) -> str:
    """Return six hex digits that distinguish a sweep or hunt from others."""
    return sha256(json.dumps(parameters).encode()).hexdigest()[:6]


@contextmanager
def locked_folder(folder: Path) -> Iterator[Path]:
    """Lock a folder against other processes that write a journal; create it if needed.

    Raises:
        FailedPrecondition: another process uses it.
    """
    refuse_inputs(folder)
    make_folder(folder)
    with appending(folder / "journal.lock") as file:
        try:
            _lock(file.fileno())
        except (BlockingIOError, PermissionError):
            raise FailedPrecondition(
                f"another simswarm is using {folder}: "
                "wait for it, or choose another folder with --out"
            ) from None
        yield folder


@contextmanager
def default_journal_folder(
    folder: Path, out: Path, *, fresh: bool = False
) -> Iterator[Path | None]:
    """Lock and yield a folder that simswarm chose; warn and yield None if it can't be written.

    Args:
        folder: The journal's folder.
        out: As for `Journal.require_started_here`.
        fresh: Delete an existing journal.

    Raises:
        FailedPrecondition: another process uses the folder, or its journal isn't trusted.
    """
    with ExitStack() as cleanup:
        with ByProduct("the journal and other files; --out DIR names another directory") as files:
            cleanup.enter_context(locked_folder(folder))
            journal = Journal(folder)
            if fresh:
                journal.delete()
            journal.require_started_here(out)
        yield folder if files.is_saved else None


def _lock(descriptor: int) -> None:
    """Lock a file until it is closed.

    Raises:
        BlockingIOError, PermissionError: another process has locked it.
    """
    if sys.platform == "win32":
        import msvcrt

        msvcrt.locking(descriptor, msvcrt.LK_NBLCK, 1)
    else:
        import fcntl

        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)


class Journal:
    """The file `journal.ndjson` in a folder."""

    def __init__(self, folder: Path) -> None:
        self.path = folder / "journal.ndjson"
        self._is_writable = True

    def open(self, parameters: Row) -> list[Row]:
        """Start the journal, or return the rows of an existing one.

        Args:
            parameters: identify its runs (`run_parameters`).

        Raises:
            FailedPrecondition: it is damaged, or was started with other parameters.
        """
        make_folder(self.path.parent)
        if not os.path.lexists(self.path):
            # All or nothing: a torn first line would look like the journal of another scenario.
            with ByProduct("the journal") as header:
                write_file(self.path, json.dumps(parameters) + "\n")
            self._is_writable = header.is_saved
            return []
        try:
            lines = self._whole_lines()
        except ValueError as error:
            raise FailedPrecondition(f"{self.path} is damaged ({error})") from None
        if not lines or lines[0] != parameters:
            raise FailedPrecondition(
                f"{self.path.parent} holds runs of another scenario, grid or version: "
                "choose another folder with --out"
            )
        return lines[1:]

    def require_started_here(self, out: Path) -> None:
        """Tie a new journal to its folder, or check that an existing one was started there.

        A folder that simswarm chose may have come with somebody else's project. `journal.origin`
        has a digest of the folder's inode number, which a rename keeps and a copy doesn't.

        Args:
            out: The value of `--out` that names this journal, for the hint.

        Raises:
            FailedPrecondition: the journal was started in another folder.
        """
        origin = self.path.with_suffix(".origin")
        if not os.path.lexists(self.path):
            # random digits, because inode numbers are used again
            write_file(origin, self._origin(os.urandom(16).hex().encode()), durable=True)
            return
        found = read_file(origin, 1000) if origin.exists() else b""
        if found != self._origin(found.partition(b" ")[0]):
            raise FailedPrecondition(
                f"{self.path} was copied, cloned or started with --out, so its results aren't "
                f"trusted: delete it, or pass --out {out} to trust it"
            )

    def _origin(self, nonce: bytes) -> bytes:
        folder = self.path.parent.stat()
        digest = sha256(b"%d %d %b" % (folder.st_uid, folder.st_ino, nonce)).hexdigest()
        return b"%b %b\n" % (nonce, digest.encode())

    def delete(self) -> None:
        """Delete the journal."""
        remove_file(self.path)

    def add(self, rows: list[Row]) -> None:
        """Append finished runs. After a failed write, add no more: the last line may be torn."""
        if self._is_writable:
            with ByProduct("the rest of the journal") as lines, appending(self.path) as file:
                file.write("".join(json.dumps(row) + "\n" for row in rows).encode())
            self._is_writable = lines.is_saved

    def _whole_lines(self) -> list[Row]:
        with appending(self.path) as file:
            file.seek(0)
            whole, newline, torn = file.read().rpartition(b"\n")
            if torn:
                file.truncate(len(whole + newline))
        lines = [json.loads(line) for line in whole.decode().splitlines()]
        if not all(isinstance(line, dict) for line in lines):
            raise ValueError("a line is no object")
        return lines
