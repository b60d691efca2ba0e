"""Chooses the paths of output files that the user hasn't named."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from tempfile import mkdtemp
from typing import TYPE_CHECKING, Any

from simswarm.cli.state import warn
from simswarm.files.userfiles import OptionalOutput, real_path
from simswarm.quoting import format_path

if TYPE_CHECKING:
    from simswarm.runner.results.run import Run


def identify_file(file: Path, output_folder: Path) -> str:
    """Return an identifier that distinguishes input files that share an output directory.

    The string is a relative path, so it stays the same when the whole project is moved.
    """
    try:
        return format_path(os.path.relpath(real_path(file), real_path(output_folder)))
    except ValueError:  # On Windows, there is no relative path to another drive.
        return format_path(real_path(file))


def save_with_fallback(description: str, folder: Path, save: Callable[[Path], Path]) -> Path:
    """Save a file in `folder` or, if that fails, in a temporary directory.

    Use this for files that the command needs to read again.
    """
    with OptionalOutput(description):
        return save(folder)
    path = save(Path(mkdtemp(prefix="simswarm-")))
    warn(f"saved {description} as {path} instead")
    return path


def save_run(run: Run, path: Path, **meta: Any) -> Path:
    """Save a run's bundle at `path`, or else in a temporary directory; return the path used."""
    return save_with_fallback(
        "the run's bundle", path.parent, lambda folder: run.save(folder / path.name, **meta)
    )
