"""Start the process that serves a live swarm's Engine API, and name its sockets."""

from __future__ import annotations

import os
import signal
import socket
import time
from pathlib import Path

from simswarm.files.userfiles import appending
from simswarm.live.supervisor.local_node import SOCKET_PATH_LIMIT
from simswarm.live.supervisor.processes import API_MODULE, api_processes, start_process
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import is_running, left_running, send_signal
from simswarm.swarm.base.errors import FailedPrecondition, NotFound, Unavailable
from simswarm.worlds.live.container_settings import ALLOW_FLAG

LOG_FILE = "api.log"
START_SECONDS = 120.0
POLL_SECONDS = 0.05
_NO_FLAG = "--no-privileges"


def api_socket(node: str) -> Path:
    """Return the socket of a node's Engine API, relative to the swarm's folder."""
    return Path("sockets", f"{node}.docker")


def serve_api(folder: StateFolder, node: str, *, allow_privileges: bool) -> Path:
    """Return the socket of a node's Engine API; start its server unless that runs.

    Raises:
        NotFound: there is no such swarm or node.
        FailedPrecondition: the swarm has no hosts, or the path is too long for a socket.
        Unavailable: the server doesn't start.
    """
    record = folder.load()
    if record.hosts is None:
        raise FailedPrecondition(
            f"the live swarm '{folder.name}' has no engines (--engine none); "
            f"`simswarm serve` has an Engine API without any"
        )
    node = node or record.hosts.names[0]
    if node not in record.hosts.names:
        raise NotFound(f"there is no node {node}; the nodes are {', '.join(record.hosts.names)}")
    pid = _server(folder, record.label, ALLOW_FLAG if allow_privileges else _NO_FLAG)
    path = folder.path / api_socket(node)
    if len(os.fsencode(path)) > SOCKET_PATH_LIMIT:
        if not Path("/proc/self/cwd").exists():
            raise FailedPrecondition(f"{path} is too long for a socket: use a shorter --dir")
        path = Path(f"/proc/{pid}/cwd") / api_socket(node)
    limit = time.monotonic() + START_SECONDS
    while not _accepts(path):
        if not is_running(pid) or time.monotonic() > limit:
            raise Unavailable(f"the Engine API did not start: see {folder.path / LOG_FILE}")
        time.sleep(POLL_SECONDS)
    return path


def _server(folder: StateFolder, label: str, flag: str) -> int:
    """Return the process id of a server with this flag; one with the other flag is replaced."""
    for pid, its_flag in api_processes(label).items():
        if its_flag == flag:
            return pid
        send_signal(pid, signal.SIGKILL)
        while is_running(pid):
            time.sleep(POLL_SECONDS)
    with appending(folder.path / LOG_FILE, private=True) as log:
        server = start_process(API_MODULE, [flag], label, folder=folder.path, log=log.fileno())
    left_running.append(server)
    return server.pid


def _accepts(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(path)) == 0
