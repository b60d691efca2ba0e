"""A docker command as a generator: it yields requests to a manager and is sent their results.

    @conversation
    def remove(name: str) -> Script[str]:
        found = yield from ask(ListServices(names=(name,)), ServiceList)
        yield from ask(RemoveService(found.services[0].id), Removed)
        return name                    # printed on stdout; `raise Refusal(…)` prints on stderr

Nothing is tried again: a version that is out of date is for the user to see.

Invariants:
    I1. At most one request is out at a time; `on_result` takes its result.
    I2. A conversation does nothing by itself: no clock, no randomness.

Not here: waiting for tasks (docker's progress bars).
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import wraps
from typing import ParamSpec, TypeAlias, TypeVar

from simswarm.docker.errors import FROM_DAEMON, Refusal, daemon_error, template_error
from simswarm.swarm.base.gotemplate import BadTemplate
from simswarm.swarm.base.values import Value
from simswarm.swarm.wire.control import CallFailed, LocalRequest, Request, Result

P = ParamSpec("P")
R = TypeVar("R", bound=Result)
T = TypeVar("T")


class Warn(Value, frozen=True):
    """Print a text on stderr and go on."""

    text: str


Script: TypeAlias = Generator[Request | LocalRequest | Warn | None, Result, T]
"""Yields requests, is sent their results, and returns a `T`; a command's returns what it prints.

Logs and events come in many results: `yield None` waits for another one of the last request."""


class Done(Value, frozen=True):
    """A command has ended. `error` is empty if it succeeded."""

    output: str
    error: str
    warnings: str = ""
    """The texts that it has printed on stderr before."""


Step: TypeAlias = Request | LocalRequest | Done | None


class Conversation:
    """A command under way: the caller sends its requests and hands in the results."""

    __slots__ = ("_script", "_warnings")

    def __init__(self, script: Script[str]) -> None:
        self._script = script
        self._warnings: list[str] = []

    def start(self) -> Step:
        """Run to the first request, or to the end."""
        return self._resume(None)

    def on_result(self, result: Result) -> Step:
        """Run to the next request, or to the end; None: the last request has more results."""
        return self._resume(result)

    def __iter__(self) -> Script[str]:
        """Run as a part of another script: `yield from`."""
        return self._script

    def _resume(self, result: Result | None) -> Step:
        try:
            step = self._script.send(result)  # type: ignore[arg-type]  # None starts it
            while isinstance(step, Warn):
                self._warnings.append(step.text)
                step = next(self._script)
            return step
        except StopIteration as end:
            output, error = end.value, ""
        except Refusal as refusal:
            output, error = refusal.output, refusal.error
        except BadTemplate as wrong:
            output, error = "", template_error(wrong)
        return Done(output, error, "\n".join(self._warnings))


def conversation(script: Callable[P, Script[str]]) -> Callable[P, Conversation]:
    """Make a function return a `Conversation` that runs its script."""

    @wraps(script)
    def begin(*args: P.args, **kwargs: P.kwargs) -> Conversation:
        return Conversation(script(*args, **kwargs))

    return begin


def ask(request: Request | LocalRequest | None, expected: type[R]) -> Script[R]:
    """Send a request; raise `Refusal` unless it is answered as expected."""
    return expect_result((yield request), expected)


def expect_result(result: Result, expected: type[R]) -> R:
    """Return a result that is as expected; raise `Refusal` for any other."""
    if isinstance(result, expected):
        return result
    if isinstance(result, CallFailed):
        raise Refusal(daemon_error(result))
    raise Refusal(f"{FROM_DAEMON}unexpected {type(result).__name__}")


def finish(output: str, error: str) -> str:
    """Return a command's output; raise `Refusal` if there is an error, too."""
    if error:
        raise Refusal(error, output)
    return output


def prefixed(prefix: str, script: Script[T]) -> Script[T]:
    """Run a script whose error messages begin with a prefix."""
    try:
        return (yield from script)
    except Refusal as refusal:
        raise Refusal(prefix + refusal.error, refusal.output) from None


def run_all(*parts: str | Script[str] | Conversation, keep_going: bool = False) -> Script[str]:
    """Run scripts one after another; texts between them are printed as they are.

    Args:
        parts: Scripts and texts.
        keep_going: Go on after a script that fails.
    """
    output, errors = [], []
    for part in parts:
        try:
            output.append(part if isinstance(part, str) else (yield from part))
        except Refusal as refusal:
            output.append(refusal.output)
            errors.append(refusal.error)
            if not keep_going:
                break
    return finish("\n".join(filter(None, output)), "\n".join(errors))
