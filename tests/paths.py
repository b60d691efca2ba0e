"""Directories that tests read, so that no test depends on its own depth in the tree."""

from __future__ import annotations

from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
"""The root of the checkout."""
DATA = ROOT / "tests" / "data"
"""The recordings, scenarios and other input files of the tests."""
