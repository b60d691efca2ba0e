"""Deterministic random number generation, with independent named streams.

A component receives an `Entropy` and draws from it, or forks its own stream by name. So an
additional draw in one component doesn't change the numbers of another. All draws use integer
arithmetic, because floating-point functions of libm differ between platforms.

Invariants:
    I1. The same seed and names give the same draws on every Python and platform.
    I2. Streams are forked per (node, boot number): a reboot repeats no nonce and no timeout.

Randomness from the operating system is provided by `live/system.py`.
"""

from __future__ import annotations

from collections.abc import MutableSequence, Sequence
from hashlib import blake2b
from numbers import Integral
from random import Random
from typing import TypeVar

from simswarm.swarm.base.errors import InvalidSpec

T = TypeVar("T")


def parse_seed(value: object, name: str = "seed") -> int:
    """Return the seed argument of a public function as an `int`. NumPy integers are accepted.

    Raises:
        InvalidSpec: The value is not a non-negative integer.
    """
    if isinstance(value, bool) or not isinstance(value, Integral) or int(value) < 0:
        raise InvalidSpec(f"{name}: expected a non-negative integer, found {value!r}")
    return int(value)


class Entropy:
    """A deterministic random number generator that can be forked into independent streams.

    It is a Mersenne Twister, seeded with the BLAKE2b hash of `seed` and `path`.

    Args:
        seed: Any integer or string. The same seed gives the same numbers on every platform.
        path: The name of the stream, such as `"/m1/election"`. `fork` sets it.
    """

    def __init__(self, seed: int | str, path: str = "") -> None:
        self._path = f"{seed}{path}"
        self._random: Random | None = None

    def _seed_generator(self) -> Random:
        """Seed the generator lazily on first use, because many streams never draw a number."""
        digest = blake2b(self._path.encode(), digest_size=16).digest()
        # Don't cache a bound method: a copy of this object would keep drawing from the original.
        self._random = Random(int.from_bytes(digest, "little"))
        return self._random

    def integer(self, low: int, high: int) -> int:
        """Return a uniformly distributed random integer.

        Args:
            low: The smallest possible result.
            high: The largest possible result; not less than `low`.
        """
        span = high - low + 1
        assert span >= 1, "low must not exceed high"
        width = span.bit_length()
        bits = (self._random or self._seed_generator()).getrandbits
        draw = bits(width)
        while draw >= span:
            draw = bits(width)
        return low + draw

    def bytes(self, size: int) -> bytes:
        """Return random bytes.

        Args:
            size: The number of bytes.
        """
        random = self._random or self._seed_generator()
        return random.getrandbits(8 * size).to_bytes(size, "little") if size else b""

    def choice(self, options: Sequence[T]) -> T:
        """Return a uniformly chosen element of a sequence.

        Args:
            options: The sequence, which must not be empty.
        """
        return options[self.integer(0, len(options) - 1)]

    def shuffle(self, items: MutableSequence[T]) -> None:
        """Shuffle a sequence in place (Fisher-Yates).

        Args:
            items: The sequence to shuffle.
        """
        for last in range(len(items) - 1, 0, -1):
            other = self.integer(0, last)
            items[last], items[other] = items[other], items[last]

    def fork(self, name: str) -> Entropy:
        """Return an independent stream, which is unaffected by draws from this one.

        Args:
            name: The name of the new stream. The same name gives the same numbers.
        """
        return Entropy(self._path, f"/{name}")


ID_LENGTH = 25
_DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz"
_PAIRS = [high + low for high in _DIGITS for low in _DIGITS]
"""All two-digit numbers. Converting two digits at a time is faster."""


def new_id(entropy: Entropy) -> str:
    """Generate a random object id of 25 base-36 digits.

    Source: swarmkit identity/randomid.go (17 random bytes, the top bit 1, big-endian, in base 36;
    the id is the digits 1 to 25, counted from 0).
    """
    random_bytes = bytearray(entropy.bytes(17))
    random_bytes[0] |= 0x80
    number = int.from_bytes(random_bytes, "big")
    pairs: list[str] = []
    while number:
        number, pair = divmod(number, len(_PAIRS))
        pairs.append(_PAIRS[pair])
    pairs.reverse()
    # The top bit makes it 27 digits, so the first pair begins with a 0.
    return "".join(pairs)[2 : ID_LENGTH + 2]


def combine_ids(first: str, second: str) -> str:
    """Join two object ids with a dot, to form the id of an object derived from both.

    Source: swarmkit identity/combined_id.go.
    """
    return f"{first}.{second}"
