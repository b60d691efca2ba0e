"""The state directory of a live swarm, which records enough to stop the swarm at any time.

    .simswarm/live/NAME/
        swarm.json          the swarm: its label, nodes and engine
        up                  an empty file, which is removed when the takedown begins
        watchdog.log        nodes that died and were restarted (`live/watchdog.py`)
        journal.ndjson      one line before and after each start or end of a process
        nodes/m1/           config.json, disk/, trace.ndjson, log; `stopped` if it must stay down
        api.log             the log of the Engine API of `live env`
        sockets/            control sockets, and those of the Engine API

Invariants:
    I1. `swarm.json`, with the label of all containers, is on disk before anything starts.
    I2. The directory may have come with a third-party project, so nothing in it is trusted before
        `load` has checked that it was created here. `swarm.json` holds no process ids, and no
        paths that are opened. The label is a digest of the directory's inode number: a rename keeps
        it, but a copy, a clone or a forgery can't have the label of another swarm.
    I3. The journal is only for debugging. A full disk drops lines, but nothing depends on them.
    I4. Only one supervisor at a time starts and ends processes. It holds the directory's lock,
        which the system releases when the supervisor dies.

Processes are found by `processes.py`, and a swarm is stopped by `takedown.py`.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import os
import re
import shutil
import stat
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import msgspec

from simswarm.files.userfiles import make_folder, open_for_append, remove_file, write_file
from simswarm.live.hosts.plan import HostPlan, SwarmKind
from simswarm.live.supervisor.processes import find_node_processes
from simswarm.quoting import quote
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, NotFound
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.worlds.live.control import ProcessConfig, StrategyFile
from simswarm.worlds.live.node_process import DISK_FOLDER, STOPPED_FILE, TRACE_FILE

DEFAULT_ROOT = Path(".simswarm/live")
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,40}")
NODE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
"""The pattern for valid node names, which are also used as directory and socket names."""
NODE_NAME_HINT = "use at most 64 letters, digits, '-', '_' and '.'"
_TEMPORARY = re.compile(r"\.simswarm-[0-9a-f]+\.part")
"""The name of `swarm.json` while it is written."""
_UP_FILE = "up"


class NodeRecord(Value, frozen=True):
    """A node in `swarm.json`, with the level of its trace."""

    node: NodeConfig
    level: str = "normal"


class SwarmRecord(Value, frozen=True, array_like=False):
    """The content of `swarm.json`."""

    name: str
    label: str
    """A unique label, which separates the containers of same-named swarms on one engine."""
    engine: str
    nonce: str
    """A random salt for the label's digest, because inode numbers are reused."""
    hosts: HostPlan | None = None
    """The assignment of hosts to machines; None with `--engine none`, where nodes run locally."""
    kind: SwarmKind = "simswarm"
    nodes: tuple[NodeRecord, ...] = ()
    origin: Instant = 0
    """The CLOCK_MONOTONIC time at which the swarm became ready; 0 until then."""
    engine_version: str = ""
    """The Docker Engine version of the hosts; empty with `--engine none`."""
    secrets: tuple[tuple[int, str], ...] = ()
    """The lengths and fingerprints of the scenarios' secrets, which `live watch` must mask."""
    strategy: StrategyFile | None = None
    """The user's placement function, which restarted nodes load too."""


_encode = msgspec.json.Encoder().encode
_decoder = msgspec.json.Decoder(SwarmRecord)


