"""Compares a run with the digest that its file promises as `x-digest`.

A run that misses the digest is not the recorded one, so it can't pass. A run that options have
changed isn't expected to reach it.

Not here: writing recordings (`serve/session.py`), comparing with a bundle (`cli/replay.py`).
"""

from __future__ import annotations

import re
from typing import Literal, NamedTuple

from simswarm.scenario.loading.write import scalar
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.edition import ENGINE


class RecordedDigest(NamedTuple):
    """The result of the comparison."""

    expected: str
    outcome: Literal["same", "different", "not compared"]
    message: str


def compare_digest(scenario: Scenario, digest: str, *, is_changed: bool) -> RecordedDigest | None:
    """Compare a run's digest with `x-digest`; return None if the scenario has none.

    Args:
        scenario: The scenario of the run.
        digest: The digest that the run has reached.
        is_changed: The run had another seed or end than the scenario.
    """
    expected = scenario.x_digest
    if expected is None:
        return None
    if digest == expected:
        return RecordedDigest(expected, "same", "the run has reached its x-digest")
    if is_changed or scenario.origin.is_changed:
        message = "x-digest wasn't compared: options have changed the run"
        return RecordedDigest(expected, "not compared", message)
    hint = "if you have edited the file, remove x-digest"
    if scenario.x_engine not in (None, ENGINE):
        hint = f"it was recorded by engine {scenario.x_engine}, and this is engine {ENGINE}"
    message = f"not the recorded run: x-digest is {expected}, the run reached {digest} ({hint})"
    return RecordedDigest(expected, "different", message)


def digest_lines(digest: str, engine: int | None = ENGINE) -> str:
    """Return the lines of a scenario file that promise a digest."""
    text = digest if re.fullmatch(r"sha256:[0-9a-f]+", digest) else scalar(digest)
    return f"x-digest: {text}\n" + ("" if engine is None else f"x-engine: {engine}\n")
