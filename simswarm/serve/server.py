"""Manages the sockets on which the simulated Docker Engine API is served."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import signal
import socket
import ssl
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from copy import deepcopy
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote

from starlette.responses import Response

from simswarm.docker.api.errors import ApiError
from simswarm.files.userfiles import make_folder, remove_file
from simswarm.serve.api_faults import ActiveFault
from simswarm.serve.app import EngineApp, SocketTarget, is_control_path, is_loopback
from simswarm.serve.daemons import Engines
from simswarm.serve.listener import BACKLOG, IDLE_SECONDS, Listener, build_http_config
from simswarm.serve.refusals import RefusingSocket
from simswarm.serve.request import ApiRequest, json_response
from simswarm.serve.session import Session
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.pki.certificates import list_host_names
from simswarm.worlds.live.listeners import ConnectionLimit
from simswarm.worlds.live.open_files import get_open_files_limit

FORK_LIMIT = 16
MAX_CONNECTIONS = 1024
"""The connection limit for all Unix sockets combined, and separately for TCP.

The effective limit is lower if the process has few file descriptors.
"""
SOCKET_SYNC_SECONDS = 0.1
"""The interval at which sockets are opened or closed to match node states and API faults."""


class Tls(NamedTuple):
    """The PEM files for mutual TLS: the server's certificate and key, and the client CA."""

    certificate: Path
    key: Path
    ca: Path


@dataclass(frozen=True)
class ListenAddresses:
    """The Unix socket paths and the TCP address on which a server listens."""

    socket: Path
    folder: Path | None = None
    """The directory for the per-node sockets, or None to create no such sockets."""
    tcp: tuple[str, int] | None = None
    tls: Tls | None = None
    allowed_names: tuple[str, ...] = ()
    """Additional lowercase host names to accept in `Host` and `Origin` headers over TCP."""

    def __post_init__(self) -> None:
        if self.tcp is not None and self.tls is None and not is_loopback(self.tcp[0]):
            hint = "use 127.0.0.1, or pass --tls-cert, --tls-key and --tls-ca"
            raise FailedPrecondition(f"without TLS, --tcp accepts only a loopback address: {hint}")


def control_socket(main: Path) -> Path:
    """Return the path of the simulation control socket, which faults never close."""
    return main.with_suffix(".control" if main.suffix == ".ctl" else ".ctl")


def node_socket(directory: Path, node: str) -> Path:
    """Return the path of a node's Unix socket."""
    return directory / f"{quote(node, safe='')}.sock"


