"""Paths of the files that the tests of the scenario format read."""

from __future__ import annotations

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
EXAMPLES = ROOT / "tests" / "data" / "format-examples"
EVERYTHING = ROOT / "tests" / "data" / "scenarios" / "everything.yaml"
"""A file that uses every key of the format."""
