"""Reads a scenario and the files that it names, and reports why one can't be read.

A scenario may come from somebody else, and its run's bundle may go back to them. So every file that
it names is read by `NamedFiles.read`, which warns of those that seem private. A warning
protects nobody in a pipeline, so `audit` reads with a `Confinement` and keeps nothing private.
"""

from __future__ import annotations

import errno
import re
from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import Literal

from simswarm.files.problems import Problem, ScenarioErrors, did_you_mean
from simswarm.files.userfiles import open_file, read_file
from simswarm.scenario.shipped import shipped_scenarios
from simswarm.scenario.text.confinement import OUTSIDE, Confinement

TEXT_NAME = "scenario"
"""The file name that messages show for a scenario that was given as text."""
MAX_BYTES = 8_000_000
_OTHERS = 0o044
"""The right to read, of a file's group and of everybody."""
_TOP_KEY = re.compile(
    r"""(^|[{,])[ \t]*["']?(simswarm|services|networks|volumes)["']? *:""", re.MULTILINE
)

Kept = Literal["content", "variables", "fingerprint"]
"""The part of a file that bundles, pages and recordings contain."""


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
        return _decoded(read_file(path, MAX_BYTES), path)
    except (OSError, ValueError) as error:
        raise _unreadable(error, path) from None


def _unreadable(error: OSError | ValueError, path: FilePath) -> Unreadable:
    match error:
        case FileNotFoundError():
            return Unreadable(f"there is no file {path}")
        case IsADirectoryError():
            return Unreadable(f"{path} is a folder")
    reason = getattr(error, "strerror", None) or "not a path"
    return Unreadable(f"{path} can't be read: {reason}")


def _decoded(content: bytes, path: FilePath) -> str:
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError:
        raise Unreadable(f"{path} is not UTF-8") from None