class Server:
    """A Docker Engine API server for a simulated swarm and any copies (forks) of that swarm."""

    def __init__(self, session: Session, addresses: ListenAddresses) -> None:
        self.engines = Engines(session)
        self._addresses = addresses
        self._targets: dict[str, SocketTarget] = {}
        """The target of each socket, keyed by Unix socket path, or by `tcp` for TCP."""
        self._app = EngineApp(
            self._targets, {"POST /simswarm/fork": self._fork_session}, self._sync_sockets
        )
        self._config = build_http_config(self._app)
        self._listeners: dict[str, Listener] = {}
        self._refusing: dict[str, RefusingSocket] = {}
        self._updating = asyncio.Lock()
        self._clock_tasks: list[asyncio.Task[None]] = []
        self._cleanup = ExitStack()
        limit = min(MAX_CONNECTIONS, get_open_files_limit() // 4)
        # The limits are separate, so that TCP clients can't evict the owner's Unix connections.
        self._tcp_connections = ConnectionLimit(limit, IDLE_SECONDS)
        self._unix_connections = ConnectionLimit(limit, IDLE_SECONDS)
        self._forks = self._nodes = 0
        self._stopping = asyncio.Event()
        self.tcp_port = 0
        self.has_served = self.has_ended = False

    def run(self, on_ready: Callable[[], None]) -> None:
        """Serve until SIGINT, SIGTERM or SIGHUP.

        Raises:
            OSError: a socket can't be opened.
        """
        with asyncio.Runner() as runner:
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup
                    runner.get_loop().add_signal_handler(number, self.stop)
            runner.run(self.serve(on_ready))

    def stop(self) -> None:
        """Make `serve` return. This must be called from the server's event loop."""
        self._stopping.set()

    async def serve(self, on_ready: Callable[[], None]) -> None:
        """Serve until `stop` is called. Simulation errors and socket errors are propagated."""
        self._clock_tasks.append(asyncio.create_task(self.engines.session.run()))
        stopping = asyncio.create_task(self._stopping.wait())
        with self._cleanup:
            self._cleanup.callback(stopping.cancel)
            try:
                await self._start()
                on_ready()
                while not stopping.done():
                    await self._sync_sockets()
                    ended, _ = await asyncio.wait(
                        [*self._clock_tasks, stopping],
                        timeout=SOCKET_SYNC_SECONDS,
                        return_when=asyncio.FIRST_COMPLETED,
                    )
                    for task in ended:
                        task.result()
            finally:
                self.has_ended = True
                self.count_refusals()
                for listener in self._listeners.values():
                    listener.close()
                for clock in self._clock_tasks:
                    clock.cancel()
                await asyncio.sleep(0)  # Connections close in the next event loop iteration.

    async def _start(self) -> None:
        addresses = self._addresses
        if addresses.tcp is not None:
            self._targets["tcp"] = SocketTarget(self.engines, allowed_names=addresses.allowed_names)
        self._add_node_sockets()
        self._add_main_socket(addresses.socket, self.engines)
        await self._sync_sockets()
        self.has_served = True

    def _add_main_socket(self, path: Path, engines: Engines) -> None:
        self._targets[str(path)] = SocketTarget(engines)
        self._targets[str(control_socket(path))] = SocketTarget(engines, is_control_socket=True)

    def _add_node_sockets(self) -> None:
        hosts = self.engines.hosts
        directory = self._addresses.folder
        if directory is not None:
            for name in list(hosts)[self._nodes :]:
                self._targets[str(node_socket(directory, name))] = SocketTarget(self.engines, name)
        self._nodes = len(hosts)

    async def _sync_sockets(self) -> None:
        """Close the sockets of nodes that are down or have a `refuse` fault; open the rest."""
        async with self._updating:
            self._add_node_sockets()
            self.count_refusals()
            for address, target in list(self._targets.items()):
                if not (self.has_ended or target.is_refusing or address in self._listeners):
                    await self._open_socket(address)
                elif address in self._listeners and target.is_refusing:
                    self._refuse_connections(address, target.refusals)
                if address in self._refusing:
                    self._refusing[address].faults = target.refusals

    def count_refusals(self) -> None:
        """Add recent refused connection attempts to the hit counts of the `refuse` faults."""
        for refusing in self._refusing.values():
            refusing.count_hits()

    def _refuse_connections(self, address: str, faults: Sequence[ActiveFault]) -> None:
        cut_requests = self._listeners.pop(address).close(keep_open=is_control_path)
        if faults and address != "tcp":
            with suppress(OSError):  # Even if this fails, the closed socket refuses clients.
                self._refusing[address] = RefusingSocket(self._bind_unix_socket(Path(address)))
        for fault in faults:
            fault.hits += cut_requests
            fault.may_have_uncounted_hits |= address not in self._refusing

    async def _open_socket(self, address: str) -> None:
        if address in self._refusing:
            self._refusing.pop(address).close()
        try:
            if address == "tcp":
                await self._open_tcp()
            else:
                listening = self._bind_unix_socket(Path(address))
                listening.listen(BACKLOG)
                self._listeners[address] = await Listener.start(listening, self._config)
        except OSError as error:
            if not self.has_served:
                raise
            del self._targets[address]
            logging.getLogger(__name__).warning("failed to open a socket: %s", error)

    async def _open_tcp(self) -> None:
        tcp = self._addresses.tcp
        tls = self._addresses.tls
        config = self._config
        assert tcp is not None
        family = socket.AF_INET6 if ":" in tcp[0] else socket.AF_INET
        bound = socket.create_server((tcp[0], self.tcp_port or tcp[1]), family=family)
        listening = self._cleanup.enter_context(self._tcp_connections.apply_to(bound))
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.tcp_port = listening.getsockname()[1]
        if tls is not None:
            config = build_http_config(
                self._app,
                ssl_certfile=tls.certificate,
                ssl_keyfile=tls.key,
                ssl_ca_certs=str(tls.ca),
                ssl_cert_reqs=ssl.CERT_REQUIRED,
            )
            names = list_host_names(tls.certificate.read_bytes())
            self._targets["tcp"] = self._targets["tcp"]._replace(host_names=names)
        self._listeners["tcp"] = await Listener.start(listening, config)

    def _bind_unix_socket(self, path: Path) -> socket.socket:
        """Bind a Unix socket with mode 0600, replacing a stale socket file if there is one."""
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
        return listening

    async def _fork_session(self, request: ApiRequest) -> Response:
        """Replay the session so far in a new simulation, and serve the copy on its own socket."""
        if self._forks == FORK_LIMIT:
            raise ApiError(
                409, f"the limit of {FORK_LIMIT} forks has been reached; serve a recording instead"
            )
        self._forks += 1
        main = self._addresses.socket
        path = main.with_name(f"{main.stem}-fork{self._forks}.sock")
        end = request.session.now
        state = deepcopy(request.engines.state)
        timestamps = deepcopy(request.session.timestamps)
        session = Session(
            request.session.recorder.build_scenario(request.session.now), request.session.speed
        )
        session.waiting = list(request.session.waiting)
        session.timestamps = timestamps
        self._cleanup.callback(session.close)
        while session.now < end:
            session.runner.advance(min(end, session.now + SECOND))
            await asyncio.sleep(0)
        self._add_main_socket(path, Engines(session, state))
        await self._sync_sockets()
        if str(path) not in self._listeners:
            raise ApiError(500, f"failed to open the socket {path} for the fork")
        self._clock_tasks.append(asyncio.create_task(session.run()))
        fork = {
            "socket": str(path.absolute()),
            "time": end / SECOND,
            "digest": session.world.digest,
        }
        return json_response(fork, 201)
