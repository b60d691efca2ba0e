"""A live swarm's folder: it names everything that was started, so that it can always be stopped.

    .simswarm/live/NAME/
        swarm.json          the swarm: its label, nodes and engine
        keeper.log          nodes that died and were restarted (`runner/live_keeper.py`)
        journal.ndjson      one line before and after each start or end of a process
        nodes/m1/           config.json, disk/, trace.ndjson, log; `stopped` if it must stay down
        sockets ->          control sockets (elsewhere if this path is too long for a socket)

Invariants:
    I1. `swarm.json`, with the label of all containers, is on disk before anything starts.
    I2. A process is found by the path of its configuration in its command line, even if its
        supervisor was killed before it could record the start.
    I3. The journal is only for people. On a full disk it lacks lines, but nothing depends on them.
    I4. Only one supervisor at a time starts and ends processes. It holds the folder's lock, which
        the system releases when the supervisor dies.

Not here: stopping a swarm (`live/supervisor/takedown.py`).
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from simswarm.base.errors import FailedPrecondition, InvalidSpec, NotFound
from simswarm.base.time import Instant
from simswarm.base.values import Value
from simswarm.live.control import ProcessConfig
from simswarm.live.node_process import DISK_FOLDER, STOPPED_FILE, TRACE_FILE
from simswarm.userfiles import appending, make_folder, make_subfolder, remove_file, write_file

DEFAULT_ROOT = Path(".simswarm/live")
SOCKET_PATH_LIMIT = 100
"""In bytes; the address of a Unix socket has room for 108."""
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,40}")
MODULE = "simswarm.live.node_process"
KEEPER_MODULE = "simswarm.runner.live_keeper"


class SwarmRecord(Value, frozen=True):
    """The content of `swarm.json`."""

    name: str
    label: str
    """Unique: two swarms with the same name on one engine must not touch each other's
    containers.
    """
    engine: str
    sockets: str
    nodes: tuple[ProcessConfig, ...]
    created_by: int
    """The process id of the supervisor."""
    origin: Instant = 0
    """CLOCK_MONOTONIC when the swarm was up; 0 before."""


_encode = msgspec.json.Encoder().encode
_decoder = msgspec.json.Decoder(SwarmRecord)


class StateFolder:
    """The folder of one live swarm."""

    def __init__(self, name: str, root: Path = DEFAULT_ROOT) -> None:
        if not _NAME.fullmatch(name):
            raise InvalidSpec(f"invalid swarm name '{name}': use letters, digits, '-', '_' and '.'")
        self.name = name
        self.root = root.absolute()
        self.path = self.root / name

    @property
    def exists(self) -> bool:
        """True if a swarm of this name was started and not taken down."""
        return (self.path / "swarm.json").exists()

    def create(self, engine: str) -> SwarmRecord:
        """Create the folder.

        Raises:
            FailedPrecondition: a swarm of this name already exists.
        """
        make_folder(self.root)
        try:
            self.path.mkdir(mode=0o700)
        except FileExistsError:
            raise FailedPrecondition(
                f"a live swarm '{self.name}' exists already ({self.path}); take it down with "
                f"simswarm live down --name {self.name}"
            ) from None
        label = f"{self.name}-{os.urandom(4).hex()}"
        record = SwarmRecord(self.name, label, engine, self._socket_folder(), (), os.getpid())
        self.save(record)
        return record

    def _socket_folder(self) -> str:
        folder = self.path / "sockets"
        if len(os.fsencode(folder)) + 50 < SOCKET_PATH_LIMIT:
            folder.mkdir(mode=0o700)
            return str(folder)
        return tempfile.mkdtemp(prefix="simswarm-")

    def save(self, record: SwarmRecord) -> None:
        """Write `swarm.json`, atomically and durably."""
        write_file(self.path / "swarm.json", _encode(record) + b"\n", private=True, durable=True)

    def load(self) -> SwarmRecord:
        """Read `swarm.json`.

        Raises:
            NotFound: no such swarm.
            FailedPrecondition: the file can't be read, or belongs to another user. It names folders
                to delete and processes to end, so it must be trustworthy.
        """
        try:
            if self.path.lstat().st_uid != os.getuid():
                raise FailedPrecondition(f"{self.path} belongs to another user")
            return _decoder.decode((self.path / "swarm.json").read_bytes())
        except FileNotFoundError:
            raise NotFound(f"there is no live swarm '{self.name}' in {self.root}") from None
        except (msgspec.DecodeError, ValueError) as error:
            raise FailedPrecondition(f"{self.path}/swarm.json: {error}") from None

    def node(self, name: str) -> Path:
        """Return a node's folder; create it if necessary."""
        return make_subfolder(make_subfolder(self.path, "nodes"), name)

    def config_file(self, name: str) -> Path:
        """Return the path of a node's configuration, which is in its process's command line."""
        return self.path / "nodes" / name / "config.json"

    def write_config(self, name: str, content: bytes) -> Path:
        """Write a node's configuration if it has changed; returns its path."""
        self.node(name)
        path = self.config_file(name)
        if not path.exists() or path.read_bytes() != content:
            write_file(path, content, private=True, durable=True)
        return path

    def mark_stopped(self, name: str, *, stopped: bool = True) -> None:
        """Record that a node must stay down, or that it may run again."""
        path = self.path / "nodes" / name / STOPPED_FILE
        if stopped:
            with contextlib.suppress(OSError):  # A full disk must not prevent stopping the node.
                appending(path).close()
        else:
            remove_file(path)

    def is_stopped(self, name: str) -> bool:
        """True if somebody has stopped this node, or taken down the swarm."""
        return not self.exists or (self.path / "nodes" / name / STOPPED_FILE).exists()

    @contextlib.contextmanager
    def supervised(self, timeout: float = 0.0) -> Iterator[None]:
        """Hold the swarm's lock: only one supervisor can.

        Raises:
            FailedPrecondition: another supervisor still holds it after `timeout` seconds.
        """
        limit = time.monotonic() + timeout
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            while True:
                try:
                    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                except BlockingIOError:
                    if time.monotonic() >= limit:
                        message = f"the live swarm '{self.name}' is in use by another run"
                        raise FailedPrecondition(message) from None
                    time.sleep(0.05)
            yield
        finally:
            os.close(descriptor)

    def trace_file(self, name: str) -> Path:
        return self.path / "nodes" / name / TRACE_FILE

    def disk_folder(self, name: str) -> Path:
        return self.path / "nodes" / name / DISK_FOLDER

    def note(self, **entry: Any) -> None:
        """Add a line to the journal; durable when this returns, if the disk allows it."""
        with contextlib.suppress(OSError), appending(self.path / "journal.ndjson") as file:
            file.write(_encode(entry) + b"\n")
            file.flush()
            os.fsync(file.fileno())

    def processes(self) -> dict[int, str]:
        """Return the process ids of this swarm's running nodes, with the nodes' names."""
        folder = str(self.path / "nodes")
        found: dict[int, str] = {}
        for pid, argv in _command_lines():
            if MODULE in argv and argv[-1].startswith(folder + os.sep):
                found[pid] = Path(argv[-1]).parent.name
        return found

    def keepers(self) -> list[int]:
        """Return the process ids of this swarm's running keepers: one or none."""
        ending = [KEEPER_MODULE, str(self.path)]
        return [pid for pid, argv in _command_lines() if argv[-2:] == ending]

    def delete(self) -> None:
        """Delete the folder and the sockets."""
        if self.exists:
            shutil.rmtree(self.load().sockets, ignore_errors=True)
        shutil.rmtree(self.path, ignore_errors=True)
        for folder in (self.root, self.root.parent):
            if folder.name in ("live", ".simswarm"):
                try:
                    folder.rmdir()
                except OSError:
                    break  # The folder isn't empty.

    @staticmethod
    def all(root: Path = DEFAULT_ROOT) -> list[str]:
        """Return the names of all live swarms in a root folder."""
        if not root.exists():
            return []
        return sorted(path.parent.name for path in root.glob("*/swarm.json"))


def _command_lines() -> list[tuple[int, list[str]]]:
    """Return all visible processes with their command lines."""
    proc = Path("/proc")
    lines: list[tuple[int, list[str]]] = []
    if (proc / "self" / "cmdline").exists():
        for entry in proc.iterdir():
            if entry.name.isdigit():
                try:
                    argv = (entry / "cmdline").read_bytes().split(b"\0")
                except OSError:
                    continue  # It has ended in the meantime.
                if len(argv) > 1:
                    lines.append((int(entry.name), [os.fsdecode(word) for word in argv[:-1]]))
        return lines
    listed = subprocess.run(
        ["ps", "-axww", "-o", "pid=,command="], capture_output=True, text=True, check=True
    )
    for text in listed.stdout.splitlines():
        pid, _, command = text.strip().partition(" ")
        lines.append((int(pid), command.split()))
    return lines
