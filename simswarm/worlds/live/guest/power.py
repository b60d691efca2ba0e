"""Switch a host on and off, and start its programs.

    off ──StartEngine──> a boot with dockerd ──StartNode──> and with simswarm's node
     └─────────────────────── PowerOff ─────────────────────────────┘

Invariant: changes happen one at a time, in the order in which they were asked for. Waiting for a
program to answer holds up none of them.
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
from simswarm.worlds.live.guest.disk import Disk
from simswarm.worlds.live.guest.faults import LinkFaults
from simswarm.worlds.live.guest.orders import JoinLAN, PowerOff, Program, StartNode
from simswarm.worlds.live.sharedkey import KEY_FILE

NODE_MODULE = "simswarm.worlds.live.node_process"
NODE_SOCKET = STATE / "node.sock"
NODE_CONFIG = STATE / "node.json"
NODE_DISK = DISK / "node"
NODE_TRACE = STATE / "trace.ndjson"
"""It isn't on the disk that the node can lose."""


class Power:
    """The boots of this host."""

    def __init__(self, on_exit: Callable[[Program, int], None]) -> None:
        """`on_exit` is told of each program that ends by itself, with its exit code."""
        self.boot: Boot | None = None
        """None while the host is off."""
        self._on_exit = on_exit
        self._lan = JoinLAN(1, ())
        self.faults = LinkFaults()
        self._disk = Disk()
        self._changing = asyncio.Lock()

    async def join_lan(self, order: JoinLAN) -> None:
        """Use this number and these peers from now on."""
        async with self._changing:
            self._lan = order
            if self.boot is not None:
                await lan.use_peers(order)

    async def sync_disk(self) -> str:
        """Make all writes so far durable; return the reason why none can be lost, if any."""
        async with self._changing:
            await self._disk.sync()
            return self._disk.obstacle

    async def start_engine(self) -> str:
        """Switch the host on and start dockerd, unless that is done; return its version.

        Raises:
            Unavailable: it doesn't start, or is switched off in the meantime.
        """
        return await (await self._switch_on()).wait_for_engine()

    async def _switch_on(self) -> Boot:
        async with self._changing:
            if self.boot is None:
                await asyncio.gather(self._disk.prepare(), self.faults.connect(self._lan))
                self.boot = await Boot.begin(self._on_exit)
            await self.boot.start_engine()
            return self.boot

    async def start_node(self, order: StartNode) -> None:
        """Start dockerd if need be, and then simswarm's node.

        Raises:
            Unavailable: one doesn't start, or the host is switched off in the meantime.
        """
        boot = await self._switch_on()
        await boot.wait_for_engine()
        async with self._changing:
            if boot is not self.boot:
                raise Unavailable("it was switched off")
            if "node" not in boot.programs:
                write_file(NODE_CONFIG, order.config, private=True)
                write_file(NODE_SOCKET.with_name(KEY_FILE), order.key, private=True)
                remove_file(NODE_SOCKET)
                await boot.start("node", python_command("-m", NODE_MODULE, str(NODE_CONFIG)))
        await boot.wait_for("node", _ask_node)

    async def switch_off(self, order: PowerOff) -> None:
        """End the boot, and return when its programs are dead; the cleaning up follows."""
        await self._changing.acquire()
        boot, self.boot = self.boot, None
        is_silent = order.is_silent or order.lose != "nothing"
        try:
            if is_silent and self.faults.is_connected:
                await lan.go_silent()
            if boot is not None:
                # The programs must not see the disk fail, and the boot's end would flush it.
                for program in boot.programs:
                    boot.send_signal(program, signal.SIGKILL)
                if order.lose == "unsynced":
                    self._disk.lose_power()
                await boot.end()
        finally:
            spawn(self._clean_up(boot, is_silent=is_silent, erases=order.lose == "disk"))

    async def _clean_up(self, boot: Boot | None, *, is_silent: bool, erases: bool) -> None:
        try:
            if boot is not None:
                await boot.wait_until_gone()
                container.remove_control_groups()
            if is_silent:
                await self.faults.disconnect()
            if erases:
                await self._disk.erase()
        finally:
            self._changing.release()

    async def kill(self, program: Program) -> None:
        """End one program with SIGKILL."""
        async with self._changing:
            if self.boot is not None:
                await self.boot.kill(program)

    async def send_signal(self, program: Program, number: signal.Signals) -> None:
        """Send a signal to a program, if it runs."""
        async with self._changing:
            if self.boot is not None:
                self.boot.send_signal(program, number)


def _ask_node() -> str:
    with socket.socket(socket.AF_UNIX) as probe:
        probe.connect(str(NODE_SOCKET))
    return ""
