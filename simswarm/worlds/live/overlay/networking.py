"""Keep a host's kernel and engine in line with its node's tables.

    the node's steps ──> tables ─┬─> the engine's bridge networks
                                 ├─> nft, ip, bridge: only what has changed
                                 └─> answers to DNS queries

Invariants:
    I1. Commands run beside the node's steps. Changes during a command are applied together.
    I2. The kernel keeps forwarding while the node is paused or dead. A new process removes what the
        last one has left, because its tables begin empty.
    I3. A container is created and started only when the kernel has all its networks.
    I4. If a command fails, the node's process ends with the reason.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Mapping
from itertools import chain
from typing import Any

from docker import errors

from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.model.networks import OVERLAY
from simswarm.swarm.model.objects import Task
from simswarm.swarm.node.node import Node
from simswarm.worlds.live.guest.commands import run
from simswarm.worlds.live.network_names import name_in_engine
from simswarm.worlds.live.overlay import resolver, scripts
from simswarm.worlds.live.overlay.conntrack import forget_connections
from simswarm.worlds.live.overlay.engine_networks import (
    ContainerNetworks,
    create_bridge,
    list_bridges,
)
from simswarm.worlds.live.overlay.forwarding import (
    TUNNEL_PREFIX,
    Forwarding,
    Overlay,
    forwarding_of,
    overlays_of,
)
from simswarm.worlds.live.sharedkey import Endpoint

POLL_SECONDS = 0.02
"""For a container that waits for its networks."""
RETRY_SECONDS = 0.5
"""For a network that the engine can't create or remove yet."""

# Docker's firewall drops what is forwarded to a bridge, unless it has published the port itself.
_ACCEPT_BALANCED = """
rule="DOCKER-USER -m conntrack --ctstate DNAT -j ACCEPT"
iptables --wait --check $rule 2>/dev/null || iptables --wait --insert $rule
"""
# With br_netfilter, a task's connection to itself by a virtual IP would be bridged, and dropped.
# The setting is that of the boot's own network namespace.
_ROUTE_BALANCED = """
setting=/proc/sys/net/bridge/bridge-nf-call-iptables
if [ -e $setting ]; then echo 0 >$setting; fi
"""


