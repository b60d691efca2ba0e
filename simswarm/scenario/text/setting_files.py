"""Resolves the file names in a setting's value against a directory other than the scenario's."""

from __future__ import annotations

import re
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
    return _resolve("/".join(split_path(path)), value, origin.absolute(), folder)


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


def _resolve(keys: str, value: Any, origin: Path, folder: Path) -> Any:
    match value:
        case dict():
            return {k: _resolve(f"{keys}/{k}", item, origin, folder) for k, item in value.items()}
        case list():
            return [_resolve(f"{keys}/{i}", item, origin, folder) for i, item in enumerate(value)]
        case str() if _FILE_KEYS.fullmatch(keys):
            return format_path(origin / value)
        case str() if _COMMAND_KEYS.fullmatch(keys):
            _refuse_ambiguous_files(value, origin, folder)
    return value


def _refuse_ambiguous_files(command: str, origin: Path, folder: Path) -> None:
    # A command isn't rewritten, because its text appears in the story and in the digest.
    for word in _WORD_SEPARATORS.split(command):
        meant = origin / word
        read = folder / word
        if isfile(meant) and isfile(read) and not meant.samefile(read):
            raise SettingPathError(f"'{word}' may be {meant} or {read}", "use an absolute path")
