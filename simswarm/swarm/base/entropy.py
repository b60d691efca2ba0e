"""Reproducible random numbers: independent streams, each with a name.

A component receives an `Entropy` and draws from it, or forks its own stream by name. So an
additional draw in one component doesn't change the numbers of another. All draws use integer
arithmetic, because floating-point functions of libm differ between platforms.

Invariants:
    I1. The same seed and names give the same draws on every Python and platform.
    I2. Streams are forked per (node, boot number): a reboot repeats no nonce and no timeout.

Not here: entropy of the operating system (`live/system.py`).
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence
from hashlib import blake2b
from random import Random
from typing import TypeVar

T = TypeVar("T")


class Entropy:
    """A stream of random numbers from a seed and a path of names (Mersenne Twister, blake2b)."""

    def __init__(self, seed: int | str, path: str = "") -> None:
        self._path = f"{seed}{path}"
        self._random: Random | None = None

    def _start(self) -> Random:
        """Seed the generator at the first draw: many streams are only forked, or never used."""
        digest = blake2b(self._path.encode(), digest_size=16).digest()
        # Not its bound method: a copy of that would go on drawing from this generator.
        self._random = Random(int.from_bytes(digest, "little"))
        return self._random

    def integer(self, low: int, high: int) -> int:
        """Return a uniform integer with low <= n <= high."""
        span = high - low + 1
        assert span >= 1, "low must not exceed high"
        width = span.bit_length()
        bits = (self._random or self._start()).getrandbits
        draw = bits(width)
        while draw >= span:
            draw = bits(width)
        return low + draw

    def bytes(self, size: int) -> bytes:
        """Return this many random bytes."""
        random = self._random or self._start()
        return random.getrandbits(8 * size).to_bytes(size, "little") if size else b""

    def choice(self, options: Sequence[T]) -> T:
        """Return one of the options, uniformly; there must be at least one."""
        return options[self.integer(0, len(options) - 1)]

    def shuffle(self, items: MutableSequence[T]) -> None:
        """Put the items in a random order, in place (Fisher-Yates)."""
        for last in range(len(items) - 1, 0, -1):
            other = self.integer(0, last)
            items[last], items[other] = items[other], items[last]

    def fork(self, name: str) -> Entropy:
        """Return the independent stream of this name."""
        return Entropy(self._path, f"/{name}")


ID_LENGTH = 25
_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_PAIRS = [high + low for high in _DIGITS for low in _DIGITS]
"""All two-digit numbers. Converting two digits at a time is faster."""


def new_id(entropy: Entropy) -> str:
    """Draw an object id: 25 digits of base 36.

    Source: swarmkit identity/randomid.go (17 random bytes, the top bit 1, big-endian, in base 36;
    the id is the digits 1 to 25, counted from 0).
    """
    drawn = bytearray(entropy.bytes(17))
    drawn[0] |= 0x80
    number = int.from_bytes(drawn, "big")
    pairs: list[str] = []
    while number:
        number, pair = divmod(number, len(_PAIRS))
        pairs.append(_PAIRS[pair])
    pairs.reverse()
    # The top bit makes it 27 digits, so the first pair begins with a 0.
    return "".join(pairs)[2 : ID_LENGTH + 2]


def combine_ids(first: str, second: str) -> str:
    """Return the id of an object that belongs to two others.

    Source: swarmkit identity/combined_id.go.
    """
    return f"{first}.{second}"
