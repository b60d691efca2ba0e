"""Copy a real directory into the playground's in-memory files (`--files`)."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from simswarm.files.userfiles import read_file
from simswarm.play.native_shell import NativeFiles
from simswarm.play.shell import HOME, MemoryFiles
from simswarm.swarm.base.errors import ScenarioError

MAX_BYTES = 8_000_000
MAX_FILES = 2000


def copy_directory(directory: Path) -> MemoryFiles:
    """Copy the regular files of a directory tree to the home directory of new in-memory files.

    Symbolic links and hidden files are skipped, because they often lead to credentials.

    Raises:
        ScenarioError: The path is not a directory, or the tree is too large.
        OSError: A file can't be read.
    """
    if not directory.is_dir():
        raise ScenarioError(f"--files: expected a directory, found '{directory}'")
    paths = []
    size = 0
    for path in _find_visible_files(directory):
        paths.append(path)
        size += path.lstat().st_size
        if size > MAX_BYTES or len(paths) > MAX_FILES:
            raise ScenarioError(
                f"--files: expected at most {MAX_BYTES // 10**6} MB in {MAX_FILES:,} files, but "
                f"{directory} has more; copy the course's files to a directory of their own"
            )
    files = NativeFiles()
    for path in paths:
        files.write(f"{HOME}/{path.relative_to(directory).as_posix()}", read_file(path, MAX_BYTES))
    return files


def _find_visible_files(directory: Path) -> Iterator[Path]:
    with os.scandir(directory) as scan:
        entries = sorted(scan, key=lambda entry: entry.name)
    for entry in entries:
        if entry.name.startswith("."):
            continue
        if entry.is_dir(follow_symlinks=False):
            yield from _find_visible_files(Path(entry.path))
        elif entry.is_file(follow_symlinks=False):
            yield Path(entry.path)
