"""Directories that tests read, so that no test depends on its own depth in the tree."""

from __future__ import annotations

import os
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
"""The root of the checkout."""
DATA = ROOT / "tests" / "data"
"""The recordings, scenarios and other input files of the tests."""


def use_fixed_key() -> None:
    """Give this process and its children the tests' key for secrets, instead of the user's."""
    os.environ["XDG_STATE_HOME"] = str(DATA / "state")
