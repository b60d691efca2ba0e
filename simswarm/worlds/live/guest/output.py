"""Read what a failed container has printed, without reading more than the end of its log."""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping
from typing import Any

from simswarm.worlds.live.guest import engine_api

LOG_ENTRIES = 30
"""The number of entries to read. The engine splits a long line into entries of 16 KiB."""
_FRAME_HEADER = struct.Struct(">BxxxL")
"""The stream and the length of one entry. Source: Docker Engine API, attach to a container."""
_MAX_CHECK_OUTPUT = 4096


async def read_log_tail(container: str, *, has_tty: bool) -> str:
    """Return the end of a container's log. See `engine_api.stream` for errors."""
    path = f"/containers/{container}/logs"
    data = await engine_api.read(path, stdout="1", stderr="1", tail=str(LOG_ENTRIES))
    return (data if has_tty else b"".join(_split_frames(data))).decode(errors="replace")


def _split_frames(data: bytes) -> Iterator[bytes]:
    position = 0
    while position + _FRAME_HEADER.size <= len(data):
        _, length = _FRAME_HEADER.unpack_from(data, position)
        position += _FRAME_HEADER.size + length
        yield data[position - length : position]


def get_last_check(details: Mapping[str, Any]) -> tuple[int, str]:
    """Return the exit code and the output of the last health check of an inspected container."""
    *_, last = details.get("State", {}).get("Health", {}).get("Log") or [{}]
    output = last.get("Output", "")
    if len(output.encode()) > _MAX_CHECK_OUTPUT:
        output = output.removesuffix("...") + "…"  # The masker knows this mark for a cut.
    return last.get("ExitCode", 0), output
