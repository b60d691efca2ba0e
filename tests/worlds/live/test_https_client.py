"""A node calls a real external HTTPS server, with its newest certificate and with a timeout."""

from __future__ import annotations

import asyncio
import ssl
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from simswarm.swarm.base.effects import Post, Posted
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.pki.certificates import (
    MANAGER,
    WORKER,
    Authority,
    Subject,
    create_csr,
    create_root,
    issue,
    matches_private_key,
    new_serial,
)
from simswarm.swarm.pki.cfssl import build_node_sign_request, parse_sign_response
from simswarm.swarm.pki.keys import new_private_key
from simswarm.worlds.live.https_client import HTTPSClient
from simswarm.worlds.live.tls import TLSContexts
from simswarm.worlds.sim.external_cas import sign
from tests.swarm.pki.plain_keys import encode_key_pem

NOW = time.time_ns()
CHANCE = Entropy(3)
ROOT, FOREIGN = create_root(CHANCE, NOW), create_root(CHANCE, NOW)


class Server:
    """CFSSL on a port of this machine, with a certificate for `swarm-manager` and the like."""

    def __init__(self) -> None:
        self.shown: list[bytes] = []
        """The certificates of those who came."""
        self.port = 0
        self.delay = 0.0
        self.answer = b""
        """Instead of what is asked for."""

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.shown.append(writer.get_extra_info("ssl_object").getpeercert(binary_form=True))
        try:
            head = await reader.readuntil(b"\r\n\r\n")
            length = int(head.lower().split(b"content-length: ")[1].split(b"\r\n")[0])
            body = await reader.readexactly(length)
            await asyncio.sleep(self.delay)
            said = self.answer or sign(body, ROOT, time.time_ns(), CHANCE)
            writer.write(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n" + said)
            await writer.drain()
        except (ConnectionError, asyncio.IncompleteReadError):
            pass  # the other side had enough
        finally:
            writer.close()


def papers_of(node: str) -> tuple[bytes, bytes]:
    key = new_private_key(CHANCE)
    return issue(ROOT, create_csr(key), Subject(node, MANAGER, "c"), NOW, new_serial(CHANCE)), key


@asynccontextmanager
async def server(folder: Path) -> AsyncIterator[Server]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(cadata=ROOT.certificate.decode())
    # its name is `localhost`, as a node's certificate has its id
    chain, key = papers_of("localhost")
    (folder / "server").write_bytes(encode_key_pem(key) + chain)
    context.load_cert_chain(folder / "server")
    made = Server()
    listening = await asyncio.start_server(made.serve, "127.0.0.1", 0, ssl=context)
    made.port = listening.sockets[0].getsockname()[1]
    yield made
    listening.close()
    await asyncio.sleep(made.delay)  # who still answers comes to an end


class Asking:
    """One node that asks."""

    def __init__(self, server: Server) -> None:
        self.tls = TLSContexts()
        self._answers: asyncio.Queue[Posted] = asyncio.Queue()
        self._https_client = HTTPSClient(self.tls, self._answers.put_nowait)
        self._url = f"https://localhost:{server.port}/api/v1/cfssl/sign"

    async def ask(self, body: bytes, trust: Authority = ROOT, **more: Any) -> Posted:
        asked = {"url": self._url, "timeout": 5 * SECOND, "max_response_bytes": 4096, **more}
        self._https_client.post(Post(1, body=body, trust=trust.certificate, **asked))
        return await asyncio.wait_for(self._answers.get(), 20)


KEY = new_private_key(CHANCE)
REQUEST = build_node_sign_request(create_csr(KEY), Subject("w1", WORKER, "c"))


def test_crt38_crt39_a_real_signer_is_shown_the_newest_certificate(
    run: Any, tmp_path: Path
) -> None:
    async def script() -> None:
        async with server(tmp_path) as signer:
            node = Asking(signer)
            for chain, key in (papers_of("m1"), papers_of("m1")):
                node.tls.use(chain, key, ROOT.certificate)
                posted = await node.ask(REQUEST)
                assert matches_private_key(parse_sign_response(posted.status, posted.body), KEY)
                own = x509.load_pem_x509_certificate(chain)
                assert signer.shown[-1] == own.public_bytes(serialization.Encoding.DER)
            assert await node.ask(b"") == Posted(1), "it is there"

    run(script())


@pytest.mark.parametrize(
    ("trouble", "more", "why"),
    [
        ({"delay": 0.5}, {"timeout": 200 * MILLISECOND}, "timed out"),
        ({}, {"trust": FOREIGN}, "certificate verify failed"),
        ({}, {"url": "http://localhost"}, "invalid HTTP scheme"),
        ({}, {"url": "https://localhost:1"}, "onnect"),
        ({}, {"url": "https://"}, "no host"),
    ],
)
def test_crt38_a_slow_or_false_external_ca_is_an_error(
    run: Any, tmp_path: Path, trouble: Any, more: Any, why: str
) -> None:
    async def script() -> None:
        async with server(tmp_path) as signer:
            for name, value in trouble.items():
                setattr(signer, name, value)
            node = Asking(signer)
            node.tls.use(*papers_of("m1"), ROOT.certificate)
            posted = await node.ask(REQUEST, **more)
            assert why in posted.error
            assert posted.body == b""

    run(script())


def test_crt38_no_more_of_a_response_is_read_than_the_limit(run: Any, tmp_path: Path) -> None:
    async def script() -> None:
        async with server(tmp_path) as signer:
            signer.answer = b"A" * 1_000_000
            node = Asking(signer)
            node.tls.use(*papers_of("m1"), ROOT.certificate)
            assert (await node.ask(REQUEST)).body == b"A" * 4096

    run(script())
