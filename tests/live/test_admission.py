"""The nodes of a swarm still reach each other while outsiders exhaust their connections."""

from __future__ import annotations

import asyncio
import gc
import os
import resource
import selectors
import socket
import ssl
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from simswarm.live.options import LiveOptions
from simswarm.live.runner import form_swarm
from simswarm.live.session import start_swarm
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import take_down
from simswarm.live.supervisor.world import LiveWorld
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.cluster import Cluster
from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.objects import NodeState
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import GetRoot, RootCertificate
from simswarm.swarm.wire.control import ListNodes, NodeList
from simswarm.swarm.wire.dispatcher import HeartbeatReply
from simswarm.worlds.live import admission, transport
from simswarm.worlds.live.admission import AUTHENTICATION_TIMEOUT_SECONDS
from simswarm.worlds.live.framing import MAX_UNAUTHENTICATED_BYTES, encode_frame, hello
from simswarm.worlds.live.sharedkey import load_or_create_shared_key
from simswarm.worlds.live.tls import JOINERS_PORT, TLSServerConnection
from tests.worlds.live.peers import Peer, peers

Endpoint = tuple[str, int]
FEW_FILES = 64
GET_ROOT = encode_frame(codec.encode(GetRoot()))


@pytest.fixture
def crowded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Limit connections as in a process that may have few open files."""
    monkeypatch.setattr(transport, "get_open_files_limit", lambda: FEW_FILES)


def anybody() -> ssl.SSLContext:
    """TLS without a certificate, that takes any."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def first_bytes() -> bytes:
    """Return the beginning of a TLS connection."""
    to_send = ssl.MemoryBIO()
    connection = anybody().wrap_bio(ssl.MemoryBIO(), to_send)
    with pytest.raises(ssl.SSLWantReadError):
        connection.do_handshake()
    return to_send.read()


SAID = b"", first_bytes()[:20], first_bytes()
"""The bytes that connections of strangers send before they fall silent."""


async def ends(connection: socket.socket) -> None:
    """Wait until the other side has closed the connection."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(20):
        try:
            while await loop.sock_recv(connection, 65536):
                pass
        except ConnectionResetError:
            pass


async def ended(reader: asyncio.StreamReader, limit: float) -> None:
    """The same on TLS, within so many seconds."""
    async with asyncio.timeout(limit):
        with suppress(ConnectionResetError):
            while await reader.read(65536):
                pass


@asynccontextmanager
async def strangers(
    endpoint: Endpoint, count: int, say: bytes
) -> AsyncIterator[list[socket.socket]]:
    """Connections that say no more than this, and stay."""
    loop = asyncio.get_running_loop()
    held = []
    try:
        for _ in range(count):
            connection = socket.socket()
            held.append(connection)
            connection.setblocking(False)
            await loop.sock_connect(connection, endpoint)
            if say:
                connection.send(say)
        yield held
    finally:
        for connection in held:
            connection.close()


@pytest.mark.parametrize("port", [0, JOINERS_PORT])
@pytest.mark.parametrize("say", SAID, ids=["nothing", "half a greeting", "a greeting"])
def test_a_member_connects_while_outsiders_exhaust_the_connections(
    run: Any, crowded: None, say: bytes, port: int
) -> None:
    async def script() -> None:
        async with peers("a", "b") as (a, b):
            host, number = b.transport.endpoints["b"]
            before = len(os.listdir("/dev/fd"))
            async with strangers((host, number + port), 2 * FEW_FILES, say) as held:
                for channel in (Channel.CONTROL, Channel.HEARTBEAT):
                    a.send("b", b"let me in", channel)
                assert await b.until(2) == [b"let me in"] * 2
                taken = len(os.listdir("/dev/fd")) - before - len(held)
                assert taken <= FEW_FILES * 5 // 8 + 4  # four ends of the members' two connections

    run(script())


def test_an_unauthenticated_peer_is_disconnected_after_a_timeout(
    run: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(admission, "AUTHENTICATION_TIMEOUT_SECONDS", 0.2)
    monkeypatch.setattr(admission, "_CHECK_SECONDS", 0.05)

    async def byte_by_byte(connection: socket.socket) -> None:
        with pytest.raises((ConnectionResetError, BrokenPipeError)):  # noqa: PT012
            for byte in first_bytes():
                connection.send(bytes([byte]))
                await asyncio.sleep(0.02)

    async def script() -> None:
        async with peers("a", "b") as (a, b):
            host, number = b.transport.endpoints["b"]
            for port in (number, number + JOINERS_PORT):
                for say in SAID:
                    async with strangers((host, port), 1, say) as (silent,):
                        await ends(silent)
                async with strangers((host, port), 1, b"") as (slow,):
                    await byte_by_byte(slow)
            reader, writer = await asyncio.open_connection(
                host, number + JOINERS_PORT, ssl=anybody()
            )
            writer.write(encode_frame(hello("w1", Channel.CONTROL)))
            await ended(reader, 20)
            writer.close()
            a.send("b", b"members stay")
            await b.until(1)
            await asyncio.sleep(0.4)  # twice the time in which one must prove who one is
            assert a.log == []

    run(script())


@contextmanager
def open_files(limit: int) -> Iterator[None]:
    """Let this process, and those that it starts, open so many files."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def next_file() -> int:
    """The number of the next file that this process opens."""
    free = os.dup(0)
    os.close(free)
    return free


