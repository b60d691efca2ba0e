"""Detect connection attempts on a Unix socket that refuses connections.

The operating system does not notify a server of refused connections. However, if the socket is
bound but not listening, Linux updates the socket file's access time before it refuses the client.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Sequence

from simswarm.serve.api_faults import ActiveFault


class RefusingSocket:
    """A Unix socket that is bound but not listening, used to implement `refuse` faults."""

    def __init__(self, bound: socket.socket) -> None:
        self.faults: Sequence[ActiveFault] = ()
        self._socket = bound
        self._path = bound.getsockname()
        self._check_and_reset_atime()
        # Other systems, and file systems mounted with `noatime`, don't record the attempt.
        with socket.socket(socket.AF_UNIX) as probe:
            probe.connect_ex(self._path)
        self._can_count = self._check_and_reset_atime()

    def count_hits(self) -> None:
        """Add one hit to each fault if any client has tried to connect since the last call."""
        was_tried = self._check_and_reset_atime()
        for fault in self.faults:
            fault.hits += was_tried
            fault.may_have_uncounted_hits |= not self._can_count

    def close(self) -> None:
        """Close the socket without removing its file."""
        self._socket.close()

    def _check_and_reset_atime(self) -> bool:
        """Return True if the socket file was accessed since the last call; reset its atime."""
        try:
            was_accessed = os.stat(self._path).st_atime_ns != 0
            if was_accessed:
                os.utime(self._path, ns=(0, 0))
        except OSError:
            return False
        return was_accessed
