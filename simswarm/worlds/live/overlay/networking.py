"""Reconcile a host's kernel and Docker networks with its node's gossip tables.

    the node's steps ──> tables ─┬─> the engine's bridge networks
                                 ├─> nft, ip, bridge: incremental changes
                                 └─> DNS responses

Invariants:
    I1. Commands run concurrently with the node's steps. Changes that occur while a command runs are
        applied together afterwards.
    I2. The kernel keeps forwarding while the node is paused or dead. A new node process starts with
        empty tables, so it removes the state that its predecessor left.
    I3. A container is created and started only after all its networks exist in the kernel.
    I4. If a command fails, the node process exits and reports the error.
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
from simswarm.worlds.live.guest.subprocesses import run
from simswarm.worlds.live.network_names import to_engine_name
from simswarm.worlds.live.overlay import resolver, scripts
from simswarm.worlds.live.overlay.conntrack import delete_conntrack_entries
from simswarm.worlds.live.overlay.engine_networks import (
    ContainerNetworks,
    create_bridge,
    list_bridges,
)
from simswarm.worlds.live.overlay.forwarding import (
    TUNNEL_PREFIX,
    Forwarding,
    Overlay,
    compute_forwarding,
    list_attached_overlays,
)
from simswarm.worlds.live.sharedkey import Endpoint

POLL_SECONDS = 0.02
"""The polling interval while a container waits for its networks."""
RETRY_SECONDS = 0.5
"""The retry interval when the engine cannot yet create or remove a network."""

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


class NodeNetworkManager:
    """Manages the kernel and Docker networks of one live node."""

    def __init__(
        self, node: Node, client: Any, lan_address: str, hosts: Mapping[str, Endpoint]
    ) -> None:
        """`client` is the host's Docker client; `hosts` is a live view of the nodes' addresses."""
        self._lifecycle = node.lifecycle
        self._client = client
        self._lan_address = lan_address
        self._hosts = hosts
        self._bridges: set[Overlay] = set()
        """The overlays for which the engine has a network."""
        self._refused: dict[str, str] = {}
        """The engine's error for each network that it refused to create, keyed by network ID."""
        self._applied = Forwarding()
        self._kernel_due = asyncio.Event()
        self._bridges_due = asyncio.Event()
        self._is_applied = asyncio.Event()

    def on_node_stepped(self) -> None:
        """Schedule a reconciliation, since the node's latest steps may have changed its tables."""
        if self._lifecycle.networks is not None:
            self._lifecycle.networks.announces_starting = True
        self._kernel_due.set()

    async def serve(self) -> None:
        """Reconcile the networks and serve DNS queries, until cancelled.

        Raises:
            Unavailable: a command has failed.
        """
        tunnels = [name for _, name in socket.if_nameindex() if name.startswith(TUNNEL_PREFIX)]
        await run("nft", "-f", "-", input=scripts.EMPTY_TABLE)
        await run("ip", "-batch", "-", input=scripts.build_device_reset_script(tunnels))
        await run("sh", "-e", input=_ACCEPT_BALANCED)
        self._bridges = await asyncio.to_thread(list_bridges, self._client)
        await asyncio.gather(
            self._reconcile_kernel_forwarding(),
            self._reconcile_docker_networks(),
            resolver.serve(scripts.RESOLVER, self._respond_to_dns_query),
        )

    # ── containers ───────────────────────────────────────────────────────────────────────────

    async def networks_of(self, task_id: str) -> ContainerNetworks:
        """Return the networks of a task's container, once they are ready for it.

        The managers may assign a task before they attach this node to its networks.

        Raises:
            Unavailable, Unsupported: One of the task's networks cannot be provided.
        """
        agent = self._lifecycle.agent
        task = None if agent is None else agent.task(task_id)
        if task is None:
            raise Unavailable("the task is no longer assigned to this node")
        networks = ContainerNetworks.of(task)
        needed = {
            attachment.network_id for attachment in task.networks if attachment.driver == OVERLAY
        }
        while missing := needed - {overlay.id for overlay in self._applied.overlays}:
            for network in missing & self._refused.keys():
                raise Unavailable(self._refused[network])
            await asyncio.sleep(POLL_SECONDS)
        return networks

    async def _respond_to_dns_query(self, query: bytes, sender: str, is_datagram: bool) -> bytes:
        await self._is_applied.wait()  # Don't resolve a name before its address is routable.
        tables = self._lifecycle.networks
        task = self._find_task_by_address(sender)
        if tables is None or task is None:
            return b""
        return resolver.build_response(query, tables.discovery, task, is_datagram=is_datagram)

    def _find_task_by_address(self, address: str) -> Task | None:
        agent = self._lifecycle.agent
        if agent is None:
            return None
        for task in chain((task for task, _ in agent.running_tasks()), agent.starting_tasks()):
            cidrs = (cidr for network in task.networks for cidr in network.addresses)
            if any(cidr.partition("/")[0] == address for cidr in cidrs):
                return task
        return None

    # ── the kernel ───────────────────────────────────────────────────────────────────────────

    async def _reconcile_kernel_forwarding(self) -> None:
        while True:
            self._kernel_due.clear()
            tables = self._lifecycle.networks
            attached = list_attached_overlays(tables)
            wanted = Forwarding()
            if tables is not None:
                wanted = compute_forwarding(tables, attached & self._bridges, self._hosts)
            if wanted != self._applied:
                self._is_applied.clear()
                await self._apply_forwarding_changes(self._applied, wanted)
                self._applied = wanted
            self._is_applied.set()
            if attached != self._bridges:
                self._bridges_due.set()
            await self._kernel_due.wait()

    async def _apply_forwarding_changes(self, old: Forwarding, new: Forwarding) -> None:
        if new.overlays - old.overlays:
            await run("sh", "-e", input=_ROUTE_BALANCED)
        for program, option, text in (
            ("nft", "-f", scripts.build_nft_script(old, new, self._lan_address)),
            ("ip", "-batch", scripts.build_ip_script(old, new, self._lan_address)),
            ("bridge", "-batch", scripts.build_bridge_script(old, new)),
        ):
            if text:
                await run(program, option, "-", input=text)
        if gone := old.backends - new.backends:
            await asyncio.to_thread(delete_conntrack_entries, gone)

    # ── the engine ───────────────────────────────────────────────────────────────────────────

    async def _reconcile_docker_networks(self) -> None:
        while True:
            await self._bridges_due.wait()
            self._bridges_due.clear()
            tables = self._lifecycle.networks
            if tables is not None and tables.attachments is None:
                continue  # The node has not yet received its network attachments from a manager.
            attached = list_attached_overlays(tables)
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
            await asyncio.to_thread(self._client.remove_network, to_engine_name(overlay.name))
        except (errors.DockerException, OSError):
            self._bridges.add(overlay)

    async def _create_bridge(self, overlay: Overlay, *, may_clash: bool) -> None:
        """Create the Docker network for an overlay.

        If `may_clash` is set, a network that is about to be removed may have the same name or
        subnet, so a refusal is not recorded as an error.
        """
        try:
            await asyncio.to_thread(create_bridge, self._client, overlay)
        except errors.APIError as error:
            if not may_clash:
                self._refused[overlay.id] = f"network {overlay.name}: {error.explanation}"
        except (errors.DockerException, OSError):
            pass  # The engine is unreachable; the caller retries.
        else:
            self._refused.pop(overlay.id, None)
            self._bridges.add(overlay)
            self._kernel_due.set()
