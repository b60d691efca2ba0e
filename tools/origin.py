"""Names the command and the commit that a page of `results/` comes from."""

from __future__ import annotations

import subprocess
from pathlib import Path

from simswarm.swarm.base.model_version import MODEL_VERSION

ROOT = Path(__file__).resolve().parents[1]
REPORTS = ROOT / "build" / "reports"
"""The default directory of reports that aren't published in `results/`."""
MEASURED = ("simswarm", "scenarios", "tools")
"""The directories that a measurement depends on."""


def written_by(command: str, checkout: Path = ROOT) -> str:
    """Return "Written by `command` at commit `1c48fccb` (model version 7)", without a full stop.

    The sentence also states if the code has uncommitted changes or the commit is unknown.
    """
    try:
        commit = _git(checkout, "rev-parse", "--short=8", "HEAD")
        changed = _git(checkout, "status", "--porcelain", "--", *MEASURED)
    except (OSError, subprocess.CalledProcessError):
        return f"Written by `{command}` at an unknown commit (model version {MODEL_VERSION})"
    changes = ", with uncommitted changes" if changed else ""
    return f"Written by `{command}` at commit `{commit}` (model version {MODEL_VERSION}{changes})"


def _git(checkout: Path, *arguments: str) -> str:
    command = ["git", *arguments]
    done = subprocess.run(command, cwd=checkout, capture_output=True, text=True, check=True)
    return done.stdout.strip()
