"""Keep a copy of each file of the student that a lesson or another browser tab replaces."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import count
from posixpath import splitext

from simswarm.play.lessons.model import Lesson
from simswarm.play.shell import HOME, MemoryFiles


def read_all_files(files: MemoryFiles) -> dict[str, bytes]:
    """Return the content of every file, by its path."""
    return {path: files.read(path) for path in files.list_files()}


def keep_replaced_files(
    files: MemoryFiles, before: Mapping[str, bytes], lessons: Iterable[Lesson]
) -> str:
    """Write each earlier content that is gone to a new file, unless a lesson has brought it.

    Returns:
        A sentence for each copy; empty if there is none.
    """
    kept = set(read_all_files(files).values())
    kept |= {text.encode() for lesson in lessons for text in lesson.files.values()}
    sentences = []
    for path in (path for path in before if before[path] not in kept):
        stem, suffix = splitext(path)
        names = (f"{stem}.mine{number or ''}{suffix}" for number in count())
        copy = next(name for name in names if name not in files.list_files())
        files.write(copy, before[path])
        sentences.append(f"Your {_shorten(path)} is now {_shorten(copy)}.")
    return " ".join(sentences)


def _shorten(path: str) -> str:
    return path.removeprefix(f"{HOME}/")
