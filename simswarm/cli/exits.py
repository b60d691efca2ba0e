"""Exit codes, and the translation of exceptions into them.

0 passed · 1 an expectation or invariant failed · 2 bad usage or file · 3 undecided
4 bug in simswarm · 5 not deterministic · 6 live refused or unreachable · 130 interrupted
"""

from __future__ import annotations

import contextlib
import functools
import signal
import sys
import threading
import traceback
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NoReturn, ParamSpec

import typer

from simswarm.cli.state import (
    PIPELINE_FORMATS,
    discard_output,
    print_json,
    print_outcomes,
    split_message,
    state,
    warn,
)
from simswarm.extras import needed_by
from simswarm.files.userfiles import NotSavedWarning, protecting_inputs
from simswarm.swarm.base.errors import PrivateFileWarning, describe_os_error

if TYPE_CHECKING:
    from simswarm.files.problems import Problem

OK = 0
FAILED = 1
USAGE = 2
UNDECIDED = 3
BUG = 4
NOT_DETERMINISTIC = 5
LIVE = 6
INTERRUPTED = 130
VERDICTS = {"pass": OK, "fail": FAILED, "undecided": UNDECIDED}

P = ParamSpec("P")


class InvalidUsage(Exception):
    """Raised when a command receives invalid arguments or input files. The exit code is 2."""


class RunCrashed(Exception):
    """Raised when an internal error aborts a run. `saved` is the path of the partial bundle."""

    def __init__(self, cause: Exception, saved: str | None) -> None:
        super().__init__(str(cause))
        self.cause = cause
        self.saved = saved


class PlantedBugCrashed(Exception):
    """Raised when a scenario's planted bug aborts a run, which is a failure of that scenario."""


@contextlib.contextmanager
def as_usage_error(kind: type[Exception], prefix: str = "") -> Iterator[None]:
    """Raise `InvalidUsage` for an error of this kind, with `prefix` before its message."""
    try:
        yield
    except kind as error:
        raise InvalidUsage(f"{prefix}{error}") from None


def refuse_options(reason: str, options: Mapping[str, object]) -> None:
    """Raise a usage error if the user passed any of the given options, which would have no effect.

    Args:
        reason: Why the options have no effect.
        options: The value of each option by name; None or False if the option isn't given.

    Raises:
        InvalidUsage: any of the options is given.
    """
    given = [name for name, value in options.items() if value is not None and value is not False]
    if given:
        raise InvalidUsage(f"{reason}; leave out {', '.join(given)}")


def handle_errors(command: Callable[P, None]) -> Callable[P, None]:
    """Decorate a command: protect its input files, and turn exceptions into exit codes."""

    @functools.wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        try:
            # commands warn of private files themselves, before the run
            quiet = warnings.catch_warnings(action="ignore", category=PrivateFileWarning)
            with needed_by(f"simswarm {command.__name__}"), quiet, protecting_inputs():
                _install_not_saved_warning_printer()
                command(*args, **kwargs)
        except typer.Exit:
            raise
        except KeyboardInterrupt:
            print_error_and_exit(INTERRUPTED, "interrupted")
        except Exception as error:
            _exit_with_error(error)

    return run


def _install_not_saved_warning_printer() -> None:
    """Print each distinct `NotSavedWarning` as a plain line, until `catch_warnings` ends."""
    show_other = warnings.showwarning
    printed: set[str] = set()

    def show(message: Warning | str, *details: Any, **named: Any) -> None:
        if not isinstance(message, NotSavedWarning):
            show_other(message, *details, **named)
        elif str(message) not in printed:
            printed.add(str(message))
            warn(f"warning: {message}")

    warnings.simplefilter("always", NotSavedWarning)
    warnings.showwarning = show


def interrupt_on_sigterm() -> contextlib.AbstractContextManager[None]:
    """Treat SIGTERM like Ctrl-C in this block."""

    def interrupt(number: int, frame: object) -> NoReturn:
        raise KeyboardInterrupt

    return handle_signal(signal.SIGTERM, interrupt)


@contextlib.contextmanager
def handle_signal(number: int, handler: Callable[[int, Any], None]) -> Iterator[None]:
    """Install a signal handler for this block, unless it runs outside the main thread."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    previous_handler = signal.signal(number, handler)
    try:
        yield
    finally:
        signal.signal(number, previous_handler)


def _exit_with_error(error: Exception) -> NoReturn:
    from simswarm.swarm.base.errors import ScenarioError, SimswarmError, Unsupported

    match error:
        case InvalidUsage():
            print_error_and_exit(USAGE, f"error: {error}")
        case Unsupported():
            print_error_and_exit(USAGE, "; ".join(filter(None, (error.message, error.hint))))
        case ScenarioError():
            print_error_and_exit(USAGE, error.message, getattr(error, "problems", ()))
        case SimswarmError(code="failed precondition"):
            print_error_and_exit(USAGE, f"error: {error.message}")
        case PlantedBugCrashed():
            print_error_and_exit(FAILED, f"FAIL  {error}")
        case RunCrashed(cause=cause, saved=saved):
            _report_bug(cause, saved)
        case OSError():
            _abandon_unwritable_stdout()
            print_error_and_exit(USAGE, f"error: {describe_os_error(error)}")
        case _:
            _report_bug(error, None)


def _abandon_unwritable_stdout() -> None:
    """Discard buffered output that can't be written, so that Python doesn't fail on it at exit."""
    try:
        sys.stdout.flush()
    except OSError:
        discard_output(sys.stdout)


def _report_bug(error: Exception, saved: str | None) -> NoReturn:
    lines = [f"bug in simswarm: {type(error).__name__}: {error}"]
    lines += list(getattr(error, "__notes__", []))
    if state.verbose:
        lines += traceback.format_exception(error)
    else:
        lines.append("run again with -v for the traceback")
    if saved:
        lines.append(f"saved {saved}: please report it with this file")
    print_error_and_exit(BUG, "\n".join(lines))


def print_error_and_exit(code: int, text: str, problems: Sequence[Problem] = ()) -> NoReturn:
    """Print an error to stderr, and in the requested machine-readable format; then exit."""
    # Problems have escaped the values that they quote.
    warn(*(text.rstrip().splitlines() if problems else split_message(text)))
    print_failure(code, text, problems)
    raise typer.Exit(code)


def print_failure(code: int, text: str, problems: Sequence[Problem] = ()) -> None:
    """Print a command's failure in the requested machine-readable format, if there is one."""
    if state.format == "text" or state.has_printed_result:
        return
    if state.format in PIPELINE_FORMATS:
        from simswarm.report.pipeline import CiOutcome, problem_to_outcome

        failure = CiOutcome("simswarm", "undecided", text.strip())
        print_outcomes("simswarm", [*map(problem_to_outcome, problems)] or [failure])
    else:
        result: dict[str, Any] = {"error": text.strip(), "exit_code": code}
        if problems:
            result["problems"] = [problem.to_json() for problem in problems]
        print_json(result)
    # an unwritable stdout has been reported already
    with contextlib.suppress(OSError):
        sys.stdout.flush()
