"""Adds what Swarm was waiting for to the result of a missed `update` or `converged` deadline."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.check.swarm.committed_history import is_desired
from simswarm.runner.expectations.checker import ExpectationResult, seconds
from simswarm.runner.progress.quirks import Quirk
from simswarm.runner.progress.waits import Wait
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import join_names


def describe_waits(waits: Iterable[Wait]) -> list[Wait]:
    """Return one wait for each service, with the words that describe it now.

    That is a wait with a quirk, which is the least likely to end, or else that of the first phase.
    """
    by_service: dict[str | None, list[Wait]] = {}
    for wait in waits:
        by_service.setdefault(wait.service.id if wait.service else None, []).append(wait)
    chosen = [min(own, key=_rank_wait) for own in by_service.values()]
    return [wait._replace(subject=words) for wait in chosen if (words := wait.describe())]


def _rank_wait(wait: Wait) -> tuple[int, ...]:
    place = () if wait.task is None else (not is_desired(wait.task), wait.task.slot)
    return not wait.quirks, wait.phase, *place


def join_waits(waits: Iterable[Wait]) -> str:
    """Return the words that follow "waits for"."""
    return "; and for ".join(filter(None, map(Wait.describe, waits)))


def add_waits(
    outcome: ExpectationResult, waits: Sequence[Wait], *, summary: str | None = None
) -> ExpectationResult:
    """Return a failed result with the waits in its message, and with their quirks.

    Args:
        outcome: The result. It is returned unchanged unless it is a failure.
        waits: The result of `describe_waits` at the missed deadline.
        summary: The words that replace the message if the expected state was never reached.
    """
    if outcome.verdict != "fail" or not waits:
        return outcome
    subjects = join_waits(waits)
    if outcome.measured is not None:
        message = f"{outcome.message}; missed while waiting for {subjects}"
    elif summary is not None:
        message = f"{summary}: waits for {subjects}"
    else:
        message = f"{outcome.message}; waits for {subjects}"
    quirks = dict.fromkeys(quirk.label for wait in waits for quirk in wait.quirks)
    return replace(outcome, message=message, quirks=tuple(quirks))


def add_deposals(outcome: ExpectationResult, times: Sequence[Instant]) -> ExpectationResult:
    """Return a failed result with the times at which a returning manager deposed the leader."""
    if outcome.verdict != "fail" or not times:
        return outcome
    when = join_names([seconds(time) for time in times])
    return replace(
        outcome,
        message=f"{outcome.message}; a returning manager deposed the leader at {when}",
        quirks=(*outcome.quirks, Quirk.RETURNING_MANAGER_DEPOSES_LEADER.label),
    )