class StateFolder:
    """The state directory of one live swarm."""

    def __init__(self, name: str, root: Path = DEFAULT_ROOT) -> None:
        if not _NAME.fullmatch(name):
            raise InvalidSpec(f"invalid swarm name '{name}': use letters, digits, '-', '_' and '.'")
        self.name = name
        self.root = Path(os.path.realpath(root))
        self.path = self.root / name
        self.known: SwarmRecord | None = None
        """The swarm that was created or first found here; its directory may be gone by now."""
        # Links in a root that the user names are the user's own; the others may be a project's.
        self._not_links = [self.path]
        if root == DEFAULT_ROOT:
            self._not_links += [root.parent.absolute(), root.absolute()]

    @classmethod
    def current(cls) -> StateFolder:
        """Return the state directory that is this process's working directory."""
        folder = Path.cwd()
        return cls(folder.name, folder.parent)

    @property
    def exists(self) -> bool:
        """True if a swarm of this name was started and not taken down."""
        return os.path.lexists(self.path / "swarm.json")

    @property
    def down_command(self) -> str:
        """The command that removes this swarm."""
        is_default = self.root == Path(os.path.realpath(DEFAULT_ROOT))
        directory = "" if is_default else f" --dir {quote(self.root)}"
        return f"simswarm live down --name {self.name}{directory}"

    def create(
        self, engine: str, hosts: HostPlan | None = None, kind: SwarmKind = "simswarm"
    ) -> SwarmRecord:
        """Create the directory.

        Raises:
            FailedPrecondition: a swarm of this name already exists, or its path has a symlink.
        """
        self._refuse_symlinked_directory()
        make_folder(self.root)
        try:
            self.path.mkdir(mode=0o700)
        except FileExistsError:
            if not self.exists and any(self.path.iterdir()):
                message = f"{self.path} exists and is not a live swarm; choose another --name"
                raise FailedPrecondition(message) from None
            raise FailedPrecondition(
                f"a live swarm '{self.name}' already exists ({self.path}); take it down with "
                f"{self.down_command}"
            ) from None
        record = SwarmRecord(self.name, "", engine, os.urandom(16).hex(), hosts, kind)
        self.known = record = replace(record, label=self._compute_label(record))
        self.save(record)
        open_for_append(self.path / _UP_FILE, private=True).close()
        (self.path / "sockets").mkdir(mode=0o700)
        return record

    def _compute_label(self, record: SwarmRecord) -> str:
        """Compute the swarm's container label from its record and this directory's identity."""
        # Not the device's number, which may change when the machine restarts.
        found = self.path.lstat()
        identity = _encode((found.st_uid, found.st_ino, record.name, record.engine, record.nonce))
        return f"{record.name}-{hashlib.sha256(identity).hexdigest()[:16]}"

    def save(self, record: SwarmRecord) -> None:
        """Write `swarm.json`, atomically and durably."""
        write_file(self.path / "swarm.json", _encode(record) + b"\n", private=True, durable=True)

    def load(self) -> SwarmRecord:
        """Read `swarm.json`, and check that it was created in this directory.

        Raises:
            NotFound: no such swarm.
            FailedPrecondition: the directory is a link, another user's, or not one that `create`
                made.
        """
        self._refuse_symlinked_directory()
        file = self.path / "swarm.json"
        try:
            if self.path.lstat().st_uid != os.getuid():
                raise FailedPrecondition(f"{self.path} belongs to another user")
            if not stat.S_ISREG(file.lstat().st_mode):
                raise self._build_untrusted_error("swarm.json is not a regular file")
            record = _decoder.decode(file.read_bytes())
        except (FileNotFoundError, NotADirectoryError):
            message = f"there is no live swarm '{self.name}' in {self.root}"
            if others := self.all(self.root):
                message += f"; choose one with --name: {', '.join(others)}"
            raise NotFound(message) from None
        except (msgspec.DecodeError, ValueError, RecursionError) as error:
            raise self._build_untrusted_error(f"swarm.json: {error}") from None
        if not _NAME.fullmatch(record.name) or record.label != self._compute_label(record):
            raise self._build_untrusted_error("the directory was copied, cloned or edited")
        self.known = self.known or record
        return record

    def _refuse_symlinked_directory(self) -> None:
        for folder in self._not_links:
            if folder.is_symlink():
                raise FailedPrecondition(
                    f"{folder} is a symlink, which live commands don't follow; remove it, or pass "
                    f"the real path of your live swarm directory with --dir"
                )

    def _build_untrusted_error(self, reason: str) -> FailedPrecondition:
        return FailedPrecondition(
            f"{self.path} was modified after `live up` ({reason}), so nothing was touched. Delete "
            f"the directory manually; this also stops any swarm that is running from it"
        )

    def refuse_special_files(self) -> None:
        """Check that the directory has no file that could point outside it or block a reader.

        Raises:
            FailedPrecondition: it contains a link, a pipe or a device.
        """
        for folder, folders, files in os.walk(self.path):
            for path in (Path(folder, name) for name in (*folders, *files)):
                with contextlib.suppress(FileNotFoundError):  # A node has just removed it.
                    kind = stat.S_IFMT(path.lstat().st_mode)
                    if kind not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFSOCK):
                        raise FailedPrecondition(f"{path} is a symlink, pipe or device; remove it")

    def build_process_config(self, record: SwarmRecord, node: NodeRecord) -> ProcessConfig:
        """Return the configuration of a node's process, with paths relative to this directory.

        Raises:
            InvalidSpec: the node's name can't be that of a file.
        """
        name = node.node.name
        folder = str(self._get_node_directory(name).relative_to(self.path))
        socket = f"sockets/{name}.sock"
        return ProcessConfig(
            record.label,
            node.node,
            folder,
            socket,
            record.engine,
            node.level,
            strategy=record.strategy,
        )

    def _get_node_directory(self, name: str) -> Path:
        if not NODE_NAME.fullmatch(name):
            raise InvalidSpec(f"a live node can't be called '{name}': {NODE_NAME_HINT}")
        return self.path / "nodes" / name

    def node(self, name: str) -> Path:
        """Return a node's directory, creating it if needed. The swarm's directory must exist."""
        folder = self._get_node_directory(name)
        folder.parent.mkdir(exist_ok=True)
        folder.mkdir(exist_ok=True)
        return folder

    def write_config(self, name: str, content: bytes) -> Path:
        """Write a node's configuration if it has changed; return its path."""
        path = self.node(name) / "config.json"
        if not path.exists() or path.read_bytes() != content:
            write_file(path, content, private=True, durable=True)
        return path

    def mark_stopped(self, name: str, *, stopped: bool = True) -> None:
        """Set or clear the marker that prevents a node from being restarted."""
        path = self._get_node_directory(name) / STOPPED_FILE
        if stopped:
            with contextlib.suppress(OSError):  # A full disk must not prevent stopping the node.
                open_for_append(path).close()
        else:
            remove_file(path)

    def is_stopped(self, name: str) -> bool:
        """Return True if the node was stopped deliberately, or the swarm was taken down."""
        return not self.exists or (self._get_node_directory(name) / STOPPED_FILE).exists()

    def mark_down(self) -> None:
        """Record that the takedown begins, unless the directory is no longer this swarm's."""
        with contextlib.suppress(NotFound, FailedPrecondition, OSError):
            if (self.known or self.load()).label == self.load().label:
                remove_file(self.path / _UP_FILE)

    @contextlib.contextmanager
    def detect_takedown(self) -> Iterator[Callable[[], bool]]:
        """Yield a function that returns True once the swarm's takedown has begun."""
        # The path could be renamed, or reused by a new swarm.
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            yield lambda: not os.access(_UP_FILE, os.F_OK, dir_fd=descriptor)
        finally:
            os.close(descriptor)

    @contextlib.contextmanager
    def supervised(self, timeout: float = 0.0) -> Iterator[None]:
        """Hold the exclusive lock that allows only one supervisor per swarm.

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
        return self._get_node_directory(name) / TRACE_FILE

    def disk_folder(self, name: str) -> Path:
        return self._get_node_directory(name) / DISK_FOLDER

    def note(self, **entry: Any) -> None:
        """Append an entry to the journal and fsync it, ignoring I/O errors."""
        with contextlib.suppress(OSError), open_for_append(self.path / "journal.ndjson") as file:
            file.write(_encode(entry) + b"\n")
            file.flush()
            os.fsync(file.fileno())

    def processes(self) -> dict[int, str]:
        """Return the process ids of this swarm's running nodes, with the nodes' names."""
        if self.known is None and not self.exists:
            return {}
        return find_node_processes((self.known or self.load()).label)

    def delete(self) -> None:
        """Delete the state directory, unless it now belongs to a different swarm.

        Symbolic links aren't followed.

        Raises:
            FailedPrecondition: see `load`.
            OSError: something can't be deleted.
        """
        record = self.known or self.load()
        if not os.path.lexists(self.path) or self._compute_label(record) != record.label:
            return
        if self.exists and self.load().label != record.label:
            return  # A newer swarm's directory, which got the same inode number.
        shutil.rmtree(self.path, ignore_errors=True)
        if self.path.exists():  # A run that is in progress has just written to its journal.
            shutil.rmtree(self.path)
        self._delete_empty_root()

    def delete_unfinished(self) -> bool:
        """Delete a directory whose creator died before writing `swarm.json`; return True if so."""
        self._refuse_symlinked_directory()
        if self.exists or not self.path.is_dir():
            return False
        found = list(self.path.iterdir())
        if not all(_TEMPORARY.fullmatch(path.name) for path in found):
            return False
        for path in found:
            remove_file(path)
        self.path.rmdir()
        self._delete_empty_root()
        return True

    def _delete_empty_root(self) -> None:
        if self.root.parts[-2:] == DEFAULT_ROOT.parts:
            with contextlib.suppress(OSError):  # It isn't empty.
                self.root.rmdir()
                self.root.parent.rmdir()

    @staticmethod
    def all(root: Path = DEFAULT_ROOT) -> list[str]:
        """Return the names of all live swarms in a root directory."""
        if not root.exists():
            return []
        names = (path.parent.name for path in root.glob("*/swarm.json"))
        return sorted(filter(_NAME.fullmatch, names))
