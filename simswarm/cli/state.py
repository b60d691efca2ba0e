"""Holds the global flags, and writes to stdout and stderr as they demand."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, TextIO, get_args

from simswarm.swarm.base.printable import printable

if TYPE_CHECKING:
    from rich.console import Console

    from simswarm.report.pipeline import Outcome

Format = Literal["text", "json", "ndjson", "junit", "github"]
FORMATS: tuple[Format, ...] = get_args(Format)
PIPELINE_FORMATS = ("junit", "github")


class State:
    """The global flags of this call."""

    def __init__(self) -> None:
        self._console: Console | None = None
        self.owns_process = False
        """True in the program `simswarm`; False if another program calls the commands."""
        self.reset()

    def reset(self) -> None:
        """Restore the defaults."""
        self.format: Format = "text"
        self.quiet = False
        self.verbose = False
        self.progress = True
        self.answered = False
        """True if the one JSON object of this call has been written."""
        self.is_stdout_closed = False
        """True once the reader has closed stdout. Commands that only print can stop then."""

    @property
    def console(self) -> Console:
        """The console for people, on stderr. It respects `NO_COLOR`."""
        if self._console is None or self._console.file is not sys.stderr:
            from rich.console import Console

            self._console = Console(stderr=True, highlight=False, emoji=False, soft_wrap=True)
        return self._console

    @property
    def shows_progress(self) -> bool:
        """True if a progress bar makes sense."""
        wanted = self.progress and not self.quiet and self.format == "text"
        return wanted and sys.stderr.isatty()


state = State()


def say(text: str = "", **style: Any) -> None:
    """Print a line for people to stderr, unless `--quiet` is set."""
    if not state.quiet:
        if sys.stderr.isatty() or "FORCE_COLOR" in os.environ:
            state.console.print(printable(text), markup=False, **style)
        else:  # loading rich takes longer than many commands
            warn(text)


def warn(text: str) -> None:
    """Print a line to stderr, even with `--quiet`."""
    _write_line(sys.stderr, text)


def put(text: str) -> None:
    """Print a line of the result to stdout, without buffering, so that it keeps its place among the
    lines on stderr."""
    _write_line(sys.stdout, text)


def _write_line(stream: TextIO, text: str) -> None:
    """Write a line. If the reader has gone, as `head` does, the command goes on without it, so that
    its files and its exit code are the same."""
    try:
        stream.write(printable(text) + "\n")
        stream.flush()
    except BrokenPipeError:
        discard_output(stream)
        state.is_stdout_closed |= stream is sys.stdout


def discard_output(stream: TextIO) -> None:
    """Send what is still to be written to a stream, and all that follows, to the null device."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def put_json(value: Any) -> None:
    """Print a result as JSON to stdout: indented, or on one line for `ndjson`."""
    state.answered = True
    put(_as_json(value, indent=None if state.format == "ndjson" else 1))


def put_json_stream(fields: dict[str, Any], key: str, items: Iterable[Any]) -> None:
    """Print an object with these fields and a last one that lists the items, one on each line."""
    state.answered = True
    line, comma = _as_json(fields | {key: []}).removesuffix("]}"), ""
    for item in items:
        put(line + comma)
        line, comma = f" {_as_json(item)}", ","
    put(line + "]}")


def put_outcomes(suite: str, outcomes: Sequence[Outcome]) -> None:
    """Print results in the format of a pipeline."""
    from simswarm.report.pipeline import github_annotations, junit

    state.answered = True
    lines = [junit(suite, outcomes)] if state.format == "junit" else github_annotations(outcomes)
    for line in lines:
        put(line)


def _as_json(value: Any, indent: int | None = None) -> str:
    plain = (sys.stdout.encoding or "").lower().replace("-", "") != "utf8"
    return json.dumps(value, ensure_ascii=plain, indent=indent)


def put_result(value: Any, show: Callable[[], None]) -> None:
    """Print a result: `show` prints it as text, for programs it is put as JSON."""
    if state.format == "text":
        show()
    else:
        put_json(value)