def test_a_node_without_file_descriptors_accepts_again_when_it_has_some(run: Any) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            loop = asyncio.get_running_loop()
            with socket.socket() as early:
                early.setblocking(False)
                with open_files(next_file()):
                    with pytest.raises(OSError, match="Too many open files"):
                        os.dup(0)
                    await loop.sock_connect(early, a.transport.endpoints["a"])
                    await asyncio.sleep(0.05)
                early.send(b"no TLS")
                await ends(early)  # so it was accepted

    run(script())


@pytest.mark.parametrize(
    "say",
    [
        (MAX_UNAUTHENTICATED_BYTES + 1).to_bytes(4, "big"),
        encode_frame(hello("w1", Channel.CONTROL))
        + (MAX_UNAUTHENTICATED_BYTES + 1).to_bytes(4, "big"),
        encode_frame(hello("w1", Channel.CONTROL))
        + encode_frame(codec.encode(HeartbeatReply("s", 5))),
        encode_frame(hello("w1\x1b[2J", Channel.CONTROL)),
    ],
    ids=["long hello", "long request", "not about certificates", "not a name"],
)
def test_a_joiner_that_sends_too_much_is_disconnected(run: Any, say: bytes) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            host, number = a.transport.endpoints["a"]
            reader, writer = await asyncio.open_connection(
                host, number + JOINERS_PORT, ssl=anybody()
            )
            writer.write(say)
            await ended(
                reader, AUTHENTICATION_TIMEOUT_SECONDS / 2
            )  # sooner than a peer that is only slow
            writer.close()
            assert a.log == []

    run(script())


def test_a_joiner_that_never_reads_its_responses_is_cut_off(run: Any) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            host, number = a.transport.endpoints["a"]
            _, writer = await asyncio.open_connection(host, number + JOINERS_PORT, ssl=anybody())
            writer.transport.pause_reading()
            writer.write(
                encode_frame(hello("w1", Channel.CONTROL)) + encode_frame(codec.encode(GetRoot()))
            )
            await a.until(1)
            answer = codec.encode(RootCertificate(bytes(100_000)))
            async with asyncio.timeout(20):
                while not a.drops:  # its connection takes no more
                    a.send(a.sources()[0], answer, Channel.CONTROL)
                    await asyncio.sleep(0)
            writer.close()

    run(script())


@pytest.mark.parametrize("is_member", [False, True])
def test_a_peer_that_floods_requests_does_not_starve_the_node(run: Any, is_member: bool) -> None:
    async def script() -> None:
        async with peers("a", "b", "c") as (a, b, c):
            c.send("a", b"connect")
            await a.until(1)
            host, port = a.transport.endpoints["a"]
            chain, context = b"", anybody()
            if is_member:
                chain, context = b.own.chain, b.transport.tls.client
            else:
                port += JOINERS_PORT
            _, writer = await asyncio.open_connection(host, port, ssl=context)
            writer.write(encode_frame(hello("b", Channel.CONTROL, chain)) + 10_000 * GET_ROOT)
            await a.until(1, Channel.CONTROL)
            c.send("a", b"a member's turn")
            await a.until(2, Channel.CONSENSUS)
            assert len(a.frames(Channel.CONTROL)) < 5000
            writer.close()

    run(script())


