"""A secret key that only the processes of one live swarm share.

The key is stored next to their control sockets, in a directory that only its owner can access. It
lets a connection claim a reserved slot before the expensive TLS handshake (`admission.py`), and it
authenticates datagrams as coming from the swarm.

The key only decides which connections are served first. Identities and permissions depend on
certificates (`live/tls.py`, `pki/verify.py`).
"""

from __future__ import annotations

import fcntl
import hmac
import os
from pathlib import Path

from simswarm.files.userfiles import open_for_append

KEY_FILE = "key"
KEY_BYTES = 32
MAC_BYTES = 16

Endpoint = tuple[str, int]
"""Host and port."""


def load_or_create_shared_key(path: Path) -> bytes:
    """Read the swarm's key; the first process generates it.

    Raises:
        OSError: the file can't be used.
    """
    with open_for_append(path, private=True) as file:
        fcntl.flock(file, fcntl.LOCK_EX)  # Released when the file is closed.
        file.seek(0)
        key = file.read()
        if len(key) != KEY_BYTES:
            key = os.urandom(KEY_BYTES)
            file.truncate(0)
            file.write(key)
        return key


def compute_mac(key: bytes, content: bytes) -> bytes:
    """Return the message authentication code of this content."""
    return hmac.digest(key, content, "sha256")[:MAC_BYTES]


def compute_connection_proof(key: bytes, client: Endpoint, server: Endpoint) -> str:
    """Return a MAC of both endpoints, which a client sends as TLS SNI to prove it has the key.

    It is valid for one pair of endpoints only, so an observer can't use it for another connection.
    """
    return compute_mac(key, f"{client[0]}:{client[1]} {server[0]}:{server[1]}".encode()).hex()
