"""Holds the global flags, and writes to stdout and stderr as they demand.

The functions that print take one argument for each line. A newline within an argument is escaped,
so a value from a file can't begin a line of its own.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, TextIO, get_args

from simswarm.swarm.base.printable import printable, printable_inline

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
        self.saves_to_stdout = False
        """True if an output file is stdout, which the text report must then leave alone."""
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


def say(*lines: str, style: str = "") -> None:
    """Print progress or a status message to stderr, unless `--quiet` is set."""
    if not state.quiet:
        _write_lines(sys.stderr, lines, style)


def put_text(*lines: str, style: str = "", wrap: bool = True) -> None:
    """Print lines of the text report to stdout, or to stderr if stdout has another format.

    Args:
        lines: The lines; without any, an empty line is printed.
        style: A style of the library rich, such as `bold red`. Only terminals show it.
        wrap: Wrap to the terminal's width. Pass False for commands that the user may copy.
    """
    if state.quiet and state.format != "text":
        return
    width = report_width()
    if wrap and width is not None:
        from simswarm.report.wrapping import wrap_line

        lines = tuple(part for line in lines for part in wrap_line(printable_inline(line), width))
    _write_lines(_report_stream(), lines, style)


def put_detail(*lines: str, style: str = "", wrap: bool = True) -> None:
    """Print lines of the text report as `put_text` does, unless `--quiet` is set."""
    if not state.quiet:
        put_text(*lines, style=style, wrap=wrap)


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
    return sys.stdout if state.format == "text" and not state.saves_to_stdout else sys.stderr


def warn(*lines: str) -> None:
    """Print lines to stderr, even with `--quiet`."""
    _write_lines(sys.stderr, lines)


def put(*lines: str) -> None:
    """Print data, a path or a row of a table to stdout, without wrapping or buffering it."""
    _write_lines(sys.stdout, lines)


def split_message(message: str) -> list[str]:
    """Split an error into lines, and mark the later lines: a quoted value may have begun them."""
    first, *rest = message.rstrip().split("\n")
    return [first, *(f"  | {line}" for line in rest)]


def _write_lines(stream: TextIO, lines: Sequence[str], style: str = "") -> None:
    _write_escaped(stream, printable("\n".join(map(printable_inline, lines))), style)


def _write_escaped(stream: TextIO, text: str, style: str = "") -> None:
    """Write a text. If the reader has gone, as `head` does, the command goes on without it, so that
    its files and its exit code are the same."""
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
    text = _as_json(value, indent=None if state.format == "ndjson" else 1)
    _write_escaped(sys.stdout, printable(text))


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
    if state.format == "junit":
        put(*junit(suite, outcomes).split("\n"))
        return
    for annotation in github_annotations(outcomes):
        # `put` would escape these workflow commands, which are the only intended ones.
        _write_escaped(sys.stdout, printable_inline(annotation))


def _as_json(value: Any, indent: int | None = None) -> str:
    plain = (sys.stdout.encoding or "").lower().replace("-", "") != "utf8"
    return json.dumps(value, ensure_ascii=plain, indent=indent)


def put_result(value: Any, show: Callable[[], None]) -> None:
    """Print a result: `show` prints it as text, for programs it is put as JSON."""
    if state.format == "text":
        show()
    else:
        put_json(value)
