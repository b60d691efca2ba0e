"""Saves the files of an audit, and recognizes them later.

Every file ends with a checksum of its name and content. An audit replaces or deletes a file only
if that checksum is still correct, so it never discards what a user has written, edited or copied.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from hashlib import sha256
from itertools import count
from pathlib import Path

from simswarm.files.userfiles import (
    is_input,
    make_subfolder,
    protecting_inputs,
    real_path,
    remove_file,
    write_file,
)
from simswarm.scenario.text.files import Unreadable, file_text
from simswarm.swarm.base.errors import FailedPrecondition

_CHECKSUM = "# simswarm audit won't replace this file once you edit it. Checksum: "


def save_generated(path: Path, text: str) -> None:
    """Write a YAML file with its checksum.

    Raises:
        FailedPrecondition: as `require_replaceable`.
        OSError: the file can't be written.
    """
    require_replaceable(path)
    write_file(path, _add_checksum(path.name, text))


def require_replaceable(path: Path) -> None:
    """Check that writing to a path discards nobody's work.

    Raises:
        FailedPrecondition: there is a file that an audit didn't write, or that was edited since.
    """
    if _belongs_to_user(path):
        raise FailedPrecondition(
            f"refusing to overwrite {path}: it was edited, or wasn't written by simswarm audit; "
            "choose another file, or delete this file first"
        )


def save_scenarios(scenarios: Mapping[str, str], folder: Path) -> Path:
    """Write the scenarios of the findings, and delete those of findings that are gone.

    Args:
        scenarios: The texts by file name.
        folder: The stack's directory.

    Returns:
        The directory that was used: `folder`, with a number appended if the user has edited one
        of these scenarios there.

    Raises:
        OSError: a file can't be written.
    """
    first_name, numbers = folder.name, count(2)
    while any(_belongs_to_user(folder / name) for name in scenarios):
        folder = folder.with_name(f"{first_name}-{next(numbers)}")
    if scenarios or os.path.isdir(folder):
        make_subfolder(folder.parent, folder.name)
        for path in folder.glob("*.yaml"):
            is_stale = path.name not in scenarios and path.is_file() and not path.is_symlink()
            if is_stale and not _belongs_to_user(path):
                remove_file(path)
    for name, text in scenarios.items():
        save_generated(folder / name, text)
    return folder


def read_generated(path: Path) -> str:
    """Read a file that an audit may replace, without making the file an input.

    Raises:
        Unreadable: The file isn't readable text.
    """
    with protecting_inputs():
        return file_text(path).replace("\r\n", "\n")  # Git may convert line endings.


def _belongs_to_user(path: Path) -> bool:
    file = real_path(path)
    if not os.path.isfile(file):
        return False
    try:
        text = read_generated(file)
    except Unreadable:
        return True
    return is_input(file) or text != _add_checksum(path.name, text.rpartition(_CHECKSUM)[0])


def _add_checksum(name: str, text: str) -> str:
    text = text.removesuffix("\n") + "\n"
    digest = sha256(os.fsencode(name) + b"\0" + text.encode()).hexdigest()
    return f"{text}{_CHECKSUM}{digest[:16]}\n"
