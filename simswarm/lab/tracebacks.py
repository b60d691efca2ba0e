"""Describes, in one line, an exception raised by a user's Raft implementation."""

from __future__ import annotations

import os
import re
import sys
import traceback
from collections.abc import Iterable
from types import FrameType

CALLERS = 3
_LAB = os.path.dirname(__file__)
_OWN_FOLDERS = tuple(
    os.path.normpath(os.path.join(_LAB, folder))
    for folder in (".", "grading", "process", "../hunt/raft", "../worlds/sim")
)


def describe_exception(error: BaseException) -> str:
    """Return the exception's text and its innermost `CALLERS` stack frames outside the lab."""
    what = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
    return what + _describe_places(reversed(list(traceback.walk_tb(error.__traceback__))))


def describe_callers() -> str:
    """Return the innermost `CALLERS` frames of the stack outside the lab, in parentheses."""
    return _describe_places(traceback.walk_stack(sys._getframe()))


def _describe_places(frames: Iterable[tuple[FrameType, int]]) -> str:
    shown = [
        (frame, line)
        for frame, line in frames
        if os.path.dirname(path := frame.f_code.co_filename) not in _OWN_FOLDERS
        and not path.startswith("<frozen")
    ]
    # the standard library's frames tell less than those of the user
    shown = [(frame, line) for frame, line in shown if not is_standard_library(frame)] or shown
    places = [
        f"{os.path.basename(frame.f_code.co_filename)}, line {line}, in {frame.f_code.co_name}"
        for frame, line in shown
    ]
    return f" ({'; called from '.join(places[:CALLERS])})" if places else ""


def is_standard_library(frame: FrameType) -> bool:
    """Return True if a frame runs code of Python's standard library."""
    return frame.f_globals.get("__name__", "").partition(".")[0] in sys.stdlib_module_names


def kind_of_exception(description: str) -> str:
    """Return the class and the innermost place from a text of `describe_exception`."""
    place = re.search(r" \(([^(),]+, line \d+), in ", description)
    name = re.split(r":| \(", description)[0]
    return f"{name} in {place[1]}" if place else name
