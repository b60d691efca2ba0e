"""Chooses the paths of output files that the user hasn't named."""

from __future__ import annotations

import os
from pathlib import Path

from simswarm.files.userfiles import real_path
from simswarm.quoting import format_path


def identify_file(file: Path, output_folder: Path) -> str:
    """Return an identifier that distinguishes input files that share an output directory.

    The string is a relative path, so it stays the same when the whole project is moved.
    """
    try:
        return format_path(os.path.relpath(real_path(file), real_path(output_folder)))
    except ValueError:  # On Windows, there is no relative path to another drive.
        return format_path(real_path(file))
