"""Send numbered probes to the hosts on other machines, and count those that arrive.

A probe goes to the port of a peer's tunnel, so it crosses the same network and firewalls as the
LAN's packets. A rule in `peers.py` diverts it before it reaches the LAN, where faults are injected
and which a power loss destroys. The supervisor evaluates the counts (`live/hosts/network.py`).
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import struct

from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest.commands import ProbeCounts, StartProbes

PROBE_PORT = 14791
PROBE_MARK = 0xFF
"""The first byte of a probe; that of a VXLAN packet is 8."""
PROBE_SECONDS = 0.05
_PROBE = struct.Struct("!BHQ1461x")
"""The mark, the sender's number and the probe's number, padded to the tunnel's largest packet."""
_BUFFER_BYTES = 4 * 1024 * 1024
# Linux's values; Python has no names for them.
_SO_RCVBUFFORCE = 33
_IP_MTU_DISCOVER = 10


class Probes:
    """The probes that this host sends and receives."""

    def __init__(self) -> None:
        self._sent = 0
        self._received: dict[int, tuple[int, int]] = {}
        self._socket: socket.socket | None = None

    def start(self, command: StartProbes) -> None:
        """Send and receive probes until the agent exits."""
        self._socket = udp = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        # Probes must not be lost while a busy machine keeps the agent waiting.
        with contextlib.suppress(PermissionError):
            udp.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
        udp.bind(("", PROBE_PORT))
        spawn(self._send(command))

    async def _send(self, command: StartProbes) -> None:
        # Use a random port, because connection tracking remembers an earlier swarm's flows.
        udp = socket.socket(type=socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        udp.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, 0)  # Allow fragments, as VXLAN does.
        while True:
            self._sent += 1
            probe = _PROBE.pack(PROBE_MARK, command.number, self._sent)
            for peer in command.targets:
                with contextlib.suppress(OSError):  # The peer will miss it.
                    udp.sendto(probe, (peer.address, peer.port))
            self.count()
            await asyncio.sleep(PROBE_SECONDS)

    def count(self) -> ProbeCounts:
        """Read the waiting probes, and return the totals; duplicates and late ones don't count."""
        with contextlib.suppress(BlockingIOError, struct.error):
            while self._socket is not None:
                _, sender, number = _PROBE.unpack(self._socket.recv(_PROBE.size))
                highest, count = self._received.get(sender, (0, 0))
                if number > highest:
                    self._received[sender] = number, count + 1
        return ProbeCounts(self._sent, dict(self._received))
