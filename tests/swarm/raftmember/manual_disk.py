"""A manually driven disk: writes are queued in order, and files hold only durable bytes."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from simswarm.swarm.base.effects import Effect, Write, WriteMode
from simswarm.swarm.base.records import frame_file


class ManualDisk:
    """Files of records, and writes that wait to become durable."""

    def __init__(self) -> None:
        self.files: dict[str, list[bytes]] = {}
        self.waiting: deque[Write] = deque()

    def take(self, effects: Iterable[Effect]) -> list[Write]:
        writes = [effect for effect in effects if isinstance(effect, Write)]
        self.waiting.extend(writes)
        return writes

    def complete_write(self) -> Write:
        """Make the oldest pending write durable, and return it."""
        write = self.waiting.popleft()
        if write.mode is WriteMode.REMOVE:
            self.files.pop(write.file, None)
        elif write.mode is WriteMode.REPLACE:
            self.files[write.file] = list(write.records)
        else:
            self.files.setdefault(write.file, []).extend(write.records)
        return write

    def image(self) -> dict[str, bytes]:
        return {file: frame_file(tuple(records)) for file, records in self.files.items()}
