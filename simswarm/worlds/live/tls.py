"""Mutual TLS 1.3 for connections between live nodes.

    node ── its certificate ──> the node's port        OpenSSL rejects peers of other roots
    joiner ── no certificate ─> the next port          only for requesting a certificate

OpenSSL only accepts or rejects the handshake. Identities come from `pki.verify` alone, which checks
the chain in the first frame; this chain must begin with the certificate of the handshake.

Invariants:
    I1. A node without a certificate accepts no connections.
    I2. OpenSSL reads keys from files, but private keys are never written to them unencrypted.
    I3. A connection without traffic costs a few dozen KB, not the 300 KB that asyncio's own TLS
        allocates with the first byte (`TLSServerConnection`).

Source: swarmkit ca/config.go (NewServerTLSConfig, NewClientTLSConfig). There joiners use the same
port, and their permissions are checked for each call.
Frames and connections are implemented in `transport.py`, and permissions in `wire/access.py`.
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
import tempfile
from pathlib import Path
from typing import Any

from simswarm.swarm.pki.keys import encode_encrypted_key_pem

JOINERS_PORT = 1
"""The offset from a node's main port to its port for joining nodes."""
_CHUNK = 64 * 1024
_MAX_UNREAD = 256 * 1024
"""The maximum number of response bytes buffered for a peer that is not reading."""


class TLSContexts:
    """A node's certificate and trusted roots, as TLS contexts."""

    def __init__(self) -> None:
        self.chain = b""
        self.trust = b""
        self._key = b""
        self.for_members: ssl.SSLContext | None = None
        """The server context for swarm members, or None until this node has a certificate."""
        self.for_joiners: ssl.SSLContext | None = None
        self.client = _create_ssl_context(ssl.PROTOCOL_TLS_CLIENT)
        """The client context for this node's outgoing connections."""

    def use(self, chain: bytes, key: bytes, trust: bytes) -> None:
        """Use this certificate and these roots for new connections."""
        self.chain = chain
        self.trust = trust
        self._key = key
        self.client = _create_ssl_context(ssl.PROTOCOL_TLS_CLIENT)
        if trust:
            self.client.load_verify_locations(cadata=trust.decode("ascii"))
            self.client.verify_mode = ssl.CERT_REQUIRED
        if chain:
            members, joiners = (_create_ssl_context(ssl.PROTOCOL_TLS_SERVER) for _ in range(2))
            members.load_verify_locations(cadata=trust.decode("ascii"))
            members.verify_mode = ssl.CERT_REQUIRED
            for server in (members, joiners):
                server.num_tickets = 0  # TLS sessions are never resumed.
            _load_certificate_chain(chain, key, self.client, members, joiners)
            self.for_members = members
            self.for_joiners = joiners

    def create_external_client_context(self, trust: bytes) -> ssl.SSLContext:
        """Return a client context for external servers; it checks hostnames and allows TLS 1.2.

        Raises:
            ssl.SSLError: `trust` contains no valid root.
        """
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # This protocol checks the host name.
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.load_verify_locations(cadata=trust.decode("ascii"))
        if self.chain:
            _load_certificate_chain(self.chain, self._key, context)
        return context


def _create_ssl_context(protocol: int) -> ssl.SSLContext:
    context = ssl.SSLContext(protocol)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    # Nodes have ids instead of host names; `pki.verify` checks them.
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def _load_certificate_chain(chain: bytes, key: bytes, *contexts: ssl.SSLContext) -> None:
    """Load a certificate and key. `ssl` reads only files, so the key in the file is encrypted."""
    password = os.urandom(32).hex()
    file, name = tempfile.mkstemp(prefix="simswarm-")
    try:
        with os.fdopen(file, "wb") as stream:
            stream.write(encode_encrypted_key_pem(key, password.encode()) + chain)
        for context in contexts:
            context.load_cert_chain(name, password=password)
    finally:
        Path(name).unlink()


def get_peer_certificate(transport: Any) -> bytes | None:
    """Return the certificate with which the peer has authenticated, or None."""
    connection = transport.get_extra_info("ssl_object")
    certificate: bytes | None = connection.getpeercert(binary_form=True)
    return certificate


class TLSServerConnection(asyncio.Protocol):
    """The server side of a TLS connection.

    `reader` returns the peer's data, and raises `ssl.SSLError` if the handshake fails.
    """

    def __init__(self, context: ssl.SSLContext) -> None:
        self.reader = asyncio.StreamReader(_CHUNK)
        self._received = ssl.MemoryBIO()
        self._to_send = ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._received, self._to_send, server_side=True)
        self._is_open = False
        self._transport: asyncio.Transport | None = None

    async def serve(self, connection: socket.socket) -> None:
        """Take over a socket; the handshake runs in the background."""
        loop = asyncio.get_running_loop()
        await loop.connect_accepted_socket(lambda: self, connection)

    @property
    def certificate(self) -> bytes | None:
        """The certificate with which the peer has authenticated, or None."""
        return self._tls.getpeercert(binary_form=True)

    @property
    def subject(self) -> tuple[str, str]:
        """The node ID and role in the peer's certificate; empty strings if there is none."""
        certificate: Any = self._tls.getpeercert() or {}
        names = {kind: value for part in certificate.get("subject", ()) for kind, value in part}
        return names.get("commonName", ""), names.get("organizationalUnitName", "")

    def write(self, data: bytes) -> None:
        """Send data; abort the connection if the peer has left too much data unread."""
        if self._transport is None or self._transport.is_closing():
            return
        while data:
            data = data[self._tls.write(data) :]
        self._flush_encrypted_data()
        if self._transport.get_write_buffer_size() > _MAX_UNREAD:
            self._transport.abort()

    def abort(self) -> None:
        """Close the connection at once."""
        if self._transport is not None:
            self._transport.abort()

    # ── callbacks of asyncio ─────────────────────────────────────────────────────────────────

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self.reader.set_transport(transport)

    def data_received(self, data: bytes) -> None:
        """Decrypt received bytes."""
        self._received.write(data)
        try:
            if not self._is_open:
                self._tls.do_handshake()
                self._is_open = True
            while content := self._tls.read(_CHUNK):
                self.reader.feed_data(content)
            self.reader.feed_eof()
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            self.reader.set_exception(error)
        self._flush_encrypted_data()

    def _flush_encrypted_data(self) -> None:
        if self._transport is not None and self._to_send.pending:
            self._transport.write(self._to_send.read())

    def eof_received(self) -> None:
        self.reader.feed_eof()

    def connection_lost(self, error: Exception | None) -> None:
        if error is None:
            self.reader.feed_eof()
        else:
            self.reader.set_exception(error)
