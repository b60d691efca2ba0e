"""Start the process that serves a live swarm's Engine API, and name its sockets."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import time
from functools import partial
from pathlib import Path

from simswarm.files.userfiles import open_for_append
from simswarm.live.api.ports import OpenPort
from simswarm.live.hosts.engine_api import EngineAPI
from simswarm.live.supervisor.local_node import SOCKET_PATH_LIMIT, connect_to_socket
from simswarm.live.supervisor.processes import API_MODULE, find_api_processes, start_process
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import is_running, left_running, send_signal
from simswarm.swarm.base.errors import FailedPrecondition, NotFound, Unavailable
from simswarm.worlds.live.container_settings import ALLOW_FLAG

LOG_FILE = "api.log"
START_SECONDS = 120.0
POLL_SECONDS = 0.05
PORTS_PATH = "/simswarm/ports"
"""The server's own endpoint, which lists the ports that it has opened."""
_NO_FLAG = "--no-privileges"


def get_api_socket_path(node: str) -> Path:
    """Return the socket of a node's Engine API, relative to the swarm's directory."""
    return Path("sockets", f"{node}.docker")


def serve_api(folder: StateFolder, node: str, *, allow_privileges: bool) -> Path:
    """Return the socket of a node's Engine API; start the server if it isn't running.

    Raises:
        NotFound: there is no such swarm or node.
        FailedPrecondition: the swarm has no hosts, or the path is too long for a socket.
        Unavailable: the server doesn't start.
    """
    record = folder.load()
    if record.hosts is None:
        raise FailedPrecondition(
            f"the live swarm '{folder.name}' has no engines (--engine none); "
            f"`simswarm serve` provides a simulated Engine API"
        )
    node = node or record.hosts.names[0]
    if node not in record.hosts.names:
        raise NotFound(f"there is no node {node}; the nodes are {', '.join(record.hosts.names)}")
    pid = _ensure_api_server_running(
        folder, record.label, ALLOW_FLAG if allow_privileges else _NO_FLAG
    )
    path = folder.path / get_api_socket_path(node)
    if len(os.fsencode(path)) > SOCKET_PATH_LIMIT:
        if not Path("/proc/self/cwd").exists():
            raise FailedPrecondition(f"{path} is too long for a socket: use a shorter --dir")
        path = Path(f"/proc/{pid}/cwd") / get_api_socket_path(node)
    limit = time.monotonic() + START_SECONDS
    while not _is_socket_accepting_connections(path):
        if not is_running(pid) or time.monotonic() > limit:
            raise Unavailable(f"the Engine API did not start: see {folder.path / LOG_FILE}")
        time.sleep(POLL_SECONDS)
    return path


def fetch_open_ports(path: Path) -> list[OpenPort]:
    """Return the ports that the server with the socket `path` has opened on this machine."""
    api = EngineAPI(partial(connect_to_socket, path))
    return [OpenPort(*fields) for fields in asyncio.run(api.get(PORTS_PATH))]


def _ensure_api_server_running(folder: StateFolder, label: str, flag: str) -> int:
    """Return the PID of an API server with this flag, starting or replacing one if needed."""
    for pid, its_flag in find_api_processes(label).items():
        if its_flag == flag:
            return pid
        send_signal(pid, signal.SIGKILL)
        while is_running(pid):
            time.sleep(POLL_SECONDS)
    with open_for_append(folder.path / LOG_FILE, private=True) as log:
        server = start_process(API_MODULE, [flag], label, folder=folder.path, log=log.fileno())
    left_running.append(server)
    return server.pid


def _is_socket_accepting_connections(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(path)) == 0
