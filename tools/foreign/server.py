"""A key-value server with threads and a log file, around a Raft of `lab/students`."""

from __future__ import annotations

import json
import os
import random
import threading
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from simswarm.lab import VERSIONS

TICK = 0.02
"""Seconds; an election timeout is 10 to 20 ticks."""
CORRECT, NO_FSYNC = "ada-corrected", "no-fsync"
MISTAKES = ("ada", "ben", "cleo", NO_FSYNC)


class Server:
    """One member. `version` is `CORRECT`, or one of `MISTAKES`."""

    def __init__(
        self,
        version: str,
        name: str,
        others: Sequence[str],
        path: Path,
        send: Callable[[str, bytes], None],
    ) -> None:
        self._send, self._syncs = send, version != NO_FSYNC
        self._file = path.open("ab")
        whole_lines = b"".join(path.read_bytes().rpartition(b"\n")[:2])
        self._file.truncate(len(whole_lines))
        self._sync()  # a killed process may have left records that aren't durable yet
        raft = VERSIONS[CORRECT if version == NO_FSYNC else version]
        self.raft = raft(name, tuple(others), tuple(whole_lines.splitlines()), random.Random())
        self._lock = threading.Lock()
        self._values: dict[Any, Any] = {}
        self._waiting: dict[tuple[int, int], Callable[[Any], None]] = {}
        """The callbacks of proposed entries, by index and term."""
        threading.Thread(target=self._tick, daemon=True).start()

    def receive(self, sender: str, message: bytes) -> None:
        with self._lock:
            self.raft.receive(sender, message)
            self._flush()

    def propose(self, command: Sequence[Any], on_result: Callable[[Any], None]) -> bool:
        """Propose an operation with its key, value and expected value; False if another leads."""
        with self._lock:
            index = self.raft.propose(json.dumps(command).encode())
            if index is not None:
                self._waiting[index, self.raft.term] = on_result
                self._flush()
            return index is not None

    def _tick(self) -> None:
        while True:
            time.sleep(TICK)
            with self._lock:
                self.raft.tick()
                self._flush()

    def _flush(self) -> None:
        """Perform the writes, messages and commands that the Raft has queued."""
        raft = self.raft
        while raft.records or raft.outbox:
            records, outbox, raft.records, raft.outbox = raft.records, raft.outbox, [], []
            for to, message, waits in outbox:
                if not waits:
                    self._send(to, message)
            if records:
                self._file.write(b"\n".join(records) + b"\n")
                self._sync()
            for to, message, waits in outbox:
                if waits:
                    (raft.receive if to == raft.me else self._send)(to, message)
        for index, term, command in raft.decided:
            result = self._execute(*json.loads(command))
            if on_result := self._waiting.pop((index, term), None):
                on_result(result)
        raft.decided.clear()

    def _sync(self) -> None:
        self._file.flush()
        if self._syncs:
            os.fsync(self._file)

    def _execute(self, op: str, key: Any, value: Any, expected: Any) -> Any:
        if op == "read":
            return self._values.get(key)
        if op == "cas" and self._values.get(key) != expected:
            return False
        self._values[key] = value
        return True
