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
        A sentence for each replaced file that says where its content is; empty if there is none.
    """
    provided = {text.encode() for lesson in lessons for text in lesson.files.values()}
    present = read_all_files(files)
    sentences = []
    for path, content in before.items():
        if content in provided or present.get(path) == content:
            continue
        copy = next((name for name in present if present[name] == content), None)
        if copy is None:
            stem, suffix = splitext(path)
            names = (f"{stem}.mine{number or ''}{suffix}" for number in count())
            copy = next(name for name in names if name not in present)
            files.write(copy, content)
            present[copy] = content
        sentences.append(f"Your {_shorten(path)} is now {_shorten(copy)}.")
    return " ".join(sentences)


def _shorten(path: str) -> str:
    return path.removeprefix(f"{HOME}/")
