"""Limits the data that a scenario's files and variables expand to.

A short scenario can use one large file or variable thousands of times, so every use counts.
"""

from __future__ import annotations

import errno
from collections.abc import Iterator, Mapping

from simswarm.docker.compose.model import StackRefusal

MAX_TOTAL_BYTES = 100_000_000


class SizeBudget:
    """A limit on the total bytes of files and variables that one scenario may use."""

    def __init__(self) -> None:
        self._used = 0

    def spend(self, size: int) -> None:
        """Deduct `size` bytes from the budget, for one use of a file or variable.

        Raises:
            OSError: the total exceeds the limit.
        """
        self._used += size
        if self._used > MAX_TOTAL_BYTES:
            limit = f"at most {MAX_TOTAL_BYTES:,} bytes in total"
            raise OSError(errno.EFBIG, f"files and variables may use {limit}; every use is counted")


class MeteredVariables(Mapping[str, str]):
    """Variables whose lookups raise `StackRefusal` once they have exhausted a budget."""

    def __init__(self, values: Mapping[str, str], budget: SizeBudget) -> None:
        self._values = values
        self._budget = budget

    def __getitem__(self, name: str) -> str:
        value = self._values[name]
        try:
            self._budget.spend(len(value))
        except OSError as error:
            hint = "use a shorter value, or use the variable less often"
            raise StackRefusal(f"${name}: {error.strerror}", (), hint) from None
        return value

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)
