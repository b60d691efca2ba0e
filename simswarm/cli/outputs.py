"""Chooses the places of files that commands save without being given a name."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING, Any

from simswarm.cli.state import warn
from simswarm.files.userfiles import ByProduct, real_path

if TYPE_CHECKING:
    from simswarm.runner.results.run import Run


def identify_file(file: Path, output_folder: Path) -> str:
    """Return a text that tells a file from all others whose results go to the same directory.

    The text is a relative path, so it stays the same when the whole project is moved.
    """
    try:
        return os.path.relpath(real_path(file), real_path(output_folder))
    except ValueError:  # On Windows, there is no relative path to another drive.
        return str(real_path(file))


def save_with_fallback(description: str, folder: Path, save: Callable[[Path], Path]) -> Path:
    """Save a by-product that the command must read again; if necessary, in a temporary directory.

    Args:
        description: Names the by-product in warnings.
        folder: The preferred directory.
        save: Writes to the given directory, and returns the path that this function returns.
    """
    with ByProduct(description):
        return save(folder)
    path = save(Path(mkdtemp(prefix="simswarm-")))
    warn(f"saved {description} as {path} instead")
    return path


def save_run(run: Run, path: Path, **meta: Any) -> Path:
    """Save a run's bundle as `save_with_fallback` does, and return its actual path."""
    return save_with_fallback(
        "the run's bundle", path.parent, lambda folder: run.save(folder / path.name, **meta)
    )
