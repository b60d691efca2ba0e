"""Saves the files that an audit generates, with a checksum to detect later edits by the user.

Every file ends with a checksum of its name and content. An audit replaces a file only if
that checksum is still correct, so it never discards what a user has written, edited or copied.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from hashlib import sha256
from itertools import count
from pathlib import Path

from simswarm.audits.inputs.origin import StackOrigin
from simswarm.files.userfiles import (
    is_protected_input_file,
    make_subfolder,
    protecting_inputs,
    real_path,
    write_file,
)
from simswarm.scenario.text.files import UnreadableFileError, read_text_file
from simswarm.swarm.base.errors import FailedPrecondition

_CHECKSUM = "# simswarm audit won't replace this file once you edit it. Checksum: "


def save_generated_file(path: Path, text: str) -> None:
    """Write a YAML file with its checksum.

    Raises:
        FailedPrecondition: as `require_replaceable`.
        OSError: the file can't be written.
    """
    require_replaceable(path)
    write_file(path, _add_checksum(path.name, text))


def require_replaceable(path: Path) -> None:
    """Check that writing to a path would not overwrite a user's work.

    Raises:
        FailedPrecondition: The file was not written by an audit, or has been edited since.
    """
    if _is_user_edited_file(path):
        raise FailedPrecondition(
            f"refusing to overwrite {path}: it was edited, or wasn't written by simswarm audit; "
            "choose another file, or delete this file first"
        )


def suggest_override_name(stacks: Sequence[StackOrigin]) -> str:
    """Return a value for `--fix` that overwrites neither an input nor a user's work."""
    inputs = {real_path(Path(file)) for stack in stacks for file in stack.files}

    def list_paths(stem: str) -> list[Path]:
        if len(stacks) == 1:
            return [Path(f"{stem}.yml")]
        return [Path(f"{stem}.{stack.name}.yml") for stack in stacks]

    # Repeating `--fix` with an earlier override preserves its labels, so prefer the usual name.
    usual = list_paths("fixes")
    if not any(real_path(path) in inputs or _is_user_edited_file(path) for path in usual):
        return "fixes.yml"
    stems = (f"fixes{number}" for number in count(2))
    return next(f"{stem}.yml" for stem in stems if not any(map(os.path.lexists, list_paths(stem))))


def save_scenarios(scenarios: Mapping[str, str], folder: Path) -> Path:
    """Write the scenario that reproduces each finding, and keep those of earlier audits.

    Args:
        scenarios: The texts by file name.
        folder: The stack's directory.

    Returns:
        The directory that was used: `folder`, with a number appended if it has the scenarios of
        an audit with other results, or if the user has edited one of these scenarios there.

    Raises:
        OSError: a file can't be written.
    """
    if not scenarios:
        return folder
    first_name = folder.name
    numbers = count(2)
    while _has_other_scenarios(folder, scenarios):
        folder = folder.with_name(f"{first_name}-{next(numbers)}")
    make_subfolder(folder.parent, folder.name)
    for name, text in scenarios.items():
        save_generated_file(folder / name, text)
    return folder


def _has_other_scenarios(folder: Path, scenarios: Mapping[str, str]) -> bool:
    """Return True if saving would change a file, or mix the findings of two audits."""
    for path in filter(os.path.isfile, folder.glob("*.yaml")):
        is_generated = not _is_user_edited_file(path)
        if path.name in scenarios:
            text = _add_checksum(path.name, scenarios[path.name])
            if not is_generated or read_generated_file(real_path(path)) != text:
                return True
        elif is_generated:
            return True
    return False


def read_generated_file(path: Path) -> str:
    """Read a generated file without marking it as an input, so that it can still be overwritten.

    Raises:
        UnreadableFileError: The file isn't readable text.
    """
    with protecting_inputs():
        return read_text_file(path).replace("\r\n", "\n")  # Git may convert line endings.


def _is_user_edited_file(path: Path) -> bool:
    file = real_path(path)
    if not os.path.isfile(file):
        return False
    try:
        text = read_generated_file(file)
    except UnreadableFileError:
        return True
    return is_protected_input_file(file) or text != _add_checksum(
        path.name, text.rpartition(_CHECKSUM)[0]
    )


def _add_checksum(name: str, text: str) -> str:
    text = text.removesuffix("\n") + "\n"
    digest = sha256(os.fsencode(name) + b"\0" + text.encode()).hexdigest()
    return f"{text}{_CHECKSUM}{digest[:16]}\n"
