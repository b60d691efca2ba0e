"""Listens on sockets with uvicorn, and runs a session and its forks behind them."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import resource
import signal
import socket
import ssl
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

import uvicorn
from starlette.responses import Response
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol

from simswarm.docker.api.errors import ApiError
from simswarm.runner.serve.app import EngineApp, Target, is_loopback
from simswarm.runner.serve.daemons import Engines
from simswarm.runner.serve.request import ApiRequest, json_response
from simswarm.runner.serve.session import Session
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.pki.certificates import host_names_of
from simswarm.userfiles import make_folder, remove_file
from simswarm.worlds.live.admission import open_files_limit
from simswarm.worlds.live.listeners import ConnectionLimit

FORK_LIMIT = 16
BACKLOG = 2048
MAX_CONNECTIONS = 1024
"""On all Unix sockets together, and as many on TCP; fewer if file descriptors are scarce."""
IDLE_SECONDS = 24 * 3600
"""Clients expect dockerd to keep idle connections open."""


class Tls(NamedTuple):
    """PEM files: the server's certificate and key, and the CA that signs those of clients."""

    certificate: Path
    key: Path
    ca: Path


@dataclass(frozen=True)
class Addresses:
    """The places to listen at."""

    socket: Path
    folder: Path | None = None
    """For one socket per node."""
    tcp: tuple[str, int] | None = None
    tls: Tls | None = None

    def __post_init__(self) -> None:
        if self.tcp is not None and self.tls is None and not is_loopback(self.tcp[0]):
            hint = "use 127.0.0.1, or give --tls-cert, --tls-key and --tls-ca"
            raise FailedPrecondition(f"without TLS, --tcp takes only a loopback address: {hint}")


