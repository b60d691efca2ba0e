"""Decides which files an untrusted stack or scenario, such as a pull request's, may read."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from simswarm.files.userfiles import real_path
from simswarm.swarm.base.errors import ScenarioError

OUTSIDE = "the file is outside the project; if you trust the project, pass --allow-outside-files"


@dataclass(frozen=True)
class Confinement:
    """An allowlist of the files that an untrusted scenario may read."""

    allowed: tuple[Path, ...] | None
    """The real paths of directories and single files; None allows every file."""

    def allows(self, path: Path) -> bool:
        """Return True if a path may be read, after following all links."""
        return self.allowed is None or any(map(real_path(path).is_relative_to, self.allowed))


def build_file_allowlist(
    project_files: Sequence[Path], single_files: Sequence[Path]
) -> Confinement:
    """Return an allowlist of the user-specified files and their project directories.

    Args:
        project_files: The files whose whole projects may be read.
        single_files: Further files, which don't give access to the rest of their projects.

    Raises:
        ScenarioError: one of the files is a link out of its project, or lies behind such a link.
    """
    for file in (*project_files, *single_files):
        if not real_path(file).is_relative_to(find_project_root(file)):
            raise ScenarioError(f"{file} can't be read through a symbolic link: {OUTSIDE}")
    return Confinement((*map(find_project_root, project_files), *map(real_path, single_files)))


def find_project_root(file: Path) -> Path:
    """Return the real path of the project that a file belongs to.

    The project is the file's Git checkout, or else the current directory if the file is below it,
    or else the file's own directory.
    """
    # Links aren't followed here: whoever planted a link would choose the project.
    path, home = Path(os.path.abspath(file)), real_path(Path(os.path.expanduser("~")))
    parents = [parent for parent in path.parents if real_path(parent) == parent]
    # The home directory has the user's credentials, even if it is a checkout of dotfiles.
    candidates = [parent for parent in parents if not home.is_relative_to(parent)]
    for parent in candidates:
        if os.path.lexists(parent / ".git"):
            return parent
    if Path.cwd() in candidates:
        return Path.cwd()
    return real_path(path.parent)
