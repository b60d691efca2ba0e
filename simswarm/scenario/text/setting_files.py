"""Resolves the file names in a setting's value against a directory other than the scenario's."""

from __future__ import annotations

import re
from collections.abc import Callable
from os.path import isfile
from pathlib import Path
from typing import Any

from simswarm.quoting import format_path
from simswarm.scenario.text.settings import SettingPathError, split_path

_STACK = r"(stack|events/[^/]+/deploy(/stack)?)(/(?!(version|name|prune)$|x-)[^/]+)?"
_FILE_KEYS = re.compile(
    rf"({_STACK}|env_file|{_STACK}/(services/[^/]+/env_file|(secrets|configs)/[^/]+/file))(/\d+)?"
)
"""Matches the keys, joined by slashes, at which a string is the name of a file."""
_BIND_KEYS = re.compile(rf"{_STACK}/services/[^/]+/volumes/\d+(/source)?")
"""Matches the keys of a mount, whose source is a file if it starts with a dot."""
_COMMAND_KEYS = re.compile(r"events/[^/]+/docker(/command)?")
_WORD_SEPARATORS = re.compile(r"""[\s=,'"]+""")


def resolve_file_names(path: str, value: Any, origin: Path, folder: Path) -> Any:
    """Return a setting's value with its file names made absolute, if that changes their meaning.

    Args:
        path: The setting's path, such as `stack`.
        value: The setting's value.
        origin: The directory that the value's file names are relative to.
        folder: The directory against which they would otherwise be resolved.

    Raises:
        SettingPathError: The path is malformed, or a docker command names a file that exists in
            both directories.
    """
    if origin.resolve() == folder.resolve():
        return value
    origin = origin.absolute()

    def check_command(command: str) -> str:
        _refuse_ambiguous_files(command, origin, folder)
        return command

    return map_file_names(path, value, lambda name: format_path(origin / name), check_command)


def map_file_names(
    path: str, value: Any, map_path: Callable[[str], str], edit_command: Callable[[str], str]
) -> Any:
    """Return a setting's value with its file names and its docker commands converted."""

    def convert(keys: str, value: Any) -> Any:
        match value:
            case dict():
                return {key: convert(f"{keys}/{key}", item) for key, item in value.items()}
            case list():
                return [convert(f"{keys}/{index}", item) for index, item in enumerate(value)]
            case str() if _FILE_KEYS.fullmatch(keys):
                return map_path(value)
            case str() if _BIND_KEYS.fullmatch(keys) and value.startswith("."):
                source, colon, rest = value.partition(":")
                return map_path(source) + colon + rest
            case str() if _COMMAND_KEYS.fullmatch(keys):
                return edit_command(value)
        return value

    return convert("/".join(split_path(path)), value)


def list_possible_file_names(value: Any) -> list[str]:
    """Return the strings in a setting's value, and their words, any of which may name a file."""
    match value:
        case dict():
            return list_possible_file_names(list(value.values()))
        case list():
            return [name for item in value for name in list_possible_file_names(item)]
        case str():
            return [value, *_WORD_SEPARATORS.split(value)]
    return []


def _refuse_ambiguous_files(command: str, origin: Path, folder: Path) -> None:
    # A command isn't rewritten, because its text appears in the story and in the digest.
    for word in _WORD_SEPARATORS.split(command):
        meant = origin / word
        read = folder / word
        if isfile(meant) and isfile(read) and not meant.samefile(read):
            raise SettingPathError(f"'{word}' may be {meant} or {read}", "use an absolute path")
