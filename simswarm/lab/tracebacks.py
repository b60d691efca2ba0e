"""Describes, in one line, an exception raised by a user's Raft implementation."""

from __future__ import annotations

import os
import sys
import traceback
from types import FrameType

CALLERS = 3
_LAB = os.path.dirname(__file__)
_OWN_DIRECTORIES = tuple(
    os.path.normpath(os.path.join(_LAB, directory))
    for directory in (".", "grading", "process", "../hunt/raft", "../worlds/sim")
)


def describe_exception(error: BaseException) -> str:
    """Format an exception's message and its innermost stack frames in the user's code."""
    summary = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
    return summary + _format_places(_list_places(error))


def describe_callers() -> str:
    """Format the innermost frames of the current call stack that are outside the test harness."""
    return _format_places(_list_places(None))


def classify_exception(error: BaseException) -> str:
    """Return an exception's type and innermost location, which are equal for repeats of a bug."""
    return type(error).__name__ + locate(error)


def locate(error: BaseException | None = None) -> str:
    """Return ` in FILE, line N` for an exception or the current call, or "" if unknown."""
    return "".join(f" in {line}" for line, _ in _list_places(error)[:1])


def _format_places(places: list[tuple[str, str]]) -> str:
    shown = "; called from ".join(f"{line}, in {function}" for line, function in places[:CALLERS])
    return f" ({shown})" if shown else ""


def _list_places(error: BaseException | None) -> list[tuple[str, str]]:
    """Return the line and function of each frame of an exception or else of the current call."""
    frames = (
        traceback.walk_stack(sys._getframe())
        if error is None
        else reversed(list(traceback.walk_tb(error.__traceback__)))
    )
    shown = [
        (frame, line)
        for frame, line in frames
        if os.path.dirname(path := frame.f_code.co_filename) not in _OWN_DIRECTORIES
        and not path.startswith("<frozen")
    ]
    # the standard library's frames are less informative than the user's
    shown = [(frame, line) for frame, line in shown if not is_standard_library(frame)] or shown
    return [
        (f"{os.path.basename(frame.f_code.co_filename)}, line {line}", frame.f_code.co_name)
        for frame, line in shown
    ]


def is_standard_library(frame: FrameType) -> bool:
    """Return True if a frame runs code of Python's standard library."""
    return frame.f_globals.get("__name__", "").partition(".")[0] in sys.stdlib_module_names