def test_connections_of_outsiders_leave_nothing_in_memory(run: Any, crowded: None) -> None:
    def served() -> int:
        return sum(isinstance(one, TLSServerConnection) for one in gc.get_objects())

    async def script() -> None:
        async with peers("a") as (a,):
            endpoint = a.transport.endpoints["a"]
            async with strangers(endpoint, FEW_FILES, SAID[1]) as held:
                await ends(held[0])  # pushed out by later ones
                assert served()
            async with asyncio.timeout(20):
                while served():  # without the garbage collector
                    await asyncio.sleep(0.01)

    gc.collect()
    gc.disable()
    try:
        run(script())
    finally:
        gc.enable()


def test_processes_of_a_swarm_share_a_key_that_nobody_else_can_read(tmp_path: Path) -> None:
    path = tmp_path / "key"
    key = load_or_create_shared_key(path)
    assert len(key) == 32
    assert load_or_create_shared_key(path) == key != load_or_create_shared_key(tmp_path / "another")
    assert path.stat().st_mode & 0o077 == 0


def test_a_joiner_of_this_swarm_gets_through_too(run: Any, crowded: None) -> None:
    async def script() -> None:
        async with peers("a") as (a,):
            host, number = a.transport.endpoints["a"]
            joiner = Peer("w1")
            joiner.transport.update_endpoints(a.transport.endpoints)
            async with strangers((host, number + JOINERS_PORT), 2 * FEW_FILES, first_bytes()):
                joiner.send("a", codec.encode(GetRoot()), Channel.CONTROL)
                await a.until(1)
            await joiner.transport.close()

    run(script())


def crowd(endpoints: list[Endpoint], each: int, done: threading.Event) -> None:
    """Hold this many connections to each port, and open another one for each that is closed."""
    held: dict[socket.socket, Endpoint] = {}
    with selectors.DefaultSelector() as selector:

        def connect(endpoint: Endpoint) -> None:
            connection = socket.socket()
            connection.setblocking(False)
            connection.connect_ex(endpoint)
            held[connection] = endpoint
            selector.register(connection, selectors.EVENT_READ)

        for endpoint in endpoints * each:
            connect(endpoint)
        while not done.wait(0.05):
            for key, _ in selector.select(0):
                connection = key.fileobj
                assert isinstance(connection, socket.socket)
                selector.unregister(connection)
                connection.close()
                connect(held.pop(connection))
        for connection in held:
            connection.close()


def wait_for(world: LiveWorld, name: str, state: NodeState) -> None:
    """Run until the managers see a node like this."""
    for _ in range(600):
        found: list[Any] = []
        world.call("m1", ListNodes((name,)), found.append, 5 * SECOND)
        while not found:
            world.run(world.now + 50 * MILLISECOND)
        if isinstance(found[0], NodeList) and found[0].nodes[0].status.state is state:
            return
        world.run(world.now + 50 * MILLISECOND)
    raise AssertionError(f"{name} is never {state.name}")


@pytest.mark.slow
def test_nodes_that_restart_are_back_while_an_outsider_holds_all_connections(
    tmp_path: Path,
) -> None:
    fast = {"raft": {"tick": "100ms"}, "dispatcher_heartbeat": "1s"}
    cluster = Cluster.model_validate({"managers": 3, "workers": 1, **fast})
    state = StateFolder("crowd", tmp_path)
    scenario = Scenario(simswarm=1, name=state.name, cluster=cluster)
    world = start_swarm(state, scenario, LiveOptions(engine="none"))
    done = threading.Event()
    try:
        with open_files(256):  # so that an outsider needs few connections to take all
            form_swarm(world, cluster)
        managers = [world.hosts[name].endpoint for name in ("m1", "m2")]
        ports = [(host, port + more) for host, port in managers for more in (0, JOINERS_PORT)]
        outsider = threading.Thread(target=crowd, args=(ports, 150, done))
        outsider.start()
        for name in ("w1", "m3"):
            assert world.crash(name)
            wait_for(world, name, NodeState.DOWN)
            assert world.restart(name)
            wait_for(world, name, NodeState.READY)
        done.set()
        outsider.join()
    finally:
        done.set()
        world.close()
        take_down(state, gently=False)