class Networking:
    """The real networks of one node."""

    def __init__(
        self, node: Node, client: Any, lan_address: str, hosts: Mapping[str, Endpoint]
    ) -> None:
        """`client`: that of the host's engine. `hosts`: a view of each node's LAN address."""
        self._lifecycle = node.lifecycle
        self._client = client
        self._lan_address = lan_address
        self._hosts = hosts
        self._bridges: set[Overlay] = set()
        """The overlays for which the engine has a network."""
        self._refused: dict[str, str] = {}
        """By network's id: the engine's reason for not creating it."""
        self._applied = Forwarding()
        self._kernel_due = asyncio.Event()
        self._bridges_due = asyncio.Event()
        self._is_applied = asyncio.Event()

    def on_steps(self) -> None:
        """Note that the node has taken steps, which may have changed its tables."""
        if self._lifecycle.networks is not None:
            self._lifecycle.networks.announces_starting = True
        self._kernel_due.set()

    async def serve(self) -> None:
        """Follow the node's tables and answer DNS queries, until cancelled.

        Raises:
            Unavailable: a command has failed.
        """
        tunnels = [name for _, name in socket.if_nameindex() if name.startswith(TUNNEL_PREFIX)]
        await run("nft", "-f", "-", input=scripts.EMPTY_TABLE)
        await run("ip", "-batch", "-", input=scripts.reset_devices(tunnels))
        await run("sh", "-e", input=_ACCEPT_BALANCED)
        self._bridges = await asyncio.to_thread(list_bridges, self._client)
        await asyncio.gather(
            self._follow_in_kernel(),
            self._follow_in_engine(),
            resolver.serve(scripts.RESOLVER, self._respond),
        )

    # ── containers ───────────────────────────────────────────────────────────────────────────

    async def networks_of(self, task_id: str) -> ContainerNetworks:
        """Return the networks of a task's container, once they are ready for it.

        The managers may assign a task before they attach this node to its networks.

        Raises:
            Unavailable, Unsupported: the container can't have one of its networks.
        """
        agent = self._lifecycle.agent
        task = None if agent is None else agent.task(task_id)
        if task is None:
            raise Unavailable("the task is no longer assigned to this node")
        networks = ContainerNetworks.of(task)
        needed = {one.network_id for one in task.networks if one.driver == OVERLAY}
        while missing := needed - {overlay.id for overlay in self._applied.overlays}:
            for network in missing & self._refused.keys():
                raise Unavailable(self._refused[network])
            await asyncio.sleep(POLL_SECONDS)
        return networks

    async def _respond(self, query: bytes, sender: str, is_datagram: bool) -> bytes:
        await self._is_applied.wait()  # A new name must not lead to an address that isn't there.
        tables, task = self._lifecycle.networks, self._task_at(sender)
        if tables is None or task is None:
            return b""
        return resolver.answer(query, tables.discovery, task, is_datagram=is_datagram)

    def _task_at(self, address: str) -> Task | None:
        agent = self._lifecycle.agent
        if agent is None:
            return None
        for task in chain((task for task, _ in agent.running_tasks()), agent.starting_tasks()):
            own = (one for network in task.networks for one in network.addresses)
            if any(one.partition("/")[0] == address for one in own):
                return task
        return None

    # ── the kernel ───────────────────────────────────────────────────────────────────────────

    async def _follow_in_kernel(self) -> None:
        while True:
            self._kernel_due.clear()
            tables = self._lifecycle.networks
            attached = overlays_of(tables)
            wanted = Forwarding()
            if tables is not None:
                wanted = forwarding_of(tables, attached & self._bridges, self._hosts)
            if wanted != self._applied:
                self._is_applied.clear()
                await self._apply(self._applied, wanted)
                self._applied = wanted
            self._is_applied.set()
            if attached != self._bridges:
                self._bridges_due.set()
            await self._kernel_due.wait()

    async def _apply(self, old: Forwarding, new: Forwarding) -> None:
        if new.overlays - old.overlays:
            await run("sh", "-e", input=_ROUTE_BALANCED)
        for program, option, text in (
            ("nft", "-f", scripts.nft_script(old, new, self._lan_address)),
            ("ip", "-batch", scripts.ip_script(old, new, self._lan_address)),
            ("bridge", "-batch", scripts.bridge_script(old, new)),
        ):
            if text:
                await run(program, option, "-", input=text)
        if gone := old.backends - new.backends:
            await asyncio.to_thread(forget_connections, gone)

    # ── the engine ───────────────────────────────────────────────────────────────────────────

    async def _follow_in_engine(self) -> None:
        while True:
            await self._bridges_due.wait()
            self._bridges_due.clear()
            tables = self._lifecycle.networks
            if tables is not None and tables.attachments is None:
                continue  # No manager has told it yet which networks it still needs.
            attached = overlays_of(tables)
            for overlay in sorted(self._bridges - attached):
                await self._remove_bridge(overlay)
            for overlay in sorted(attached - self._bridges):
                await self._create_bridge(overlay, may_clash=bool(self._bridges - attached))
            if attached != self._bridges:
                await asyncio.sleep(RETRY_SECONDS)

    async def _remove_bridge(self, overlay: Overlay) -> None:
        """Remove a network, unless the kernel or a container still uses it."""
        if overlay in self._applied.overlays or not self._is_applied.is_set():
            return
        self._bridges.remove(overlay)
        try:
            await asyncio.to_thread(self._client.remove_network, name_in_engine(overlay.name))
        except (errors.DockerException, OSError):
            self._bridges.add(overlay)

    async def _create_bridge(self, overlay: Overlay, *, may_clash: bool) -> None:
        """`may_clash`: a network that is about to be removed may have its name or subnet."""
        try:
            await asyncio.to_thread(create_bridge, self._client, overlay)
        except errors.APIError as error:
            if not may_clash:
                self._refused[overlay.id] = f"network {overlay.name}: {error.explanation}"
        except (errors.DockerException, OSError):
            pass  # The engine can't be reached; it is asked again.
        else:
            self._refused.pop(overlay.id, None)
            self._bridges.add(overlay)
            self._kernel_due.set()
