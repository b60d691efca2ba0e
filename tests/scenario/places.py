"""Paths of the files that the tests of the scenario format read."""

from __future__ import annotations

from tests.paths import DATA

EXAMPLES = DATA / "format-examples"
EVERYTHING = DATA / "scenarios" / "everything.yaml"
"""A file that uses every key of the format."""
