"""The execution digest: a hash chain over all steps, which proves that two runs are equal.

Every step adds (time, node, the input, the messages, writes and replies, the engine commands) to
one SHA-256. Two kinds of effects are left out: observations, so that neither the trace level nor a
new observation changes a digest; and the setting of timers, because a timer shows when it fires. A
checkpoint of the hash is kept every `INTERVAL` steps, so that the first different step of two runs
can be found without storing all steps:

  1. find the first different checkpoint by bisection: once different, all later ones differ too;
  2. repeat both runs with `record_steps` = the interval before it, and compare step by step.

Invariants:
    I1. Equal executions give equal digests, and equal digests mean equal executions.
    I2. The bytes of each step are delimited: they are one MessagePack value.

Source: madsim, which compares a log of random draws with a second run; here it is a log of steps.
Not here: the digest of the trace (`recorder.py`).
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from hashlib import sha256

import msgspec

from simswarm.swarm.base.effects import CancelTimer, Effect, Input, Observe, SetTimer
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value

_encode = msgspec.msgpack.Encoder().encode
INTERVAL = 256
"""Number of steps between checkpoints."""
_PREFIX = 8
"""Number of bytes of the hash in a checkpoint."""
_UNHASHED: frozenset[type] = frozenset((SetTimer, CancelTimer, Observe))
"""Effects that the digest covers elsewhere (a timer when it fires) or must not contain."""

Checkpoint = tuple[int, bytes]
"""A number of steps, and the first bytes of the hash over them."""


class StepRecord(Value, frozen=True):
    """A readable description of one step, for finding a difference."""

    number: int
    """The first step of a world has number 1."""
    t: Instant
    """Simulated time of the kernel."""
    node: str
    given: str
    effects: tuple[str, ...]


class Digest:
    """The digest of a world's steps so far."""

    def __init__(self, record_steps: tuple[int, int] | None = None, *, hashes: bool = True) -> None:
        self.hashes = hashes
        """If False, only count steps, to save time in runs that won't be compared."""
        self._hash = sha256(b"simswarm execution 1")
        self._first, self._last = record_steps or (0, -1)
        self.steps = 0
        self.checkpoints: list[Checkpoint] = []
        self.records: list[StepRecord] = []
        """The steps of the requested window, including its first and last step."""

    def add(self, step: object) -> bool:
        """Add a step of immutable values; True if it must be described as well."""
        self.steps += 1
        if not self.hashes:
            return False
        self._hash.update(_encode(step))
        if self.steps % INTERVAL == 0:
            self.checkpoints.append((self.steps, self._hash.digest()[:_PREFIX]))
        return self._first <= self.steps <= self._last

    def add_step(self, t: Instant, node: int, given: Input | str, effects: list[Effect]) -> bool:
        """Add a node's step, like `add`."""
        hashed = [effect for effect in effects if type(effect) not in _UNHASHED]
        return self.add((t, node, given, hashed))

    @property
    def value(self) -> str:
        """The digest as results show it; empty if nothing is hashed."""
        return "sha256:" + self._hash.hexdigest() if self.hashes else ""


def differing_interval(
    one: Sequence[Checkpoint], other: Sequence[Checkpoint]
) -> tuple[int, int] | None:
    """Return the range of steps (first, last) in which two runs begin to differ.

    Compares the checkpoints that both runs have. None if these are equal; then any difference comes
    after them.
    """
    common = min(len(one), len(other))
    # Once a checkpoint differs, all later ones do.
    same = bisect_left(range(common), True, key=lambda index: one[index] != other[index])
    return None if same == common else (same * INTERVAL + 1, (same + 1) * INTERVAL)


def first_difference(one: Sequence[StepRecord], other: Sequence[StepRecord]) -> int | None:
    """Return the number of the first step in which two recorded windows differ, or None.

    If one window is shorter, it differs at its end.
    """
    for mine, theirs in zip(one, other, strict=False):
        if mine != theirs:
            return mine.number
    if len(one) != len(other):
        shorter, longer = sorted((one, other), key=len)
        return longer[len(shorter)].number
    return None
