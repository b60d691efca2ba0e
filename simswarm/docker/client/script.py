"""Runs docker commands as generators ("scripts") that yield requests and receive their results.

    @conversation
    def remove(name: str) -> Script[str]:
        found = yield from ask(ListServices(names=(name,)), ServiceList)
        yield from ask(RemoveService(found.services[0].id), Removed)
        return name                    # printed on stdout; `raise Refusal(…)` prints on stderr

Requests are never retried: a version conflict is reported to the user.

Invariants:
    I1. At most one request is in flight at a time; its result is passed to `on_result`.
    I2. A conversation is passive and deterministic: it uses no clock and no randomness.

Waiting for tasks to converge (Docker's progress bars) is not implemented.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import wraps
from typing import ParamSpec, TypeAlias, TypeVar

from simswarm.docker.errors import FROM_DAEMON, Refusal, format_daemon_error, format_template_error
from simswarm.swarm.base.gotemplate import BadTemplate
from simswarm.swarm.base.values import Value
from simswarm.swarm.wire.control import CallFailed, LocalRequest, Request, Result

P = ParamSpec("P")
R = TypeVar("R", bound=Result)
T = TypeVar("T")


class StderrWarning(Value, frozen=True):
    """A warning that a running docker command yields, to be printed on stderr."""

    text: str


class NoEffect(Value, frozen=True):
    """A notice that a command yields if it has found nothing to act on, but doesn't fail."""

    reason: str


Script: TypeAlias = Generator[Request | LocalRequest | StderrWarning | NoEffect | None, Result, T]
"""A generator that yields requests, receives their results, and returns a `T`.

A command's script returns its output. Logs and events are streamed as several results: `yield None`
waits for the next result of the last request.
"""


class Done(Value, frozen=True):
    """The result of a finished command. `error` is empty if the command succeeded."""

    output: str
    error: str
    warnings: str = ""
    """The warnings that the command printed on stderr while it ran."""
    no_effect: str = ""
    """The reason of the first `NoEffect` that the command yielded."""


ScriptStep: TypeAlias = Request | LocalRequest | Done | None


class Conversation:
    """A running docker command, driven by its caller like a coroutine.

    The command yields API requests. The caller sends each request and passes the result back.
    """

    __slots__ = ("_no_effect", "_script", "_warnings")

    def __init__(self, script: Script[str]) -> None:
        self._script = script
        self._warnings: list[StderrWarning] = []
        self._no_effect = ""

    def start(self) -> ScriptStep:
        """Run the command up to its first API request, and return that request.

        If the command finishes without a request, return `Done`.
        """
        return self._resume_script(None)

    def on_result(self, result: Result) -> ScriptStep:
        """Pass a result to the script, and return its next request or `Done`.

        Return None if the script waits for another result of the last request.
        """
        return self._resume_script(result)

    def __iter__(self) -> Script[str]:
        """Return the underlying script, so that another script can `yield from` it."""
        return self._script

    def _resume_script(self, result: Result | None) -> ScriptStep:
        try:
            step = self._script.send(result)  # type: ignore[arg-type]  # None starts it
            while isinstance(step, StderrWarning | NoEffect):
                if isinstance(step, StderrWarning):
                    self._warnings.append(step)
                else:
                    self._no_effect = self._no_effect or step.reason
                step = next(self._script)
            return step
        except StopIteration as end:
            output = end.value
            error = ""
        except Refusal as refusal:
            output = refusal.output
            error = refusal.error
        except BadTemplate as wrong:
            output = ""
            error = format_template_error(wrong)
        printed = "\n".join(warning.text for warning in self._warnings)
        return Done(output, error, printed, self._no_effect)


def conversation(script: Callable[P, Script[str]]) -> Callable[P, Conversation]:
    """Decorate a script function so that it returns a `Conversation`."""

    @wraps(script)
    def begin(*args: P.args, **kwargs: P.kwargs) -> Conversation:
        return Conversation(script(*args, **kwargs))

    return begin


def send_request(request: Request | LocalRequest | None, expected: type[R]) -> Script[R]:
    """Send a request and return its result. Raise `Refusal` unless it has the expected type."""
    return expect_result((yield request), expected)


def expect_result(result: Result, expected: type[R]) -> R:
    """Return `result` if it has the expected type; otherwise raise `Refusal`."""
    if isinstance(result, expected):
        return result
    if isinstance(result, CallFailed):
        raise Refusal(format_daemon_error(result))
    raise Refusal(f"{FROM_DAEMON}unexpected {type(result).__name__}")


def return_output_or_raise(output: str, error: str) -> str:
    """Return a command's output, or raise `Refusal` with the output if `error` is not empty."""
    if error:
        raise Refusal(error, output)
    return output


def run_with_error_prefix(prefix: str, script: Script[T]) -> Script[T]:
    """Run a script, and prepend `prefix` to its error message if it fails."""
    try:
        return (yield from script)
    except Refusal as refusal:
        raise Refusal(prefix + refusal.error, refusal.output) from None


def run_all(*parts: str | Script[str] | Conversation, keep_going: bool = False) -> Script[str]:
    """Run several command generators (scripts) in sequence, and concatenate their output.

    Args:
        parts: The scripts. Strings among them are added to the output as they are.
        keep_going: Continue with the remaining parts after a script fails.
    """
    output = []
    errors = []
    for part in parts:
        try:
            output.append(part if isinstance(part, str) else (yield from part))
        except Refusal as refusal:
            output.append(refusal.output)
            errors.append(refusal.error)
            if not keep_going:
                break
    return return_output_or_raise("\n".join(filter(None, output)), "\n".join(errors))
