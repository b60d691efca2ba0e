"""Framed TCP between two transports, and what faults do to it."""

from __future__ import annotations

import asyncio
import socket
import sys
import time
from contextlib import suppress
from typing import Any

import pytest

from simswarm.swarm.base.effects import STREAM_QUEUE_LIMIT, Channel
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.gossip.agent import Packet
from simswarm.swarm.node.credentials import create_swarm_with_managers
from simswarm.swarm.wire import codec
from simswarm.worlds.live import link
from simswarm.worlds.live.framing import MAX_FRAME_BYTES, encode_frame, hello
from simswarm.worlds.sim.network.faults import LinkFault
from tests.worlds.live.peers import CONSENSUS, HEARTBEAT, Peer, peers

BULK, DATAGRAM = Channel.BULK, Channel.DATAGRAM


def test_frames_arrive_in_order_with_their_sender(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            sent = [b"%d" % n for n in range(500)]
            for frame in sent:
                a.send("b", frame)
            assert await b.until(500) == sent
            assert {entry[1] for entry in b.log} == {"a"}
            b.send("a", b"back")
            assert await a.until(1) == [b"back"]

    run(script())


@pytest.mark.skipif(sys.platform != "linux", reason="hosts have a Linux kernel")
def test_on_hosts_gossip_has_its_own_routes_and_a_new_process_gets_new_streams(run: Any) -> None:
    async def script() -> None:
        with socket.create_server(("", 0)) as free:
            port = free.getsockname()[1]
        own = create_swarm_with_managers(("a", "b"), Entropy(1), time.time_ns())
        a, b = Peer("a", port), Peer("b", port)
        endpoints = {
            "a": await a.transport.open("127.0.0.2"),
            "b": await b.transport.open("127.0.0.3"),
        }
        for peer in (a, b):
            peer.be(own[peer.name])
            peer.transport.update_endpoints(endpoints)
        gossip = codec.encode(Packet("a", ()))
        a.send("b", b"\x91\x01 is no gossip", Channel.GOSSIP)
        a.send("b", gossip, Channel.GOSSIP)
        assert await b.until(1) == [gossip]
        assert b.chains == [own["a"].chain]

        a.send("b", b"opens a stream", BULK)
        await b.until(1, BULK)
        a.transport.endpoints["b"] = ("127.0.0.3", 1)  # Only gossip's port is left.
        a.send("b", b"state", Channel.GOSSIP_STREAM)
        await b.until(1, Channel.GOSSIP_STREAM)
        b.send("a", b"same process")
        await a.until(1)
        assert ("lost", "b", BULK) not in a.log

        booted = Peer("b", port)
        booted.be(own["b"])
        booted.transport.update_endpoints(endpoints)
        booted.send("a", b"new process")
        await a.until(2)
        assert ("lost", "b", BULK) in a.log
        for peer in (a, b, booted):
            await peer.transport.close()

    run(script())


def test_a_node_reaches_itself(run: Any) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            a.send("a", b"1")
            assert a.log == []
            a.send("a", b"2")
            assert await a.until(2) == [b"1", b"2"]

    run(script())


def test_a_big_message_does_not_delay_a_heartbeat(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            for _ in range(3):
                a.send("b", bytes(MAX_FRAME_BYTES // 2), BULK)
            a.send("b", b"beat", HEARTBEAT)
            await b.until(1, HEARTBEAT)
            assert len(b.frames(BULK)) < 3
            await b.until(3, BULK)

    run(script())


def test_a_full_queue_that_empties_has_capacity_again_and_one_frame_more_breaks_it(
    run: Any,
) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            cut = (("b", LinkFault(loss=1_000_000)),)
            a.transport.apply_faults(cut)
            for _ in range(STREAM_QUEUE_LIMIT):
                a.send("b", b"x")
            assert a.log == []
            a.transport.apply_faults(())
            await b.until(STREAM_QUEUE_LIMIT)
            assert a.log == []
            a.transport.apply_faults(cut)
            for _ in range(STREAM_QUEUE_LIMIT + 1):
                a.send("b", b"y")
            assert a.log == [("lost", "b", CONSENSUS)]
            whys = [why for _, _, why in a.drops]
            assert whys == ["queue full"] + STREAM_QUEUE_LIMIT * ["stream broke"]
            a.transport.apply_faults(())
            a.send("b", b"fresh")
            assert (await b.until(STREAM_QUEUE_LIMIT + 1))[-1] == b"fresh"

    run(script())


def test_an_absent_peer_is_lost_and_reconnected_when_it_listens(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.send("nobody", b"x")
            await a.told("lost", "nobody", CONSENSUS)
            a.send("b", b"1")
            await b.until(1)
            await b.transport.close()
            await a.told("lost", "b", CONSENSUS)
            a.log.clear()
            a.send("b", b"2")
            await a.told("lost", "b", CONSENSUS)
            again = Peer("b")
            again.be(b.own)
            a.transport.update_endpoints({"b": await again.transport.open()})
            a.send("b", b"3")
            assert await again.until(1) == [b"3"]
            await again.transport.close()

    run(script())


def test_the_end_of_an_incoming_stream_is_reported(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.send("b", b"1", HEARTBEAT)
            await b.until(1)
            await a.transport.close()
            await b.told("lost", "a", HEARTBEAT)

    run(script())


def test_a_cut_link_holds_frames_until_it_heals(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.transport.apply_faults((("b", LinkFault(loss=1_000_000)),))
            a.send("b", b"1")
            b.send("a", b"back")  # the fault is one-way
            await a.until(1)
            await asyncio.sleep(0.05)
            assert b.frames() == []
            a.transport.apply_faults(())
            assert await b.until(1) == [b"1"]

    run(script())


def test_a_link_that_stays_cut_breaks(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(link.STREAM_TIMEOUT, CONSENSUS, 100 * MILLISECOND)

    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.transport.apply_faults((("b", LinkFault(loss=1_000_000)),))
            a.send("b", b"1")
            await a.told("lost", "b", CONSENSUS)
            a.transport.apply_faults(())
            a.send("b", b"2")
            assert await b.until(1) == [b"2"]

    run(script())


def test_a_cut_link_drops_calls_one_by_one(run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(link.STREAM_TIMEOUT, Channel.CALLS, 100 * MILLISECOND)

    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.transport.apply_faults((("b", LinkFault(loss=1_000_000)),))
            a.send("b", b"1", Channel.CALLS)
            while not a.drops:
                await asyncio.sleep(0.01)
            a.transport.apply_faults(())
            a.send("b", b"2", Channel.CALLS)
            assert await b.until(1) == [b"2"]
            assert a.drops == [("b", b"1", "too late")]
            assert ("lost", "b", Channel.CALLS) not in a.log

    run(script())


def test_a_gossip_exchange_overtakes_one_that_began_during_a_cut(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.transport.apply_faults((("b", LinkFault(loss=1_000_000)),))
            a.send("b", b"during", Channel.GOSSIP_STREAM)
            await asyncio.sleep(0.01)
            a.transport.apply_faults(())
            a.send("b", b"after", Channel.GOSSIP_STREAM)
            assert await b.until(2, Channel.GOSSIP_STREAM) == [b"after", b"during"]

    run(script())


def test_simultaneous_gossip_exchanges_all_arrive_without_a_lost_stream(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            sent = [bytes([number]) * 100_000 for number in range(20)]
            for frame in sent:
                a.send("b", frame, Channel.GOSSIP_STREAM)
            assert sorted(await b.until(20, Channel.GOSSIP_STREAM)) == sent
            await asyncio.sleep(0.05)
            assert [entry for entry in a.log + b.log if entry[0] == "lost"] == []
            await b.transport.close()
            a.send("b", b"refused", Channel.GOSSIP_STREAM)
            await a.told("lost", "b", Channel.GOSSIP_STREAM)

    run(script())


def test_latency_delays_every_frame_alike_and_keeps_the_order(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            rule = LinkFault(latency=100 * MILLISECOND, jitter=50 * MILLISECOND)
            a.transport.apply_faults((("b", rule),))
            loop = asyncio.get_running_loop()
            start = loop.time()
            sent = [b"%d" % n for n in range(50)]
            for frame in sent:
                a.send("b", frame)
            assert await b.until(50) == sent
            assert 0.05 <= loop.time() - start < 1.5  # not one latency after another

    run(script())


def test_loss_on_a_stream_is_delay_and_on_datagrams_is_loss(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.transport.apply_faults((("b", LinkFault(loss=300_000)),))
            for n in range(5):
                a.send("b", b"%d" % n)
            assert await b.until(5) == [b"%d" % n for n in range(5)]
            for _ in range(200):
                a.transport.send_datagram("b", b"d")
            await asyncio.sleep(0.2)
            assert 80 < len(b.frames(DATAGRAM)) < 190

    run(script())


def test_datagrams_can_be_doubled(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.transport.apply_faults((("b", LinkFault(duplicate=1_000_000)),))
            a.transport.send_datagram("b", b"d")
            assert await b.until(2) == [b"d", b"d"]

    run(script())


@pytest.mark.parametrize(
    "garbage",
    [
        b"",
        b"GET / HTTP/1.1\r\n\r\n",
        b"\xff\xff\xff\xff",
        encode_frame(b""),
        encode_frame(b"\xc1garbage"),
        encode_frame(hello("c", CONSENSUS)[:-1]),
        encode_frame(hello("c", CONSENSUS).replace(b"\x01", b"\x09", 1)),
        encode_frame(hello("c", CONSENSUS)) + b"\xff\xff\xff\xff",
    ],
)
@pytest.mark.parametrize("by_a_member", [True, False])
def test_a_peer_that_is_no_node_is_disconnected_without_harm(
    run: Any, garbage: bytes, by_a_member: bool
) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            client = a.transport.tls.client if by_a_member else None
            reader, writer = await asyncio.open_connection(*b.transport.endpoints["b"], ssl=client)
            writer.write(garbage)
            with suppress(OSError):
                if not by_a_member:
                    writer.write_eof()
                    await reader.read()
            writer.close()
            a.send("b", b"fine")
            assert await b.until(1) == [b"fine"]

    run(script())


def test_garbage_datagrams_are_dropped(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            endpoint = b.transport.endpoints["b"]
            for data in (b"", b"x", b"\x00\x05hello", b"\xff\xff"):
                a.transport._write_datagram(data, endpoint)
            a.transport.send_datagram("b", b"fine")
            assert await b.until(1) == [b"fine"]

    run(script())
