"""Adds what Swarm was waiting for to the result of a missed `update` or `converged` deadline."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.runner.expectations.checker import ExpectationResult
from simswarm.runner.state.waits import Wait
from simswarm.swarm.base.values import replace


def add_waits(
    outcome: ExpectationResult, waits: Sequence[Wait], *, summary: str | None = None
) -> ExpectationResult:
    """Return a failed result with the waits in its message, and with their quirks.

    Args:
        outcome: The result. It is returned unchanged unless it is a failure.
        waits: What Swarm was waiting for when it missed the deadline.
        summary: The words that replace the message if the expected state was never reached.
    """
    if outcome.verdict != "fail" or not waits:
        return outcome
    subjects = "; and for ".join(wait.subject for wait in waits)
    if outcome.measured is not None:
        message = f"{outcome.message}; missed while waiting for {subjects}"
    elif summary is not None:
        message = f"{summary}: waits for {subjects}"
    else:
        message = f"{outcome.message}; waits for {subjects}"
    quirks = dict.fromkeys(quirk.label for wait in waits for quirk in wait.quirks)
    return replace(outcome, message=message, quirks=tuple(quirks))
