"""Hold the records of a trace: the first 64 MB or so in memory, the rest in a temporary file.

Traces are saved to bundles in `runner/results/bundle.py`.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterator, Sequence
from typing import overload

import msgspec

from simswarm.swarm.base.trace.kinds import AnyRecord
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.sim.machine.spill_file import Records, SpillFile

BLOCK = 4096
"""The number of records that are written and read together."""
BLOCKS_IN_MEMORY = 64
"""The number of blocks that stay in memory. A record takes about 250 bytes."""


class TraceStore(Sequence[TraceRecord]):
    """An append-only list of trace records. Iteration loads one block at a time."""

    def __init__(self) -> None:
        self.blocks_in_memory = BLOCKS_IN_MEMORY
        """The limit of blocks in memory; it may be lowered at any time."""
        self._memory_blocks: list[list[TraceRecord]] = []
        self._spilled = Records(SpillFile())
        self._newest: list[TraceRecord] = []
        self._last_read: tuple[int, list[TraceRecord]] = (-1, [])

    def append(self, record: TraceRecord) -> None:
        """Add a record."""
        self._newest.append(record)
        if len(self._newest) < BLOCK:
            return
        block = self._newest
        self._newest = []
        if len(self._memory_blocks) < self.blocks_in_memory:
            self._memory_blocks.append(block)
        else:
            self._spilled.add([_encode_block(block)])

    def __len__(self) -> int:
        return BLOCK * (len(self._memory_blocks) + len(self._spilled)) + len(self._newest)

    def __iter__(self) -> Iterator[TraceRecord]:
        for number in range(len(self) // BLOCK + 1):
            yield from self._load_block(number)

    @overload
    def __getitem__(self, index: int) -> TraceRecord: ...
    @overload
    def __getitem__(self, index: slice) -> list[TraceRecord]: ...
    def __getitem__(self, index: int | slice) -> TraceRecord | list[TraceRecord]:
        if isinstance(index, slice):
            return [self[position] for position in range(len(self))[index]]
        number, offset = divmod(range(len(self))[index], BLOCK)
        return self._load_block(number)[offset]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, list | TraceStore) and list(self) == list(other)

    def _load_block(self, number: int) -> list[TraceRecord]:
        spilled = number - len(self._memory_blocks)
        if spilled < 0:
            return self._memory_blocks[number]
        if spilled == len(self._spilled):
            return self._newest
        if self._last_read[0] != spilled:
            self._last_read = spilled, _decode_block(self._spilled[spilled])
        return self._last_read[1]


def _encode_block(block: list[TraceRecord]) -> bytes:
    return zlib.compress(msgspec.msgpack.encode(block), 1)


def _decode_block(packed: bytes) -> list[TraceRecord]:
    return msgspec.msgpack.decode(zlib.decompress(packed), type=list[AnyRecord])
