"""Reads scenario and stack files, and reports why one can't be read."""

from __future__ import annotations

from pathlib import Path as FilePath

from simswarm.scenario.shipped import shipped_scenarios
from simswarm.scenario.text.errors import Problem, ScenarioErrors, did_you_mean
from simswarm.userfiles import read_file

TEXT_NAME = "scenario"
"""The file name that messages show for a scenario that was given as text."""
MAX_BYTES = 8_000_000


def read_text(source: str | FilePath) -> tuple[str, str]:
    """Return the text of a scenario, and the name of its file.

    Raises:
        ScenarioErrors: E002, it can't be read.
    """
    if is_text(source):
        return _lines(str(source)), TEXT_NAME
    file = str(source)
    try:
        return _lines(file_text(FilePath(file))), file
    except Unreadable as error:
        raise ScenarioErrors([Problem("E002", error.reason, file, 1, 1, _hint(file))]) from None


def _hint(file: str) -> str:
    """Suggest a shipped scenario for a misspelled name, but not for a path."""
    shipped = shipped_scenarios()
    is_name = file == FilePath(file).stem
    return did_you_mean(file, shipped) if is_name and file not in shipped else ""


def is_text(source: str | FilePath) -> bool:
    """Return True if a source is YAML text, not a path: a string with a newline or `: `."""
    return isinstance(source, str) and ("\n" in source or ": " in source)


def base_folder(source: str | FilePath) -> FilePath:
    """Return the folder that paths in a scenario are relative to."""
    return FilePath() if is_text(source) else FilePath(source).parent


class Unreadable(Exception):
    """A file that can't be read; `reason` says why."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


def file_text(path: FilePath) -> str:
    """Return the text of a file.

    Raises:
        Unreadable: it is missing, not a file, too large, or not UTF-8.
    """
    try:
        content = read_file(path, MAX_BYTES)
    except FileNotFoundError:
        raise Unreadable(f"there is no file {path}") from None
    except IsADirectoryError:
        raise Unreadable(f"{path} is a folder") from None
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or "not a path"
        raise Unreadable(f"{path} can't be read: {reason}") from None
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise Unreadable(f"{path} is not UTF-8") from None


def _lines(text: str) -> str:
    """Convert all line endings to LF."""
    return text.replace("\r\n", "\n").replace("\r", "\n")
