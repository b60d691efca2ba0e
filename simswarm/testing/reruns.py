"""Runs the body of a Hypothesis test again from within, so that any of its failures can be shrunk.

    Hypothesis's final run of the test ──> simulate ──> the whole test again, once per candidate

Each rerun gets the same fixtures, and draws the same values again, so it shares no state with the
others. It isn't a final run, so it prints no notes and starts no reruns of its own.

Hypothesis has no public way to do this. This module and `examples.py` contain all uses of its
internals.
"""

from __future__ import annotations

from collections.abc import Callable
from inspect import getargvalues
from traceback import walk_stack
from typing import Any

from hypothesis import currently_in_test_context
from hypothesis.control import BuildContext, current_build_context
from hypothesis.core import failure_exceptions_to_catch
from hypothesis.errors import StopTest
from hypothesis.internal.conjecture.data import ConjectureData

Rerun = Callable[[object], BaseException | None]
"""Runs a test with a value for `get_rerun_value`, and returns its failure, or None if it passes."""


class _RerunContext(BuildContext):
    value: object


def get_rerun_value() -> object:
    """Return the value that was passed to the rerun in progress, or None outside a rerun."""
    context = current_build_context() if currently_in_test_context() else None
    return context.value if isinstance(context, _RerunContext) else None


def prepare_reruns() -> Rerun | None:
    """Return a function that reruns the current example of the running Hypothesis test.

    Return None outside Hypothesis, and for an explicit `@example`, which can't be drawn again.
    """
    if not currently_in_test_context():
        return None
    context = current_build_context()
    test: Any = context.wrapped_test
    choices = context.data.prefix
    if not choices:
        return None
    positional, named = _read_arguments(test)

    def rerun(value: object) -> BaseException | None:
        data = ConjectureData.for_choices(choices)
        rerun_context = _RerunContext(data, wrapped_test=test)
        rerun_context.value = value
        try:
            with rerun_context:
                strategies = test.hypothesis._given_kwargs
                drawn = {name: data.draw(strategy) for name, strategy in strategies.items()}
                test.hypothesis.inner_test(*positional, **named, **drawn)
        except StopTest:  # The test has drawn more data than before, so it took another course.
            return None
        except failure_exceptions_to_catch() as failure:
            return failure
        return None

    return rerun


def _read_arguments(function: Any) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Return the arguments of the running call of a function, such as its fixtures and `self`."""
    frame = next(frame for frame, _ in walk_stack(None) if frame.f_code is function.__code__)
    names, star, double_star, values = getargvalues(frame)
    named = {name: values[name] for name in names}
    return values[star] if star else (), named | (values[double_star] if double_star else {})
