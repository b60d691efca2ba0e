"""Read the logs of containers, independently of the engine that stores them.

    fetch ─▶ ContainerLogBatch ─▶ Done
      ▲             │
      └── follow: half a second later, from the last line on, until the container has ended

Following a log by polling adds up to half a second of delay, but needs no thread.

Source: Docker Engine API 1.41, GET /containers/{id}/logs.
Log subscriptions are implemented in `agent/logs.py`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime
from heapq import merge
from typing import Any

from simswarm.swarm.base.engine import ContainerLogBatch, Done, EngineOutcome, LogLine, ReadLog
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import replace

POLL_SECONDS = 0.5
CHUNK = 500
"""Maximum number of lines reported at once, to limit the size of messages."""

Fetch = Callable[[ReadLog], Awaitable[tuple[list[LogLine], bool]]]
"""A callback that returns the requested log lines, and whether the log has ended."""


async def read_log(
    command: ReadLog, fetch: Fetch, report: Callable[[ContainerLogBatch], None]
) -> EngineOutcome:
    """Read a container's log and report it in chunks; keep polling if `command.follow` is set."""
    remaining = command
    while True:
        lines, has_ended = await fetch(remaining)
        for first in range(0, len(lines), CHUNK):
            chunk = tuple(lines[first : first + CHUNK])
            report(ContainerLogBatch(command.container, command.task, command.reader, chunk))
        if has_ended or not command.follow:
            return Done(container=command.container)
        if lines:
            remaining = replace(remaining, since=lines[-1].at + 1)
        remaining = replace(remaining, tail=None)
        await asyncio.sleep(POLL_SECONDS)


def fetch_log_lines(client: Any, command: ReadLog) -> list[LogLine]:
    """Return Docker's log lines for a command, ordered by time.

    The engine stamps each line, but returns stdout and stderr mixed in no fixed order.
    """
    seconds = command.since // SECOND
    streams = [
        [
            _parse_line(text, is_error=is_error)
            for text in client.logs(
                command.container,
                stdout=not is_error,
                stderr=is_error,
                timestamps=True,
                tail="all" if command.tail is None else command.tail,
                since=seconds or None,
            ).splitlines()
        ]
        for is_error in (False, True)
    ]
    lines = [line for line in merge(*streams, key=lambda line: line.at) if line.at >= command.since]
    return lines if command.tail is None else lines[max(0, len(lines) - command.tail) :]


def _parse_line(printed: bytes, *, is_error: bool) -> LogLine:
    timestamp, _, text = printed.decode(errors="replace").partition(" ")
    return LogLine(_parse_timestamp(timestamp), text, is_error)


def _parse_timestamp(timestamp: str) -> Instant:
    """Parse an RFC 3339 time with nine fractional digits, in UTC."""
    whole, _, fraction = timestamp.rstrip("Z").partition(".")
    seconds = int(datetime.fromisoformat(f"{whole}+00:00").timestamp())
    return seconds * SECOND + int(fraction.ljust(9, "0") or 0)
