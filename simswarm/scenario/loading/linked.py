"""Converts a loaded scenario back to data that refers to the user's own files.

A loaded scenario has its stacks inlined and its secrets masked. A copy of it would keep passing
after a stack file is broken, and would give real programs placeholders for their secrets.

Invariant: only file names come from the scenario's text, so its written secrets stay masked.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from simswarm.files.yamltext import Document
from simswarm.quoting import format_path
from simswarm.scenario.loading.load import Settings, read_document
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.scenario.loading.write import format_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.setting_files import map_file_names, resolve_file_names
from simswarm.scenario.text.settings import FlagValue, SettingPathError, set_value_at_path

_IN_STACK = re.compile(r"stack\b|events\.[^.]+\.(deploy|docker\.stack)\b")
_WORD = re.compile(r"""[^\s=,'"]+""")


class LinkedScenario(NamedTuple):
    """A scenario's data, with file names that are relative to a new directory."""

    data: dict[str, Any]
    left_out: Settings
    """The settings that change a stack file's content, which the data can't express."""


def link_scenario(
    scenario: Scenario, source: Path, settings: Settings, folder: Path
) -> LinkedScenario:
    """Return the data of a scenario, for a file in `folder`.

    Args:
        scenario: The result of loading `source` with `settings`.
        source: The scenario's file.
        settings: The values of `--set`, `--env` and `--env-file`.
        folder: The directory of the new file.
    """
    written, left_out = _read_with_settings(source, settings)
    data: dict[str, Any] = Document(format_scenario(scenario), "scenario").data
    data.pop("x-key", None)
    if "stack" in data:
        data["stack"] = _link_stacks(data["stack"], written["stack"])
    if "events" in data:
        data["events"] = list(map(_link_event, data["events"], written["events"]))
    data = _link_variables(data, written, settings)
    move = _Move(source.parent, folder, scenario.origin.named_files)
    data = {key: move.rename_files(key, value) for key, value in data.items()}
    if grid := data.get("sweep", {}).get("grid"):
        for path, values in grid.items():
            grid[path] = [move.rename_files(path, value) for value in values]
    return LinkedScenario(data, left_out)


def _read_with_settings(source: Path, settings: Settings) -> tuple[dict[str, Any], Settings]:
    """Return a scenario's data as it is written, and the settings that lead into stack files."""
    written = read_document(source).data
    left_out = {}
    for path, value in settings.items():
        if isinstance(value, FlagValue):
            continue
        try:
            given = resolve_file_names(path, value, Path(), source.parent)
            written, _ = set_value_at_path(written, path, given)
        except SettingPathError:
            if _IN_STACK.match(path):
                left_out[path] = value
    return written, left_out


def _link_stacks(loaded: Any, written: Any) -> Any:
    """Return the value of `stack`: a path, a list of paths, a stack, or such values by name."""
    if isinstance(written, Mapping) and not _is_inline(written):
        return {name: _link_stack(loaded[name], value) for name, value in written.items()}
    return _link_stack(loaded, written)


def _link_stack(loaded: Any, written: Any) -> Any:
    """Return a stack's paths, or else its content without the files that the loader embedded."""
    if not _contains(written, "services"):
        return written
    return loaded if _contains(written, LOCKED) else _without_embedded_files(loaded)


def _link_event(loaded: dict[str, Any], written: Mapping[str, Any]) -> dict[str, Any]:
    if "deploy" in loaded:
        return loaded | {"deploy": _link_stack(loaded["deploy"], written["deploy"])}
    if not isinstance(command := loaded.get("docker"), dict):
        return loaded
    own = written["docker"] if isinstance(written["docker"], Mapping) else {}
    kept = {key: value for key, value in command.items() if key in ("command", *own)}
    if "stack" in kept:
        kept["stack"] = _link_stack(kept["stack"], own["stack"])
    return loaded | {"docker": kept if len(kept) > 1 else kept["command"]}


def _link_variables(
    data: dict[str, Any], written: Mapping[str, Any], settings: Settings
) -> dict[str, Any]:
    """Replace the variables that were read from env files by the names of these files."""
    flags = [value for value in settings.values() if isinstance(value, FlagValue)]
    own = {*(written.get("env") or ()), *(flag.text for flag in flags)}
    own -= {flag.text for flag in flags if flag.file}
    listed = written.get("env_file") or []
    files = [listed] if isinstance(listed, str) else list(listed)
    files += dict.fromkeys(format_path(Path(flag.file).absolute()) for flag in flags if flag.file)
    env = {name: value for name, value in data.get("env", {}).items() if name in own}
    others = {key: value for key, value in data.items() if key != "env"}
    return others | ({"env_file": files} if files else {}) | ({"env": env} if env else {})


def _is_inline(value: Mapping[str, Any]) -> bool:
    return isinstance(value.get("services"), Mapping)


def _contains(value: Any, key: str) -> bool:
    return isinstance(value, Mapping) and (
        key in value or any(_contains(item, key) for item in value.values())
    )


def _without_embedded_files(value: Any) -> Any:
    if not isinstance(value, Mapping):
        return value
    return {key: _without_embedded_files(item) for key, item in value.items() if key != LOCKED}


class _Move(NamedTuple):
    """The move of a scenario from one directory to another."""

    origin: Path
    folder: Path
    named_files: tuple[str, ...]

    def rename_files(self, path: str, value: Any) -> Any:
        """Return a setting's value with file names that lead to the same files after the move."""
        return map_file_names(path, value, self._rename, self._edit_command)

    def _rename(self, name: str) -> str:
        is_moved = self.origin.resolve() != self.folder.resolve()
        if name.startswith("$") or not (is_moved or Path(name).is_absolute()):
            return name
        file = self.origin.resolve() / name
        try:
            relative = format_path(os.path.relpath(file, self.folder.resolve()))
        except ValueError:  # On Windows, there is no relative path to another drive.
            return format_path(file)
        return relative if relative.startswith(".") else f"./{relative}"

    def _edit_command(self, command: str) -> str:
        def rename_word(found: re.Match[str]) -> str:
            word = found[0]
            return shlex.quote(self._rename(word)) if word in self.named_files else word

        return _WORD.sub(rename_word, command)
