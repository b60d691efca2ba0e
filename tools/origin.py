"""Names the command and the commit that a page of `results/` comes from."""

from __future__ import annotations

import subprocess
from pathlib import Path

from simswarm.swarm.base.edition import ENGINE

ROOT = Path(__file__).resolve().parents[1]
MEASURED = ("simswarm", "scenarios", "tools")
"""The folders that a measurement depends on."""


def written_by(command: str, checkout: Path = ROOT) -> str:
    """Return "Written by `command` at commit `1c48fccb` (engine 7)", without a full stop.

    The text says so if the code has uncommitted changes, or if git doesn't know the commit.
    """
    try:
        commit = _git(checkout, "rev-parse", "--short=8", "HEAD")
        changed = _git(checkout, "status", "--porcelain", "--", *MEASURED)
    except (OSError, subprocess.CalledProcessError):
        return f"Written by `{command}` at an unknown commit (engine {ENGINE})"
    changes = ", with uncommitted changes" if changed else ""
    return f"Written by `{command}` at commit `{commit}` (engine {ENGINE}{changes})"


def _git(checkout: Path, *arguments: str) -> str:
    command = ["git", *arguments]
    done = subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=True)
    return done.stdout.strip()