class NamedFiles:
    """The files that one scenario names: stacks, variables, configs and secrets."""

    def __init__(
        self,
        folder: FilePath | None,
        scenario: FilePath | None = None,
        confinement: Confinement | None = None,
    ) -> None:
        """Prepare to read.

        Args:
            folder: The scenario's folder; None: it stands alone, and no file is read.
            scenario: The scenario's own file, if it has one.
            confinement: The files that an untrusted scenario may read; None if it is trusted.
        """
        self.folder, self._scenario = folder, scenario
        self._confinement = confinement
        self.masked: dict[str, str] = {}
        """The real values of the placeholders that stand for secret variables in paths."""
        self.names: list[str] = []
        """The names of all files that were asked for, read or not."""
        self.paths: list[FilePath] = [] if scenario is None else [scenario.absolute()]
        """The absolute paths of the scenario and of the files that were read."""
        self.warnings: dict[str, str] = {}
        """Warnings of private files, each with the file's name as it was written."""
        self._secrets: set[FilePath] = set()
        self._contents: dict[FilePath, str] = {}

    @property
    def is_untrusted(self) -> bool:
        """True if the scenario's author must not learn any secret or the content of any file."""
        return self._confinement is not None

    @classmethod
    def of(cls, source: str | FilePath, confinement: Confinement | None = None) -> NamedFiles:
        """Return the reader for a scenario's file or text."""
        return cls(base_folder(source), None if is_text(source) else FilePath(source), confinement)

    def read(self, name: str, kept: Kept, max_bytes: int, base: FilePath | None = None) -> bytes:
        """Return the first `max_bytes` bytes of a file, and warn if it seems private.

        Args:
            name: Its path as it was written.
            kept: The part of it that will be in bundles.
            max_bytes: The rest is not read.
            base: The folder that `name` is relative to, if that is not the scenario's.

        Raises:
            OSError: it can't be read.
        """
        self.names.append(name)
        if self.folder is None:
            raise PermissionError(errno.EPERM, "this scenario stands alone")
        path = (base or self.folder) / self._unmask(name)
        try:
            if self._confinement is not None and not self._confinement.allows(path):
                raise PermissionError(errno.EPERM, OUTSIDE)
            with open_file(path) as stream:
                content = stream.read(max_bytes)
        except ValueError:  # a NUL in the name
            raise OSError(errno.EINVAL, "Invalid argument") from None
        self.paths.append(path.absolute())
        if self.is_untrusted:
            return content  # nothing private is kept, so there is nothing to warn of
        why = _why_foreign(path, self.folder)
        if not why and kept != "fingerprint":  # the file of a secret is meant to be private
            why = self._why_private(path, self.folder, content)
        if not why and kept == "content" and path.resolve().name.startswith("."):
            why = "it is a hidden file"  # such as .npmrc; of .env as variables, secrets are hidden
        if why:
            self._warn(name, kept, why)
        self._note_use(path.resolve(), name, kept)
        return content

    def _unmask(self, name: str) -> str:
        for placeholder, value in self.masked.items():
            name = name.replace(placeholder, value)
        return name

    def _note_use(self, file: FilePath, name: str, kept: Kept) -> None:
        """Warn of a secret's file whose content is kept for another use, in either order."""
        if kept == "fingerprint":
            self._secrets.add(file)
        elif kept == "content":
            self._contents.setdefault(file, name)
        if file in self._secrets and file in self._contents:
            self._warn(self._contents[file], "content", "it is also the file of a secret")

    def _warn(self, name: str, kept: Kept, why: str) -> None:
        self.warnings[f"the {kept} of {name} will be in bundles and recordings, and {why}"] = name

    def text(self, name: str, kept: Kept, base: FilePath | None = None) -> str:
        """Return the text of a file; see `read`.

        Raises:
            Unreadable: it is missing, not a file, too large, or not UTF-8.
        """
        path = (base or self.folder or FilePath()) / name
        try:
            content = self.read(name, kept, MAX_BYTES + 1, base)
        except OSError as error:
            if self.folder is None:
                raise Unreadable(f"{name} is not read: {error.strerror}") from None
            raise _unreadable(error, path) from None
        if len(content) > MAX_BYTES:
            raise Unreadable(f"{path} can't be read: larger than {MAX_BYTES:,} bytes")
        return _decoded(content, path)

    def _why_private(self, path: FilePath, folder: FilePath, content: bytes) -> str:
        if b"PRIVATE KEY-----" in content:
            return "it holds a private key"
        # where the scenario and its folder are closed as well, that is their owner's habit
        is_habit = _is_closed(folder) and _is_closed(self._scenario or folder)
        return "only its owner may read it" if _is_closed(path) and not is_habit else ""


def withhold_foreign_text(problems: Sequence[Problem]) -> list[Problem]:
    """Replace the problems of files that are neither stacks nor scenarios, which quote them.

    An untrusted author can name any file as a stack, such as `.env`, in order to read the error.
    """
    foreign = [
        file for file in dict.fromkeys(problem.file for problem in problems) if _is_foreign(file)
    ]
    message = "expected a stack file or a scenario, but found no key 'services' or 'simswarm'"
    hint = "the file may be private, so it isn't quoted; `simswarm check` shows the details"
    replaced = [Problem("E004", message, file, 1, 1, hint) for file in foreign]
    return [*replaced, *(problem for problem in problems if problem.file not in foreign)]


def _is_foreign(file: str) -> bool:
    try:
        return _TOP_KEY.search(_lines(file_text(FilePath(file)))) is None
    except Unreadable:
        return False


def _why_foreign(path: FilePath, folder: FilePath) -> str:
    """Explain why a file is no part of the scenario's project, after following all links."""
    real, home = path.resolve(), folder.resolve()
    if not real.is_relative_to(home):
        return f"it is outside {home}"
    # such as .git, or .aws if the scenario was saved in the home folder
    hidden = [part for part in real.relative_to(home).parent.parts if part.startswith(".")]
    return f"it is in the hidden folder {hidden[0]}" if hidden else ""


def _is_closed(path: FilePath) -> bool:
    return not path.stat().st_mode & _OTHERS


def _lines(text: str) -> str:
    """Convert all line endings to LF."""
    return text.replace("\r\n", "\n").replace("\r", "\n")