class _Connection(H11Protocol):
    """An HTTP connection that a handler can take over, as `docker exec` requires."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.app_state = {"hijack": self._hijack}

    def _hijack(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        self.cycle.disconnected = True  # uvicorn then expects no response
        self.connections.discard(self)
        reader = asyncio.StreamReader()
        protocol = asyncio.StreamReaderProtocol(reader)
        self.transport.set_protocol(protocol)
        protocol.connection_made(self.transport)
        reader.feed_data(self.conn.trailing_data[0])
        self.flow.resume_reading()
        return reader, asyncio.StreamWriter(self.transport, protocol, reader, self.loop)


class Listener(uvicorn.Server):
    """One of several uvicorn servers in a process; signals are left to its owner."""

    def __init__(self, app: ASGIApp, **tls: Any) -> None:
        config = uvicorn.Config(
            app,
            http=_Connection,
            ws="none",
            lifespan="off",
            log_config=None,
            log_level="error",
            access_log=False,
            server_header=False,
            proxy_headers=False,
            timeout_keep_alive=IDLE_SECONDS,
            backlog=BACKLOG,
            **tls,
        )
        config.load()
        super().__init__(config)

    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        yield

    def stop(self) -> None:
        """End all connections at once: streams would never end by themselves."""
        self.should_exit = self.force_exit = True
        for connection in list(self.server_state.connections):
            connection.transport.abort()


def _raise_open_files_limit() -> None:
    with suppress(ValueError, OSError):  # a large swarm has more sockets than the usual limit
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


class Server:
    """The sockets of a session and of its forks."""

    def __init__(self, session: Session, addresses: Addresses) -> None:
        self._engines, self._addresses = Engines(session), addresses
        self._targets: dict[str, Target] = {}
        self._app = EngineApp(self._targets, {"POST /simswarm/fork": self._fork})
        self._listeners: dict[Listener, asyncio.Task[None]] = {}
        self._clocks: list[asyncio.Task[None]] = []
        self._cleanup = ExitStack()
        _raise_open_files_limit()
        limit = min(MAX_CONNECTIONS, open_files_limit() // 4)
        # Separate, so that other users on TCP can't take the place of the owner's connections.
        self._tcp_connections = ConnectionLimit(limit, IDLE_SECONDS)
        self._unix_connections = ConnectionLimit(limit, IDLE_SECONDS)
        self._forks = 0
        self._stopping = False
        self.tcp_port = 0
        self.has_served = False

    def run(self, on_ready: Callable[[], None]) -> None:
        """Serve until SIGINT, SIGTERM or SIGHUP.

        Raises:
            OSError: a socket can't be opened.
        """
        with self._cleanup, asyncio.Runner() as runner:
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
                    runner.get_loop().add_signal_handler(number, self._stop)
            runner.run(self._serve(on_ready))

    def _stop(self) -> None:
        self._stopping = True

    async def _serve(self, on_ready: Callable[[], None]) -> None:
        self._clocks.append(asyncio.create_task(self._engines.session.run()))
        try:
            self._open_tcp()
            self._open_nodes(0)
            nodes = len(self._engines.hosts)
            self._listen([self._bind(self._addresses.socket, Target(self._engines))])
            self.has_served = True
            on_ready()
            while not self._stopping:
                ended, _ = await asyncio.wait(
                    [*self._clocks, *self._listeners.values()], timeout=0.1
                )
                for task in ended:
                    task.result()  # raises the error of a simulation or listener
                try:
                    self._open_nodes(nodes)
                except OSError as error:
                    logging.getLogger(__name__).warning("a new node has no socket: %s", error)
                nodes = len(self._engines.hosts)
        finally:
            for listener in self._listeners:
                listener.stop()
            await asyncio.gather(*self._listeners.values(), return_exceptions=True)

    def _open_nodes(self, opened: int) -> None:
        """Open the sockets of all nodes but the first `opened`."""
        names, folder = list(self._engines.hosts), self._addresses.folder
        if folder is not None and names[opened:]:
            paths = {name: folder / f"{quote(name, safe='')}.sock" for name in names[opened:]}
            self._listen([self._bind(paths[name], Target(self._engines, name)) for name in paths])

    def _open_tcp(self) -> None:
        tcp, tls = self._addresses.tcp, self._addresses.tls
        if tcp is None:
            return
        family = socket.AF_INET6 if ":" in tcp[0] else socket.AF_INET
        listening = self._tcp_connections.apply_to(socket.create_server(tcp, family=family))
        self._cleanup.enter_context(listening)
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.tcp_port = listening.getsockname()[1]
        if tls is None:
            self._targets["tcp"] = Target(self._engines)
            self._listen([listening])
            return
        self._listen(
            [listening],
            ssl_certfile=tls.certificate,
            ssl_keyfile=tls.key,
            ssl_ca_certs=str(tls.ca),
            ssl_cert_reqs=ssl.CERT_REQUIRED,
        )
        self._targets["tcp"] = Target(
            self._engines, "", host_names_of(tls.certificate.read_bytes())
        )

    def _bind(self, path: Path, target: Target) -> socket.socket:
        """Open a Unix socket for its owner alone. Only a socket without a server is replaced."""
        make_folder(path.parent, private=True)
        listening = self._unix_connections.apply_to(socket.socket(socket.AF_UNIX))
        self._cleanup.enter_context(listening)
        try:
            with socket.socket(socket.AF_UNIX) as probe:
                if path.is_socket() and probe.connect_ex(str(path)) == errno.ECONNREFUSED:
                    remove_file(path)
            umask = os.umask(0o177)
            try:
                listening.bind(str(path))
            finally:
                os.umask(umask)
        except OSError as error:
            raise OSError(error.errno, error.strerror or str(error), str(path)) from None
        self._cleanup.callback(remove_file, path)
        listening.listen(BACKLOG)
        self._targets[str(path)] = target
        return listening

    def _listen(self, sockets: Sequence[socket.socket], **tls: Any) -> None:
        listener = Listener(self._app, **tls)
        self._listeners[listener] = asyncio.create_task(listener.serve(list(sockets)))

    async def _fork(self, request: ApiRequest) -> Response:
        """Repeat the session so far in a second simulation, and serve that on its own socket."""
        if self._forks == FORK_LIMIT:
            raise ApiError(
                409, f"a server has at most {FORK_LIMIT} forks; serve a recording instead"
            )
        self._forks += 1
        main = self._addresses.socket
        path = main.with_name(f"{main.stem}-fork{self._forks}.sock")
        end, state = request.session.now, deepcopy(request.engines.state)
        timestamps = deepcopy(request.session.timestamps)
        session = Session(request.session.recorded_scenario(), request.session.speed)
        session.waiting, session.timestamps = list(request.session.waiting), timestamps
        self._cleanup.callback(session.close)
        while session.now < end:
            session.runner.advance(min(end, session.now + SECOND))
            await asyncio.sleep(0)
        self._listen([self._bind(path, Target(Engines(session, state)))])
        self._clocks.append(asyncio.create_task(session.run()))
        fork = {
            "socket": str(path.absolute()),
            "time": end / SECOND,
            "digest": session.world.digest,
        }
        return json_response(fork, 201)
