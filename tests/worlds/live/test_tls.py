"""A node's port accepts and refuses certificates as it should, tested with OpenSSL's client."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path
from typing import Any

import pytest

from simswarm.swarm.base.effects import Channel, Identity
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import HOUR
from simswarm.swarm.manager.ca.bootstrap import InitialSwarmState
from simswarm.swarm.node.credentials import create_swarm, create_swarm_with_managers
from simswarm.swarm.pki.certificates import (
    WORKER,
    Authority,
    Subject,
    create_csr,
    issue,
    new_serial,
)
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.pki.verify import identify
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.access import is_authorized_sender
from simswarm.swarm.wire.ca import CertificateIssued, GetRoot, RootCertificate
from simswarm.swarm.wire.dispatcher import HeartbeatReply
from simswarm.worlds.live.framing import MAX_WORKER_BYTES, encode_frame, hello
from tests.swarm.pki.plain_keys import encode_key_pem
from tests.worlds.live.peers import Peer, peers

NOW = time.time_ns()
CHANCE = Entropy(9)


async def s_client(
    folder: Path, endpoint: tuple[str, int], chain: bytes, key: bytes, say: bytes
) -> str:
    """`openssl s_client` with these certificates, saying something; all that it prints."""
    arguments = ["s_client", "-connect", f"{endpoint[0]}:{endpoint[1]}", "-tls1_3", "-ign_eof"]
    if chain:
        (folder / "chain").write_bytes(chain)
        (folder / "key").write_bytes(encode_key_pem(key))
        arguments += ["-cert", "chain", "-key", "key"]
    process = await asyncio.create_subprocess_exec(
        "openssl",
        *arguments,
        cwd=folder,
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    assert process.stdin is not None
    process.stdin.write(say)
    async with asyncio.timeout(20):
        said, _ = await process.communicate()
    return said.decode(errors="replace")


@pytest.mark.parametrize(
    ("who", "why"),
    [
        ("nobody", "alert certificate required"),
        ("foreign", "alert unknown ca"),
        ("expired", "alert certificate expired"),
    ],
)
def test_tls_rejects_peers_of_another_swarm(run: Any, tmp_path: Path, who: str, why: str) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            new_swarm = a.own.new_swarm
            assert new_swarm is not None
            chain, key = b"", new_private_key(CHANCE)
            if who == "foreign":
                other = create_swarm("x", CHANCE, NOW)
                chain, key = other.chain, other.key
            elif who == "expired":
                root = Authority(new_swarm.root_ca.certificate, new_swarm.root_ca.key)
                subject = Subject("w1", WORKER, new_swarm.cluster_id)
                long_ago = NOW - 91 * 24 * HOUR
                chain = issue(root, create_csr(key), subject, long_ago, new_serial(CHANCE))
            say = encode_frame(hello("w1", Channel.CONTROL, chain)) + encode_frame(b"let me in")
            # A client that writes may fail on the closed connection before it reads the alert.
            assert why in await s_client(tmp_path, a.transport.endpoints["a"], chain, key, b"")
            await s_client(tmp_path, a.transport.endpoints["a"], chain, key, say)
            assert a.log == []

    run(script())


def worker(manager: Peer) -> tuple[InitialSwarmState, bytes, bytes]:
    """Create the certificate and key of a worker in this manager's swarm."""
    new_swarm = manager.own.new_swarm
    assert new_swarm is not None
    root = Authority(new_swarm.root_ca.certificate, new_swarm.root_ca.key)
    key = new_private_key(CHANCE)
    subject = Subject("w1id", WORKER, new_swarm.cluster_id)
    return new_swarm, issue(root, create_csr(key), subject, NOW, new_serial(CHANCE)), key


