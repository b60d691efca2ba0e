"""Replays a single example of a Hypothesis test, so that a command can reproduce its failure.

Running the test again isn't enough: it draws other examples, unless hypothesis has kept this one in
its database. The text of an example is the one that `hypothesis.reproduce_failure` takes.
"""

from __future__ import annotations

from collections.abc import Callable

from hypothesis import __version__, currently_in_test_context, is_hypothesis_test, reproduce_failure
from hypothesis.control import current_build_context
from hypothesis.core import encode_failure
from hypothesis.stateful import RuleBasedStateMachine


def get_running_example() -> object | None:
    """Return an object that identifies the running Hypothesis example, or None outside one."""
    return current_build_context().data if currently_in_test_context() else None


def is_searching() -> bool:
    """Return True in a Hypothesis test, except in the final run of the example that it reports."""
    return currently_in_test_context() and not current_build_context().is_final


def get_example_encoder() -> Callable[[], str] | None:
    """Return a function that encodes the running Hypothesis example, or None outside Hypothesis.

    Call the function after the test has drawn all its data. It returns an empty string if nothing
    was drawn.
    """
    if not currently_in_test_context():
        return None
    data = current_build_context().data
    return lambda: encode_failure(data.choices).decode() if data.choices else ""


def restrict_to_example(example: str, test: Callable[..., object]) -> None:
    """Make a test, or the state machine that it runs, try this example and no other."""
    reproduce = reproduce_failure(__version__, example.encode())
    reproduce(RuleBasedStateMachine)
    if is_hypothesis_test(test):  # Hypothesis refuses the decorator on any other test.
        reproduce(test)
