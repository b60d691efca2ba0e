"""Locates the scenarios that ship with simswarm, and resolves a command's FILE argument."""

from __future__ import annotations

import os
import re
from pathlib import Path

DEMO = "leader-crash"


def get_shipped_directory() -> Path:
    """Return the directory of the shipped scenarios: in the package, or beside it in a checkout."""
    package = Path(__file__).resolve().parents[1]
    installed = package / "scenarios"
    return installed if installed.is_dir() else package.parent / "scenarios"


def list_shipped_scenarios() -> dict[str, Path]:
    """Return the paths of the shipped scenarios by name, with the lessons first.

    For example, `leader-crash` is `teaching/01-leader-crash.yaml`.
    """
    folder = get_shipped_directory()
    lessons = sorted(folder.glob("teaching/[0-9]*.yaml"))
    others = sorted(folder.glob("incidents/*.yaml"))
    return {re.sub(r"^\d+-", "", path.stem): path for path in (*lessons, *others)}


def find_scenario(text: str) -> Path:
    """Resolve a command's FILE argument, which is a path or the name of a shipped scenario."""
    path = Path(text)
    if os.path.exists(path):  # Unlike `Path.exists`, it doesn't raise for an overlong name.
        return path
    return list_shipped_scenarios().get(text, path)
