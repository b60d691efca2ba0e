"""Describes, in one line, an exception raised by a user's Raft implementation."""

from __future__ import annotations

import traceback
from pathlib import Path

CALLERS = 3
_LAB = Path(__file__).parent


def describe_exception(error: BaseException) -> str:
    """Return the exception's text and its innermost `CALLERS` stack frames outside the lab."""
    what = f"{type(error).__name__}: {error}" if str(error) else type(error).__name__
    places = [
        f"{Path(frame.filename).name}, line {frame.lineno}, in {frame.name}"
        for frame in reversed(traceback.extract_tb(error.__traceback__))
        if Path(frame.filename).parent not in (_LAB, _LAB / "grading")
        and not frame.filename.startswith("<frozen")
    ]
    return f"{what} ({'; called from '.join(places[:CALLERS])})" if places else what
