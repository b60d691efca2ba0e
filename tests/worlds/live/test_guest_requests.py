"""The guest agent's requests, sent to servers on loopback."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import time

import pytest
from dnslib import RR, DNSRecord

from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.worlds.live.guest import outside, requests
from simswarm.worlds.live.guest.commands import SendRequest
from simswarm.worlds.live.guest.requests import CLIENT_ENDED, NOT_HTTP, TOO_SLOW, Requests
from simswarm.worlds.live.guest.sockets import Namespace

HEAD = "GET / HTTP/1.1\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


@pytest.fixture
def guest(tmp_path, monkeypatch):
    """Return a guest with a container `api`; all its namespaces are the test's own."""
    (tmp_path / "ns").mkdir()
    (tmp_path / "ns/net").touch()
    (tmp_path / "root/etc").mkdir(parents=True)
    (tmp_path / "root/etc/resolv.conf").write_text("# Docker\nsearch a\nnameserver 127.0.0.1\n")
    monkeypatch.setattr(Namespace, "_enter_namespace", lambda self, descriptor: None)
    monkeypatch.setattr(outside, "NAMESPACE_FILE", tmp_path / "ns/net")
    monkeypatch.setattr(requests, "LONGEST_DELAY", 3600 * SECOND)
    return Requests({"api": tmp_path}.get)


@contextlib.asynccontextmanager
async def serving(*steps):
    """Yield the port of a server that handles each request by the next step.

    A step lists bytes to send, functions to call, and `close`.
    """
    left, writers = list(steps), []

    async def serve(reader, writer):
        writers.append(writer)
        with contextlib.suppress(asyncio.IncompleteReadError, ConnectionError):
            while await reader.readuntil(b"\r\n\r\n"):
                for part in left.pop(0):
                    if part == "close":
                        writer.close()
                    elif callable(part):
                        part()
                    else:
                        writer.write(part)

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    yield server.sockets[0].getsockname()[1]
    server.close()
    for writer in writers:
        writer.close()


def order(port, **changes):
    return SendRequest(
        **{"host": "127.0.0.1", "port": port, "timeout": 50 * SECOND, "head": HEAD} | changes
    )


async def send_one(guest, step, **changes):
    async with serving(step) as port:
        return await guest.send(order(port, **changes))


@pytest.mark.parametrize(
    ("step", "error", "unmeasured"),
    [
        ([OK], "", ""),
        ([b"HTTP/1.0 404 Not Found\n\nnothing", "close"], "", ""),
        ([b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n"], "", ""),
        ([b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n"], "server error", ""),
        ([OK[:-1], "close"], "connection reset", ""),
        (["close"], "connection reset", ""),
        ([b"-ERR unknown command\r\n"], "", NOT_HTTP),
    ],
)
def test_a_response_is_reported_in_the_simulators_terms(run, guest, step, error, unmeasured):
    result = run(send_one(guest, step))
    assert (result.error, result.unmeasured) == (error, unmeasured)


def test_a_silent_server_times_out(run, guest):
    result = run(send_one(guest, [], timeout=20 * MILLISECOND))
    assert result.error == "timed out"


def test_a_closed_port_refuses(run, guest):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert run(guest.send(order(closed.getsockname()[1]))).error == "connection refused"


def test_a_persistent_connection_is_replaced_if_it_broke_while_idle_and_not_during_a_request(
    run, guest
):
    async def send_all():
        async with serving([OK], [OK, "close"], [OK], ["close"]) as port:
            results = []
            for _ in range(4):
                results.append(await guest.send(order(port, keep="web")))
                await asyncio.sleep(0.01)
            return results

    results = run(send_all())
    assert [result.error for result in results] == ["", "", "", "connection reset"]
    assert [bool(result.broken) for result in results] == [False, False, True, True]
    assert [result.age > 0 for result in results] == [False, True, False, True]


def test_a_container_asks_its_own_name_server(run, guest, monkeypatch):
    class NameServer(asyncio.DatagramProtocol):
        def connection_made(self, transport):
            self.transport = transport

        def datagram_received(self, data, sender):
            reply = DNSRecord.parse(data).reply()
            if str(reply.q.qname) == "tasks.web.":
                reply.add_answer(*RR.fromZone("tasks.web. 600 A 127.0.0.1"))
            self.transport.sendto(reply.pack(), sender)

    async def send_both():
        loop = asyncio.get_running_loop()
        udp, _ = await loop.create_datagram_endpoint(NameServer, ("127.0.0.1", 0))
        monkeypatch.setattr(requests, "DNS_PORT", udp.get_extra_info("sockname")[1])
        with contextlib.closing(udp):
            return [await send_one(guest, [OK], host=to, task="api") for to in ("tasks.web", "db")]

    known, unknown = run(send_both())
    assert (known.error, known.address, unknown.error) == ("", "127.0.0.1", "unknown host")


def test_a_request_from_a_container_that_has_ended_is_not_measured(run, guest):
    assert run(guest.send(order(80, task="gone"))).unmeasured == CLIENT_ENDED


def test_a_request_during_a_stall_of_the_agent_is_not_measured(run, guest, monkeypatch):
    monkeypatch.setattr(requests, "LONGEST_DELAY", 10 * MILLISECOND)
    assert run(send_one(guest, [lambda: time.sleep(0.02), OK])).unmeasured == TOO_SLOW
