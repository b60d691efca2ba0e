"""Repeats one example of a hypothesis test, so that a command can show its failure again.

Running the test again isn't enough: it draws other examples, unless hypothesis has kept this one in
its database. The text of an example is the one that `hypothesis.reproduce_failure` takes.
"""

from __future__ import annotations

from collections.abc import Callable

from hypothesis import __version__, currently_in_test_context, reproduce_failure
from hypothesis.control import current_build_context
from hypothesis.core import encode_failure
from hypothesis.stateful import RuleBasedStateMachine


def current_example() -> Callable[[], str] | None:
    """Return a function that gives the text of the running example, once the test has drawn all of
    it; the text is empty if nothing was drawn. Return None outside a hypothesis test."""
    if not currently_in_test_context():
        return None
    data = current_build_context().data
    return lambda: encode_failure(data.choices).decode() if data.choices else ""


def run_only(example: str, test: Callable[..., object]) -> None:
    """Make a test, or the state machine that it runs, try this example and no other."""
    for target in (test, RuleBasedStateMachine):
        reproduce_failure(__version__, example.encode())(target)
