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
_OWN_DIRECTORIES = tuple(
    os.path.normpath(os.path.join(_LAB, directory))
    for directory in (".", "grading", "process", "../hunt/raft", "../worlds/sim")
)


def describe_exception(error: BaseException) -> str:
    """Format an exception's message and its innermost stack frames in the user's code."""
    summary = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
    return summary + _format_frames(reversed(list(traceback.walk_tb(error.__traceback__))))


def describe_callers() -> str:
    """Format the innermost frames of the current call stack that are outside the test harness."""
    return _format_frames(traceback.walk_stack(sys._getframe()))


def _format_frames(frames: Iterable[tuple[FrameType, int]]) -> str:
    shown = [
        (frame, line)
        for frame, line in frames
        if os.path.dirname(path := frame.f_code.co_filename) not in _OWN_DIRECTORIES
        and not path.startswith("<frozen")
    ]
    # the standard library's frames are less informative than the user's
    shown = [(frame, line) for frame, line in shown if not is_standard_library(frame)] or shown
    places = [
        f"{os.path.basename(frame.f_code.co_filename)}, line {line}, in {frame.f_code.co_name}"
        for frame, line in shown
    ]
    return f" ({'; called from '.join(places[:CALLERS])})" if places else ""


def is_standard_library(frame: FrameType) -> bool:
    """Return True if a frame runs code of Python's standard library."""
    return frame.f_globals.get("__name__", "").partition(".")[0] in sys.stdlib_module_names


def classify_exception(description: str) -> str:
    """Extract the exception type and innermost location from a `describe_exception` string."""
    place = re.search(r" \(([^(),]+, line \d+), in ", description)
    name = re.split(r":| \(", description)[0]
    return f"{name} in {place[1]}" if place else name
