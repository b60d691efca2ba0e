"""Check the lessons and files of a site when it is built, so that no browser has to."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import msgspec

from simswarm.files.yamltext import Document
from simswarm.play.course_files import copy_directory
from simswarm.play.lessons.loading import SHIPPED_DIRECTORY, load_lesson
from simswarm.play.shell import HOME
from simswarm.scenario.text.files import read_text
from tools.site.downloads import BuildError

_README = Path(__file__).parents[2] / "README.md"


def find_lesson_files(directory: Path) -> list[Path]:
    """Return the lesson files in a teacher's directory, in the order of the catalogue."""
    return sorted([*directory.glob("*.yaml"), *directory.glob("*.yml")])


def encode_course(directory: Path | None) -> bytes:
    """Return the JSON of the browser's `Course`, with a teacher's lessons before the shipped ones.

    Args:
        directory: A teacher's directory, with lesson files and an optional subdirectory `files`.
            Its lessons replace shipped lessons of the same name.

    Raises:
        BuildError: The directory has neither lessons nor files.
        ScenarioError: A lesson is invalid, or the files are too large.
    """
    paths: list[Path] = []
    files: dict[str, bytes] = {}
    if directory is not None:
        paths = find_lesson_files(directory)
        if (directory / "files").is_dir():
            copied = copy_directory(directory / "files")
            files = {path: copied.read(path) for path in copied.list_files()}
        if not paths and not files:
            raise BuildError(f"expected NAME.yaml or files/ in '{directory}', found neither")
    lessons: dict[str, dict[str, Any]] = {}
    for path in [*paths, *sorted(SHIPPED_DIRECTORY.glob("*.yaml"))]:
        name = load_lesson(str(path)).name
        lessons.setdefault(name, {"name": name, **Document(*read_text(path)).data})
    examples = {f"{HOME}/outage.yaml": _read_first_example()}
    return msgspec.json.encode({"lessons": list(lessons.values()), "files": examples | files})


def _read_first_example() -> bytes:
    """Return the README's `outage.yaml`, which the front page invites visitors to run."""
    (example,) = re.findall(r"(?ms)^# outage\.yaml$.*?(?=^```)", _README.read_text("utf-8"))
    return str(example).encode()
