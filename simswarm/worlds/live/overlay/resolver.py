"""A DNS server that resolves names for a node's containers from the node's gossip tables.

    container ──> 127.0.0.11, the engine's resolver ──> this server

The engine's resolver only resolves the containers on its own host. It forwards other queries from
the container's address, which this server uses to select the networks to search.

Source: libnetwork resolver.go (the TTL, shuffled records), sandbox.go (ResolveName).
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import socket
from collections.abc import Awaitable, Callable, Iterator

from dnslib import PTR, QTYPE, RCODE, RR, A, DNSError, DNSRecord

from simswarm.swarm.gossip.discovery import ServiceDiscovery
from simswarm.swarm.model.objects import Task
from simswarm.worlds.dns_names import list_lookups
from simswarm.worlds.live.listeners import ConnectionLimit

PORT = 53
TTL_SECONDS = 600
DATAGRAM_BYTES = 512
"""The maximum size of a UDP response, unless the query allows more with EDNS."""
MAX_CONNECTIONS = 32
IDLE_SECONDS = 10.0
REVERSE_ZONE = ".in-addr.arpa"

Respond = Callable[[bytes, str, bool], Awaitable[bytes]]
"""A callback (query, sender address, is_datagram) that returns a response, or b"" for none."""


def build_response(
    query: bytes, discovery: ServiceDiscovery, task: Task, *, is_datagram: bool
) -> bytes:
    """Return the response to a DNS query from a task's container, or b"" if it is malformed."""
    try:
        request = DNSRecord.parse(query)
    except DNSError:
        return b""
    reply = request.reply()
    question = request.q
    name = str(question.qname).lower().removesuffix(".")
    addresses = _resolve_addresses(discovery, task, name)
    if question.qtype == QTYPE.A:
        values = [A(address) for address in random.sample(addresses, len(addresses))]
    elif question.qtype == QTYPE.PTR:
        values = [PTR(hostname) for hostname in _resolve_reverse_names(discovery, task, name)][:1]
    else:
        values = []
    for value in values:
        reply.add_answer(RR(question.qname, question.qtype, ttl=TTL_SECONDS, rdata=value))
    if not values and not addresses:
        # After a refusal, the engine asks the service's own DNS servers.
        has_servers = bool(task.spec.container.options.nameservers)
        reply.header.rcode = RCODE.REFUSED if has_servers else RCODE.NXDOMAIN
    sizes = [record.rclass for record in request.ar if record.rtype == QTYPE.OPT]
    try:
        while is_datagram and reply.rr and len(reply.pack()) > max([DATAGRAM_BYTES, *sizes]):
            reply.header.tc = 1
            reply.rr.pop()
        return bytes(reply.pack())
    except DNSError:  # A name has a label of more than 63 bytes.
        return b""


def _resolve_addresses(discovery: ServiceDiscovery, task: Task, name: str) -> list[str]:
    """Look a name up on the task's networks in turn, and then as `NAME.NETWORK`."""
    places = list_lookups(name, {network.name: network.network_id for network in task.networks})
    return next(filter(None, (discovery.resolve(*place) for place in places)), [])


def _resolve_reverse_names(
    discovery: ServiceDiscovery, task: Task, reverse_name: str
) -> Iterator[str]:
    address = ".".join(reversed(reverse_name.removesuffix(REVERSE_ZONE).split(".")))
    for network in task.networks:
        for name in discovery.reverse(network.network_id, address):
            yield f"{name}.{network.name}"


async def serve(address: str, respond: Respond) -> None:
    """Serve DNS queries over UDP and TCP until cancelled."""

    async def serve_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        ends = (OSError, asyncio.IncompleteReadError, asyncio.CancelledError)
        with contextlib.closing(writer), contextlib.suppress(*ends):
            while sender := writer.get_extra_info("peername"):
                query = await reader.readexactly(int.from_bytes(await reader.readexactly(2)))
                reply = await respond(query, sender[0], False)
                writer.write(len(reply).to_bytes(2) + reply)
                await writer.drain()

    loop = asyncio.get_running_loop()
    limit = ConnectionLimit(MAX_CONNECTIONS, IDLE_SECONDS)
    listening = limit.apply_to(socket.create_server((address, PORT)))
    server = await asyncio.start_server(serve_tcp, sock=listening)
    with contextlib.closing(server), socket.socket(type=socket.SOCK_DGRAM) as datagrams:
        datagrams.bind((address, PORT))
        datagrams.setblocking(False)
        while True:
            query, sender = await loop.sock_recvfrom(datagrams, 4096)
            if reply := await respond(query, sender[0], True):
                with contextlib.suppress(OSError):  # The container may have ended.
                    datagrams.sendto(reply, sender)
            await asyncio.sleep(0)  # A flood of queries must not starve the node.
