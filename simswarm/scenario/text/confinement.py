"""Decides which files an untrusted stack or scenario, such as a pull request's, may read."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from simswarm.files.userfiles import real_path

OUTSIDE = "the file is outside the project; if you trust the project, pass --allow-outside-files"


@dataclass(frozen=True)
class Confinement:
    """An allowlist of the files that an untrusted scenario may read."""

    allowed: tuple[Path, ...] | None
    """The real paths of directories and single files; None allows every file."""

    def allows(self, path: Path) -> bool:
        """Return True if a path may be read, after following all links."""
        return self.allowed is None or any(map(real_path(path).is_relative_to, self.allowed))
