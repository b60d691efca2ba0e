"""Power a host on and off, and start its programs.

    off ──StartEngine──> a boot with dockerd ──StartNode──> and with simswarm's node
     └─────────────────────── PowerOff ─────────────────────────────┘

Invariant: state changes are serialized in the order in which they were requested. Waiting for a
program to respond does not block them.
"""

from __future__ import annotations

import asyncio
import signal
import socket
from collections.abc import Callable

from simswarm.files.userfiles import remove_file, write_file
from simswarm.interpreter import python_command
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.background import spawn
from simswarm.worlds.live.guest import container, lan
from simswarm.worlds.live.guest.boot import DISK, STATE, Boot
from simswarm.worlds.live.guest.commands import JoinLAN, PowerOff, Program, StartNode
from simswarm.worlds.live.guest.disk import Disk
from simswarm.worlds.live.guest.faults import LinkFaults
from simswarm.worlds.live.guest.freeze import set_links_silent
from simswarm.worlds.live.sharedkey import KEY_FILE

NODE_MODULE = "simswarm.worlds.live.node_process"
NODE_SOCKET = STATE / "node.sock"
NODE_CONFIG = STATE / "node.json"
NODE_DISK = DISK / "node"
NODE_TRACE = STATE / "trace.ndjson"
"""The node's trace file. It is outside `DISK`, so disk faults don't affect it."""


class Power:
    """Controls the power state of this host, and starts and stops its programs."""

    def __init__(self, on_exit: Callable[[Program, int], None]) -> None:
        """Initialize; `on_exit(program, code)` is called whenever a program exits on its own."""
        self.boot: Boot | None = None
        """The current boot, or None while the host is powered off."""
        self._on_exit = on_exit
        self._lan = JoinLAN(1, ())
        self.faults = LinkFaults()
        self._disk = Disk()
        self._lock = asyncio.Lock()
        self._is_frozen = False

    @property
    def address(self) -> str:
        """This host's IP address on the LAN."""
        return lan.lan_address(self._lan.number)

    async def join_lan(self, command: JoinLAN) -> None:
        """Set this host's number and peers on the LAN."""
        async with self._lock:
            self._lan = command
            if self.boot is not None:
                await lan.install_peer_entries(command)

    async def sync_disk(self) -> str:
        """Flush pending writes to the host's disk.

        Returns:
            The reason why this disk cannot simulate the loss of unsynced writes, or "" if it can.
        """
        async with self._lock:
            await self._disk.sync()
            return self._disk.fallback_reason

    async def start_engine(self) -> str:
        """Power on the host and start dockerd if necessary; return dockerd's version.

        Raises:
            Unavailable: dockerd fails to start, or the host is powered off in the meantime.
        """
        return await (await self._power_on()).wait_for_engine()

    async def _power_on(self) -> Boot:
        async with self._lock:
            if self.boot is None:
                await asyncio.gather(self._disk.prepare(), self.faults.connect(self._lan))
                self.boot = await Boot.begin(self._on_exit)
            await self.boot.start_engine()
            return self.boot

    async def start_node(self, command: StartNode) -> None:
        """Start dockerd if necessary, and then simswarm's node.

        Raises:
            Unavailable: Either program fails to start, or the host is powered off in the meantime.
        """
        boot = await self._power_on()
        await boot.wait_for_engine()
        async with self._lock:
            if boot is not self.boot:
                raise Unavailable("the host was powered off while its node was starting")
            if "node" not in boot.programs:
                write_file(NODE_CONFIG, command.config, private=True)
                write_file(NODE_SOCKET.with_name(KEY_FILE), command.key, private=True)
                remove_file(NODE_SOCKET)
                await boot.start("node", python_command("-m", NODE_MODULE, str(NODE_CONFIG)))
        await boot.wait_for("node", _probe_node_socket)

    async def switch_off(self, command: PowerOff) -> None:
        """Power off the host and wait for its programs to exit; clean up in the background."""
        await self._lock.acquire()
        boot = self.boot
        self.boot = None
        is_silent = command.is_silent or command.lose != "nothing"
        try:
            if is_silent and self.faults.is_connected:
                await lan.bring_links_down()
            if boot is not None:
                # Kill the programs first, so that they don't see I/O errors. Shut the disk down
                # before the boot ends, because unmounting it would flush it.
                for program in boot.programs:
                    boot.send_signal(program, signal.SIGKILL)
                if command.lose == "unsynced":
                    self._disk.lose_power()
                await boot.end()
        finally:
            spawn(
                self._clean_up_after_power_off(
                    boot, is_silent=is_silent, erases=command.lose == "disk"
                )
            )

    async def _clean_up_after_power_off(
        self, boot: Boot | None, *, is_silent: bool, erases: bool
    ) -> None:
        try:
            if boot is not None:
                await boot.wait_until_torn_down()
                container.remove_leftover_cgroups()
            await self._end_freeze()
            if is_silent:
                await self.faults.disconnect()
            if erases:
                await self._disk.erase()
        finally:
            self._lock.release()

    async def kill(self, program: Program) -> None:
        """Kill a program with SIGKILL, which ends a freeze."""
        async with self._lock:
            if self.boot is not None:
                await self.boot.kill(program)
            await self._end_freeze()

    async def freeze(self) -> None:
        """Silence the links, and stop all processes."""
        async with self._lock:
            if self.boot is not None:
                self._is_frozen = True
                await set_links_silent(is_silent=True)
                await self.boot.signal_all(signal.SIGSTOP)

    async def thaw(self) -> None:
        """End a freeze, if there is one."""
        async with self._lock:
            await self._end_freeze()

    async def _end_freeze(self) -> None:
        if self._is_frozen:
            self._is_frozen = False
            await set_links_silent(is_silent=False)
            if self.boot is not None:
                await self.boot.signal_all(signal.SIGCONT)

    async def send_signal(self, program: Program, number: signal.Signals) -> None:
        """Send a signal to a program, if it is running. SIGCONT also ends a freeze."""
        async with self._lock:
            if number is signal.SIGCONT:
                await self._end_freeze()
            if self.boot is not None:
                self.boot.send_signal(program, number)


def _probe_node_socket() -> str:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.connect(str(NODE_SOCKET))
    return ""
