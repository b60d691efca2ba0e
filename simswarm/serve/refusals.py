"""Notices that a client has tried to connect to a Unix socket that refuses connections.

A server isn't told of a refused connection. But if the socket is bound without listening, Linux
updates the access time of its file before it refuses the client.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Sequence

from simswarm.serve.api_faults import ActiveFault


class RefusingSocket:
    """A bound Unix socket that doesn't listen, with the faults that it stands for."""

    def __init__(self, bound: socket.socket) -> None:
        self.faults: Sequence[ActiveFault] = ()
        self._socket, self._path = bound, bound.getsockname()
        self._take_access()
        # Other systems, and file systems mounted with `noatime`, don't record the attempt.
        with socket.socket(socket.AF_UNIX) as probe:
            probe.connect_ex(self._path)
        self._can_count = self._take_access()

    def count_hits(self) -> None:
        """Add a hit to the faults if any client has tried to connect since the last call."""
        was_tried = self._take_access()
        for fault in self.faults:
            fault.hits += was_tried
            fault.has_unseen_hits |= not self._can_count

    def close(self) -> None:
        """Close the socket. Its file stays."""
        self._socket.close()

    def _take_access(self) -> bool:
        """Return True if the file was accessed since the last call."""
        try:
            was_accessed = os.stat(self._path).st_atime_ns != 0
            if was_accessed:
                os.utime(self._path, ns=(0, 0))
        except OSError:
            return False
        return was_accessed
