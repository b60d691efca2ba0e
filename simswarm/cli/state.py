"""Holds the global flags, and provides the output functions that honor them.

The functions that print take one argument for each line. A newline within an argument is escaped,
so a value from a file can't begin a line of its own.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, TextIO, get_args

from simswarm.printable import escape_for_single_line, printable

if TYPE_CHECKING:
    from simswarm.report.pipeline import CiOutcome
    from simswarm.scenario.secret_key import SecretKey

Format = Literal["text", "json", "ndjson", "junit", "github"]
FORMATS: tuple[Format, ...] = get_args(Format)
PIPELINE_FORMATS = ("junit", "github")
MIN_WIDTH = 40
"""The minimum width to which reports are wrapped, in columns."""
MAX_TABLE_WIDTH = 100
"""The width of tables in a wider terminal, and in a file or a pipe, in columns."""


class State:
    """The global flags and output state of the current invocation."""

    def __init__(self) -> None:
        self.owns_process = False
        """True in the program `simswarm`; False if another program calls the commands."""
        self.is_in_browser = False
        """True at the static page's prompt, which has only a few commands."""
        self.reset()

    def reset(self) -> None:
        """Restore the defaults."""
        self.format: Format = "text"
        self.quiet = False
        self.verbose = False
        self.progress = True
        self.saves_to_stdout = False
        """True if an output file is stdout, in which case the report goes to stderr."""
        self.has_printed_result = False
        """True if the machine-readable result of this invocation has been printed."""
        self.is_stdout_closed = False
        """True once the reader has closed stdout. Commands that only print can stop then."""
        self.viewer_html = ""
        """The page that the static page should display when the command has ended, if any."""
        self._secret_key: SecretKey | None = None

    @property
    def secret_key(self) -> SecretKey:
        """The key for all fingerprints of this invocation, even if it can't be stored."""
        from simswarm.scenario.secret_key import SecretKey

        self._secret_key = self._secret_key or SecretKey()
        return self._secret_key

    @property
    def shows_progress(self) -> bool:
        """True if a progress bar is enabled and stderr is a terminal."""
        wanted = self.progress and not self.quiet and self.format == "text"
        return wanted and sys.stderr.isatty()


state = State()


def print_status(*lines: str, style: str = "") -> None:
    """Print progress or a status message to stderr, unless `--quiet` is set."""
    if not state.quiet:
        _write_lines(sys.stderr, lines, style)


def print_text(*lines: str, style: str = "", wrap: bool = True) -> None:
    """Print report lines to stdout, or to stderr if stdout carries machine-readable output.

    Args:
        lines: The lines; without any, an empty line is printed.
        style: A style of the library rich, such as `bold red`. Only terminals show it.
        wrap: Wrap to the terminal's width. Pass False for commands that the user may copy.
    """
    if state.quiet and state.format != "text":
        return
    width = get_report_width()
    if wrap and width is not None:
        from simswarm.report.wrapping import wrap_line

        lines = tuple(
            part for line in lines for part in wrap_line(escape_for_single_line(line), width)
        )
    _write_lines(_get_report_stream(), lines, style)


def print_detail(*lines: str, style: str = "", wrap: bool = True) -> None:
    """Print lines of the text report as `print_text` does, unless `--quiet` is set."""
    if not state.quiet:
        print_text(*lines, style=style, wrap=wrap)


def get_report_width() -> int | None:
    """Return `COLUMNS` or the width of the report's terminal; None for a file or a pipe."""
    requested = os.environ.get("COLUMNS", "")
    if requested.isdecimal():
        columns = int(requested)
    else:
        try:
            columns = os.get_terminal_size(_get_report_stream().fileno()).columns
        except (OSError, ValueError):
            return None
    # A terminal whose size was never set reports 0.
    return max(columns, MIN_WIDTH) if columns else None


def get_table_width() -> int:
    """Return the number of columns that a table in the report should fit."""
    return min(get_report_width() or MAX_TABLE_WIDTH, MAX_TABLE_WIDTH)


def _get_report_stream() -> TextIO:
    return sys.stdout if state.format == "text" and not state.saves_to_stdout else sys.stderr


def warn(*lines: str) -> None:
    """Print lines to stderr, even with `--quiet`."""
    _write_lines(sys.stderr, lines)


def put(*lines: str) -> None:
    """Print data, a path or a row of a table to stdout, without wrapping or buffering it."""
    _write_lines(sys.stdout, lines)


def split_message(message: str) -> list[str]:
    """Split an error message into lines, and indent and mark the continuation lines.

    They are marked because they may contain user input.
    """
    first, *rest = message.rstrip().split("\n")
    return [first, *(f"  | {line}" for line in rest)]


def _write_lines(stream: TextIO, lines: Sequence[str], style: str = "") -> None:
    _write_escaped(stream, printable("\n".join(map(escape_for_single_line, lines))), style)


def _write_escaped(stream: TextIO, text: str, style: str = "") -> None:
    """Write already escaped text to a stream.

    After a broken pipe, as with `| head`, the command continues and discards its output, so that it
    still writes the same files and returns the same exit code.
    """
    if style and (stream.isatty() or "FORCE_COLOR" in os.environ):
        text = _add_style(stream, text, style)
    try:
        stream.write(text + "\n")
        stream.flush()
    except BrokenPipeError:
        discard_output(stream)
        state.is_stdout_closed |= stream is sys.stdout


def _add_style(stream: TextIO, text: str, style: str) -> str:
    """Wrap text in ANSI style codes, unless the terminal or `NO_COLOR` rules them out."""
    from rich.console import Console  # importing rich takes longer than many commands

    console = Console(file=stream, highlight=False, emoji=False, markup=False, soft_wrap=True)
    with console.capture() as styled:
        console.print(text, style=style, end="")
    return styled.get()


def discard_output(stream: TextIO) -> None:
    """Redirect a stream, including its buffered output, to the null device."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def print_json(value: Any) -> None:
    """Print a result as JSON to stdout: indented, or on one line for `ndjson`."""
    state.has_printed_result = True
    text = _serialize_json(value, indent=None if state.format == "ndjson" else 1)
    _write_escaped(sys.stdout, printable(text))


def print_json_stream(fields: dict[str, Any], key: str, items: Iterable[Any]) -> None:
    """Print a JSON object incrementally.

    `fields` come first, followed by `items` as an array under `key`, one item per line.
    """
    state.has_printed_result = True
    line = _serialize_json(fields | {key: []}).removesuffix("]}")
    comma = ""
    for item in items:
        put(line + comma)
        line = f" {_serialize_json(item)}"
        comma = ","
    put(line + "]}")


def print_outcomes(suite: str, outcomes: Sequence[CiOutcome]) -> None:
    """Print results for CI, as JUnit XML or GitHub annotations."""
    from simswarm.report.pipeline import format_github_annotations, format_junit_xml

    state.has_printed_result = True
    if state.format == "junit":
        put(*format_junit_xml(suite, outcomes).split("\n"))
        return
    for annotation in format_github_annotations(outcomes, os.environ.get("GITHUB_WORKSPACE", "")):
        # `put` would escape these workflow commands, which are the only intended ones.
        _write_escaped(sys.stdout, escape_for_single_line(annotation))


def _serialize_json(value: Any, indent: int | None = None) -> str:
    return json.dumps(value, ensure_ascii=False, indent=indent)


def print_result(value: Any, show: Callable[[], None]) -> None:
    """Print a result: call `show` in text format, and otherwise print `value` as JSON."""
    if state.format == "text":
        show()
    else:
        print_json(value)
