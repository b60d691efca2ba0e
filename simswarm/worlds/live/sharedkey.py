"""A secret key that only the processes of one live swarm share.

It is stored beside their control sockets, in a folder that only its owner can enter. It has two
uses: a connection proves that it may use a reserved slot, before anything expensive is done for it
(`live/admission.py`); and a datagram proves that it comes from the swarm.

The key only decides which connections are served first. Identities and permissions depend on
certificates (`live/tls.py`, `pki/verify.py`).
"""

from __future__ import annotations

import fcntl
import hmac
import os
from pathlib import Path

from simswarm.files.userfiles import appending

KEY_FILE = "key"
KEY_BYTES = 32
MAC_BYTES = 16

Endpoint = tuple[str, int]
"""Host and port."""


def shared_key(path: Path) -> bytes:
    """Read the swarm's key; the first process generates it.

    Raises:
        OSError: the file can't be used.
    """
    with appending(path, private=True) as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # Released when the file is closed.
        file.seek(0)
        key = file.read()
        if len(key) != KEY_BYTES:
            key = os.urandom(KEY_BYTES)
            file.truncate(0)
            file.write(key)
        return key


def mac(key: bytes, content: bytes) -> bytes:
    """Return the message authentication code of this content."""
    return hmac.digest(key, content, "sha256")[:MAC_BYTES]


def connection_proof(key: bytes, client: Endpoint, server: Endpoint) -> str:
    """Return the server name that a client of this swarm uses in its TLS hello.

    It is valid for one pair of endpoints only, so an observer can't use it for another connection.
    """
    return mac(key, f"{client[0]}:{client[1]} {server[0]}:{server[1]}".encode()).hex()
