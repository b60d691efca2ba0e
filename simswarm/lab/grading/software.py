"""Selects the files visible in the grading sandbox, so students can't import a Raft library.

Python libraries are allowed by name: every directory of installed packages is hidden, and the
submission gets only `LAB_FILES` and msgspec. An import hook would not be enough, because the
submission could remove the hook, or read the source files.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

LAB_FILES = (
    "__init__.py",
    "hunt/register_commands.py",
    "lab/__init__.py",
    "lab/grading/host.py",
    "lab/jsonlines.py",
    "lab/registers.py",
    "lab/tracebacks.py",
    "lab/vocabulary.py",
    "swarm/base/errors.py",
    "swarm/base/values.py",
)
"""The files of simswarm that a node needs. The sandbox contains no others."""
_SOFTWARE = ("bin", "lib", "lib64", "libexec", "share", "pyvenv.cfg")
"""The visible parts of an installation; not `/usr/src`, where images keep their application."""
_HIDDEN_NAME = re.compile(
    r"(site-packages|dist-packages|node_modules|gocode)$|simswarm|pysyncobj|(lib|py|.*[-_.])?raft",
    re.IGNORECASE,
)
"""Directories of installed packages, and Raft libraries or their archives in other places."""


def find_visible_paths() -> list[Path]:
    """Return the files and directories that interpreters and compiled programs need."""
    prefixes = (Path("/"), Path("/usr"), Path("/usr/local"), *_find_python_prefixes())
    wanted = {Path(prefix, part) for prefix in prefixes for part in _SOFTWARE} - {Path("/share")}
    wanted |= {Path("/etc/ld.so.cache"), Path("/etc/alternatives")}
    wanted |= set(_follow_links(_get_interpreter()))
    return sorted(path for path in wanted if path.exists() and wanted.isdisjoint(path.parents))


def find_hidden_paths(visible: Iterable[Path]) -> list[Path]:
    """Return the paths to hide from a submission because they may contain a Raft library."""
    hidden = []
    for directory in visible:
        # `/lib` may be a link to `/usr/lib`. The sandbox mounts both, so both must be covered.
        target = directory.resolve()
        hidden += [directory / path.relative_to(target) for path in _find_paths_to_hide(target)]
    return hidden


def _get_interpreter() -> Path:
    return Path(sys.executable)


def _follow_links(path: Path) -> list[Path]:
    """Return the links that lead from `path` to a file; they may lie outside every prefix."""
    links = []
    while path.is_symlink():
        links.append(path)
        path = Path(os.path.normpath(path.parent / path.readlink()))
    return links


def _find_python_prefixes() -> list[Path]:
    return [Path(sys.prefix), Path(sys.base_prefix), _get_interpreter().resolve().parents[1]]


@cache
def _find_paths_to_hide(root: Path) -> tuple[Path, ...]:
    found: list[Path] = []
    for parent, directories, files in os.walk(root):
        # A clone of simswarm also has Rafts in its tools, tests, notebooks and Git objects.
        is_clone = "simswarm" in directories and "pyproject.toml" in files
        for name in (*directories, *files):
            if is_clone or _HIDDEN_NAME.match(name):
                parts = list(_exclude_interpreter_paths(Path(parent, name)))
                found += parts
                if name in directories and parts == [Path(parent, name)]:
                    directories.remove(name)
    return tuple(found)


def _exclude_interpreter_paths(path: Path) -> Iterator[Path]:
    """Yield the parts of `path` that can be hidden without hiding the running interpreter."""
    prefixes = [prefix.resolve() for prefix in _find_python_prefixes()]
    if path.is_symlink() or path in prefixes:
        return
    if any(path in prefix.parents for prefix in prefixes):
        for child in path.iterdir():
            yield from _exclude_interpreter_paths(child)
    else:
        yield path