def test_crt40_a_member_connects_and_is_identified_by_its_certificate(
    run: Any, tmp_path: Path
) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            new_swarm, chain, key = worker(a)
            beat = codec.encode(HeartbeatReply("s", 5))
            say = (
                encode_frame(hello("m9", Channel.CONTROL, chain)) + encode_frame(beat) + b"\xff" * 4
            )
            await s_client(tmp_path, a.transport.endpoints["a"], chain, key, say)
            assert await a.until(1) == [beat]
            # this swarm may be younger than the module by now
            identity = identify("m9", a.chains[0], a.own.trust, time.time_ns())
            assert identity == Identity("m9", "w1id", "worker", new_swarm.cluster_id)
            # a worker with a manager's name is a worker: what only managers say is refused
            assert not is_authorized_sender(identity, HeartbeatReply, new_swarm.cluster_id)

    run(script())


def test_a_worker_that_announces_an_oversized_frame_is_disconnected(
    run: Any, tmp_path: Path
) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            _, chain, key = worker(a)
            too_much = (MAX_WORKER_BYTES + 1).to_bytes(4, "big")
            say = encode_frame(hello("w1", Channel.CONTROL, chain)) + too_much
            await s_client(tmp_path, a.transport.endpoints["a"], chain, key, say)
            assert a.log == [("lost", "w1", Channel.CONTROL)]

    run(script())


def test_a_certificate_is_useless_without_its_key(run: Any, tmp_path: Path) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            say = encode_frame(hello("b", Channel.CONTROL, b.own.chain)) + encode_frame(b"stolen")
            await s_client(tmp_path, a.transport.endpoints["a"], a.own.chain, a.own.key, say)
            assert a.frames() == []

    run(script())


def test_a_joiner_asks_on_the_next_port_and_gets_nothing_but_responses(run: Any) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            joiner = Peer("w1")
            joiner.transport.update_endpoints(a.transport.endpoints)
            joiner.send("a", codec.encode(GetRoot()), Channel.CONTROL)
            assert await a.until(1) == [codec.encode(GetRoot())]
            assert a.chains == [b""]
            secret = codec.encode(HeartbeatReply("s", 5))
            answer = codec.encode(RootCertificate(a.own.trust))
            a.send(a.sources()[-1], secret, Channel.HEARTBEAT)
            a.send(a.sources()[-1], answer, Channel.CONTROL)
            assert await joiner.until(1) == [answer]
            # from now on it believes this root alone
            joiner.transport.use_certificate(b"", b"", create_swarm("x", CHANCE, NOW).trust)
            joiner.send("a", codec.encode(GetRoot()), Channel.CONTROL)
            await joiner.told("lost", "a", Channel.CONTROL)
            joiner.transport.use_certificate(b"", b"", a.own.trust)
            joiner.send("a", codec.encode(GetRoot()), Channel.CONTROL)
            assert len(await a.until(2)) == 2
            issued = codec.encode(CertificateIssued("n", b"", b""))
            a.send(a.sources()[-1], issued, Channel.CONTROL)
            assert (await joiner.until(2))[-1] == issued
            await joiner.transport.close()

    run(script())


def test_a_response_goes_to_the_requesting_connection_whatever_names_others_claim(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            strangers = [Peer("b"), Peer("b")]
            for count, stranger in enumerate(strangers, 1):
                stranger.transport.update_endpoints(a.transport.endpoints)
                stranger.send("a", codec.encode(GetRoot()), Channel.CONTROL)
                await a.until(count)
            issued = [codec.encode(CertificateIssued(who, b"", b"")) for who in "012"]
            for source, answer in zip((*a.sources(), "b"), issued, strict=True):
                a.send(source, answer, Channel.CONTROL)
            for peer, answer in zip((*strangers, b), issued, strict=True):
                assert await peer.until(1) == [answer]
            for stranger in strangers:
                await stranger.transport.close()

    run(script())


def test_crt40_certificates_are_replaced_while_a_node_runs(run: Any) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            a.send("b", b"1")
            await b.until(1)
            newer = create_swarm_with_managers(("a", "b"), Entropy(5), NOW)
            for peer in (a, b):
                peer.be(newer[peer.name])
            a.send("b", b"2")
            assert (await b.until(2))[-1] == b"2"
            assert identify("a", b.chains[-1], newer["b"].trust, NOW).node_id == newer["a"].node_id

    run(script())
