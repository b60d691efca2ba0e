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
from simswarm.serve.app import EngineApp, Target, is_loopback, is_steering
from simswarm.serve.daemons import Engines
from simswarm.serve.listener import BACKLOG, IDLE_SECONDS, Listener, http_config
from simswarm.serve.refusals import RefusingSocket
from simswarm.serve.request import ApiRequest, json_response
from simswarm.serve.session import Session
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.pki.certificates import host_names_of
from simswarm.worlds.live.admission import open_files_limit
from simswarm.worlds.live.listeners import ConnectionLimit

FORK_LIMIT = 16
MAX_CONNECTIONS = 1024
"""On all Unix sockets together, and as many on TCP; fewer if file descriptors are scarce."""
CHECK_SECONDS = 0.1
"""The time after which the sockets follow a change that no steering request has caused."""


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
    allowed_names: tuple[str, ...] = ()
    """Further names in `Host` and `Origin` over TCP, in lower case."""

    def __post_init__(self) -> None:
        if self.tcp is not None and self.tls is None and not is_loopback(self.tcp[0]):
            hint = "use 127.0.0.1, or give --tls-cert, --tls-key and --tls-ca"
            raise FailedPrecondition(f"without TLS, --tcp takes only a loopback address: {hint}")


def steering_socket(main: Path) -> Path:
    """Return the socket beside a main one that no fault closes."""
    return main.with_suffix(".steering" if main.suffix == ".ctl" else ".ctl")


def node_socket(folder: Path, node: str) -> Path:
    """Return the socket of a node."""
    return folder / f"{quote(node, safe='')}.sock"


def raise_open_files_limit() -> None:
    """Allow this process as many sockets as a large swarm has."""
    with suppress(ValueError, OSError):
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


class Server:
    """The sockets of a session and of its forks."""

    def __init__(self, session: Session, addresses: Addresses) -> None:
        self.engines, self._addresses = Engines(session), addresses
        self._targets: dict[str, Target] = {}
        """By the path of a Unix socket; `tcp` for TCP."""
        self._app = EngineApp(self._targets, {"POST /simswarm/fork": self._fork}, self._update)
        self._config = http_config(self._app)
        self._listeners: dict[str, Listener] = {}
        self._refusing: dict[str, RefusingSocket] = {}
        self._updating = asyncio.Lock()
        self._clocks: list[asyncio.Task[None]] = []
        self._cleanup = ExitStack()
        limit = min(MAX_CONNECTIONS, open_files_limit() // 4)
        # Separate, so that other users on TCP can't take the place of the owner's connections.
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
        """End `serve`. Call this in its event loop."""
        self._stopping.set()

    async def serve(self, on_ready: Callable[[], None]) -> None:
        """Serve until `stop`; raise the error of a simulation, or `OSError` as `run` does."""
        self._clocks.append(asyncio.create_task(self.engines.session.run()))
        stopping = asyncio.create_task(self._stopping.wait())
        with self._cleanup:
            self._cleanup.callback(stopping.cancel)
            try:
                await self._start()
                on_ready()
                while not stopping.done():
                    await self._update()
                    ended, _ = await asyncio.wait(
                        [*self._clocks, stopping],
                        timeout=CHECK_SECONDS,
                        return_when=asyncio.FIRST_COMPLETED,
                    )
                    for task in ended:
                        task.result()
            finally:
                self.has_ended = True
                self.count_refusals()
                for listener in self._listeners.values():
                    listener.close()
                for clock in self._clocks:
                    clock.cancel()
                await asyncio.sleep(0)  # the connections close in the next round

    async def _start(self) -> None:
        addresses = self._addresses
        if addresses.tcp is not None:
            self._targets["tcp"] = Target(self.engines, allowed_names=addresses.allowed_names)
        self._add_nodes()
        self._add_main(addresses.socket, self.engines)
        await self._update()
        self.has_served = True

    def _add_main(self, path: Path, engines: Engines) -> None:
        self._targets[str(path)] = Target(engines)
        self._targets[str(steering_socket(path))] = Target(engines, is_for_steering=True)

    def _add_nodes(self) -> None:
        hosts, folder = self.engines.hosts, self._addresses.folder
        if folder is not None:
            for name in list(hosts)[self._nodes :]:
                self._targets[str(node_socket(folder, name))] = Target(self.engines, name)
        self._nodes = len(hosts)

    async def _update(self) -> None:
        """Close the sockets that refuse connections, and open all others."""
        async with self._updating:
            self._add_nodes()
            self.count_refusals()
            for address, target in list(self._targets.items()):
                if not (self.has_ended or target.is_refusing or address in self._listeners):
                    await self._open(address)
                elif address in self._listeners and target.is_refusing:
                    self._refuse(address, target.refusals)
                if address in self._refusing:
                    self._refusing[address].faults = target.refusals

    def count_refusals(self) -> None:
        """Update the hits of the `refuse` faults."""
        for refusing in self._refusing.values():
            refusing.count_hits()

    def _refuse(self, address: str, faults: Sequence[ActiveFault]) -> None:
        cut_requests = self._listeners.pop(address).close(spares=is_steering)
        if faults and address != "tcp":
            with suppress(OSError):  # the closed socket refuses clients all the same
                self._refusing[address] = RefusingSocket(self._bind(Path(address)))
        for fault in faults:
            fault.hits += cut_requests
            fault.has_unseen_hits |= address not in self._refusing

    async def _open(self, address: str) -> None:
        if address in self._refusing:
            self._refusing.pop(address).close()
        try:
            if address == "tcp":
                await self._open_tcp()
            else:
                listening = self._bind(Path(address))
                listening.listen(BACKLOG)
                self._listeners[address] = await Listener.start(listening, self._config)
        except OSError as error:
            if not self.has_served:
                raise
            del self._targets[address]
            logging.getLogger(__name__).warning("a socket can't be opened: %s", error)

    async def _open_tcp(self) -> None:
        tcp, tls, config = self._addresses.tcp, self._addresses.tls, self._config
        assert tcp is not None
        family = socket.AF_INET6 if ":" in tcp[0] else socket.AF_INET
        bound = socket.create_server((tcp[0], self.tcp_port or tcp[1]), family=family)
        listening = self._cleanup.enter_context(self._tcp_connections.apply_to(bound))
        listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.tcp_port = listening.getsockname()[1]
        if tls is not None:
            config = http_config(
                self._app,
                ssl_certfile=tls.certificate,
                ssl_keyfile=tls.key,
                ssl_ca_certs=str(tls.ca),
                ssl_cert_reqs=ssl.CERT_REQUIRED,
            )
            names = host_names_of(tls.certificate.read_bytes())
            self._targets["tcp"] = self._targets["tcp"]._replace(host_names=names)
        self._listeners["tcp"] = await Listener.start(listening, config)

    def _bind(self, path: Path) -> socket.socket:
        """Bind a Unix socket for its owner alone. Only a socket without a server is replaced."""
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
        self._add_main(path, Engines(session, state))
        await self._update()
        if str(path) not in self._listeners:
            raise ApiError(500, f"the socket {path} can't be opened")
        self._clocks.append(asyncio.create_task(session.run()))
        fork = {
            "socket": str(path.absolute()),
            "time": end / SECOND,
            "digest": session.world.digest,
        }
        return json_response(fork, 201)
