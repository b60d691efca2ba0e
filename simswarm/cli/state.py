"""Holds the global flags, and writes to stdout and stderr as they demand."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, TextIO, get_args

from simswarm.swarm.base.printable import printable

if TYPE_CHECKING:
    from simswarm.report.pipeline import Outcome

Format = Literal["text", "json", "ndjson", "junit", "github"]
FORMATS: tuple[Format, ...] = get_args(Format)
PIPELINE_FORMATS = ("junit", "github")
MIN_WIDTH = 40
"""The narrowest width to which reports are wrapped: their labels need some room."""


class State:
    """The global flags of this call."""

    def __init__(self) -> None:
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
    def shows_progress(self) -> bool:
        """True if a progress bar makes sense."""
        wanted = self.progress and not self.quiet and self.format == "text"
        return wanted and sys.stderr.isatty()


state = State()


def say(text: str = "", *, style: str = "") -> None:
    """Print progress or a status message to stderr, unless `--quiet` is set."""
    if not state.quiet:
        _write_line(sys.stderr, text, style)


def put_text(text: str = "", *, style: str = "", wrap: bool = True) -> None:
    """Print a line of the text report to stdout, or to stderr if stdout has another format.

    Args:
        text: One or more lines.
        style: A style of the library rich, such as `bold red`. Only terminals show it.
        wrap: Wrap to the terminal's width. Pass False for commands that the user may copy.
    """
    if state.quiet and state.format != "text":
        return
    width = report_width()
    if wrap and width is not None:
        from simswarm.report.wrapping import wrap_line

        text = "\n".join(part for line in text.split("\n") for part in wrap_line(line, width))
    _write_line(_report_stream(), text, style)


def put_detail(text: str = "", *, style: str = "", wrap: bool = True) -> None:
    """Print a line of the text report as `put_text` does, unless `--quiet` is set."""
    if not state.quiet:
        put_text(text, style=style, wrap=wrap)


def report_width() -> int | None:
    """Return `COLUMNS` or the width of the report's terminal; None for a file or a pipe."""
    requested = os.environ.get("COLUMNS", "")
    if requested.isdecimal():
        columns = int(requested)
    else:
        try:
            columns = os.get_terminal_size(_report_stream().fileno()).columns
        except (OSError, ValueError):
            return None
    # A terminal whose size was never set reports 0.
    return max(columns, MIN_WIDTH) if columns else None


def _report_stream() -> TextIO:
    return sys.stdout if state.format == "text" else sys.stderr


def warn(text: str) -> None:
    """Print a line to stderr, even with `--quiet`."""
    _write_line(sys.stderr, text)


def put(text: str) -> None:
    """Print data, a path or a row of a table to stdout, without wrapping or buffering it."""
    _write_line(sys.stdout, text)


def _write_line(stream: TextIO, text: str, style: str = "") -> None:
    """Write a line. If the reader has gone, as `head` does, the command goes on without it, so that
    its files and its exit code are the same."""
    text = printable(text)
    if style and (stream.isatty() or "FORCE_COLOR" in os.environ):
        text = _add_style(stream, text, style)
    try:
        stream.write(text + "\n")
        stream.flush()
    except BrokenPipeError:
        discard_output(stream)
        state.is_stdout_closed |= stream is sys.stdout


def _add_style(stream: TextIO, text: str, style: str) -> str:
    """Add the escape sequences of a style, as far as the terminal and `NO_COLOR` allow."""
    from rich.console import Console  # importing rich takes longer than many commands

    console = Console(file=stream, highlight=False, emoji=False, markup=False, soft_wrap=True)
    with console.capture() as styled:
        console.print(text, style=style, end="")
    return styled.get()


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
