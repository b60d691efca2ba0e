"""Connects servers by TCP, with two connections to each peer and a thread for each."""

from __future__ import annotations

import socket
import socketserver
import threading
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from queue import Queue

from tools.foreign.server import Server

PORT = 7000
CONNECTIONS = 2
CONNECT_SECONDS = 2


def start(version: str, host: str, others: Sequence[str], folder: str) -> Server:
    """Start a member in threads of its own. Members are named by their hosts."""
    queues: dict[str, Queue[bytes]] = {other: Queue() for other in others}
    server = Server(
        version, host, others, Path(folder, "log"), lambda to, message: queues[to].put(message)
    )

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with suppress(OSError):
                for line in self.rfile:
                    sender, _, message = line.partition(b" ")
                    if message.endswith(b"\n"):
                        server.receive(sender.decode(), message)

    listener = socketserver.ThreadingTCPServer((host, PORT), Handler)
    threading.Thread(target=listener.serve_forever, daemon=True).start()
    for other in [*others] * CONNECTIONS:
        threading.Thread(target=_send, args=(host, other, queues[other]), daemon=True).start()
    return server


def _send(host: str, peer: str, queue: Queue[bytes]) -> None:
    while True:
        message = queue.get()
        with suppress(OSError), socket.create_connection((peer, PORT), CONNECT_SECONDS) as stream:
            while True:
                stream.sendall(b"%s %s\n" % (host.encode(), message))
                message = queue.get()
