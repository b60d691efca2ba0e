"""Runs real transports, and records what they report."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from simswarm.swarm.base.effects import Address, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.node.credentials import Credentials, create_swarm_with_managers
from simswarm.worlds.live.transport import Transport

CONSENSUS, HEARTBEAT = Channel.CONSENSUS, Channel.HEARTBEAT


class Peer:
    """A transport and everything it reports."""

    def __init__(self, name: str, gossip_port: int = 0) -> None:
        self.name = name
        self.log: list[tuple[Any, ...]] = []
        self.chains: list[bytes] = []
        self.drops: list[tuple[str, bytes, str]] = []
        self._changed = asyncio.Event()
        self.transport = Transport(name, self, Entropy(1), gossip_port=gossip_port)

    def be(self, own: Credentials) -> None:
        self.own = own
        self.transport.use_certificate(own.chain, own.key, own.trust)

    def on_frame_received(
        self, source: Address, channel: Channel, frame: bytes, chain: bytes
    ) -> None:
        self.chains.append(chain)
        self._note("arrived", source, channel, frame)

    def on_stream_lost(self, target: Address, channel: Channel) -> None:
        self._note("lost", target, channel)

    def on_frame_dropped(self, target: Address, frame: bytes, why: str) -> None:
        self.drops.append((target, frame, why))

    def _note(self, *entry: Any) -> None:
        self.log.append(entry)
        self._changed.set()

    def frames(self, channel: Channel | None = None) -> list[bytes]:
        return [
            entry[3] for entry in self.log if entry[0] == "arrived" and channel in (None, entry[2])
        ]

    def sources(self) -> list[Address]:
        return [entry[1] for entry in self.log if entry[0] == "arrived"]

    async def until(self, count: int, channel: Channel | None = None) -> list[bytes]:
        while len(self.frames(channel)) < count:
            self._changed.clear()
            await asyncio.wait_for(self._changed.wait(), 20)
        return self.frames(channel)

    async def told(self, *entry: Any) -> None:
        while entry not in self.log:
            self._changed.clear()
            await asyncio.wait_for(self._changed.wait(), 20)

    def send(self, target: str, frame: bytes, channel: Channel = CONSENSUS) -> None:
        self.transport.send(target, frame, channel)


@asynccontextmanager
async def peers(*names: str) -> AsyncIterator[list[Peer]]:
    made = [Peer(name) for name in names]
    endpoints = {peer.name: await peer.transport.open() for peer in made}
    own = create_swarm_with_managers(names, Entropy(1), time.time_ns())
    for peer in made:
        peer.be(own[peer.name])
        peer.transport.update_endpoints(endpoints)
    yield made
    for peer in made:
        await peer.transport.close()
