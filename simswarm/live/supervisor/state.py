"""A live swarm's folder: it names everything that was started, so that it can always be stopped.

    .simswarm/live/NAME/
        swarm.json          the swarm: its label, nodes and engine
        keeper.log          nodes that died and were restarted (`live/keeper.py`)
        journal.ndjson      one line before and after each start or end of a process
        nodes/m1/           config.json, disk/, trace.ndjson, log; `stopped` if it must stay down
        api.log             the log of the Engine API of `live env`
        sockets/            control sockets, and those of the Engine API

Invariants:
    I1. `swarm.json`, with the label of all containers, is on disk before anything starts.
    I2. The folder may have come with somebody else's project, so nothing in it is trusted before
        `load` has checked that it was created here. `swarm.json` holds no paths or process ids.
        The label is a digest of the folder's inode number: a rename keeps it, but a copy, a clone
        or a forgery can't have the label of another swarm.
    I3. The journal is only for people. On a full disk it lacks lines, but nothing depends on them.
    I4. Only one supervisor at a time starts and ends processes. It holds the folder's lock, which
        the system releases when the supervisor dies.

Not here: finding processes (`processes.py`), stopping a swarm (`takedown.py`).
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
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Literal

import msgspec

from simswarm.files.userfiles import appending, make_folder, remove_file, write_file
from simswarm.live.hosts.plan import HostPlan
from simswarm.live.supervisor.processes import keeper_processes, node_processes
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, NotFound
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.config import NodeConfig
from simswarm.worlds.live.control import ProcessConfig
from simswarm.worlds.live.node_process import DISK_FOLDER, STOPPED_FILE, TRACE_FILE

DEFAULT_ROOT = Path(".simswarm/live")
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,40}")
NODE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
"""A node's name is also the name of its folder and of its socket."""
NODE_NAME_HINT = "use at most 64 letters, digits, '-', '_' and '.'"
_TEMPORARY = re.compile(r"\.simswarm-[0-9a-f]+\.part")
"""The name of `swarm.json` while it is written."""

SwarmKind = Literal["simswarm", "docker"]
"""The code that runs as the nodes."""


class NodeRecord(Value, frozen=True):
    """A node in `swarm.json`, with the level of its trace."""

    node: NodeConfig
    level: str = "normal"


class SwarmRecord(Value, frozen=True, array_like=False):
    """The content of `swarm.json`."""

    name: str
    label: str
    """Unique: two swarms with the same name on one engine must not touch each other's
    containers.
    """
    engine: str
    nonce: str
    """Random digits in the label's digest, because inode numbers are used again."""
    hosts: HostPlan | None = None
    """None with the engine `none`, whose nodes are processes of this machine."""
    kind: SwarmKind = "simswarm"
    nodes: tuple[NodeRecord, ...] = ()
    origin: Instant = 0
    """CLOCK_MONOTONIC when the swarm was up; 0 before."""
    engine_version: str = ""
    """The version of Docker that the hosts run; empty without hosts."""


_encode = msgspec.json.Encoder().encode
_decoder = msgspec.json.Decoder(SwarmRecord)


class StateFolder:
    """The folder of one live swarm."""

    def __init__(self, name: str, root: Path = DEFAULT_ROOT) -> None:
        if not _NAME.fullmatch(name):
            raise InvalidSpec(f"invalid swarm name '{name}': use letters, digits, '-', '_' and '.'")
        self.name = name
        self.root = Path(os.path.realpath(root))
        self.path = self.root / name
        self.known: SwarmRecord | None = None
        """The swarm that was created or first found here; its folder may be gone by now."""
        # Links in a root that the user names are the user's own; the others may be a project's.
        self._not_links = [self.path]
        if root == DEFAULT_ROOT:
            self._not_links += [root.parent.absolute(), root.absolute()]

    @classmethod
    def current(cls) -> StateFolder:
        """Return the folder in which this process works, under the name that it has now."""
        folder = Path.cwd()
        return cls(folder.name, folder.parent)

    @property
    def exists(self) -> bool:
        """True if a swarm of this name was started and not taken down."""
        return os.path.lexists(self.path / "swarm.json")

    def create(
        self, engine: str, hosts: HostPlan | None = None, kind: SwarmKind = "simswarm"
    ) -> SwarmRecord:
        """Create the folder.

        Raises:
            FailedPrecondition: a swarm of this name already exists, or the way to it is a link.
        """
        self._refuse_linked_folder()
        make_folder(self.root)
        try:
            self.path.mkdir(mode=0o700)
        except FileExistsError:
            if not self.exists and any(self.path.iterdir()):
                message = f"{self.path} exists and is not a live swarm; choose another --name"
                raise FailedPrecondition(message) from None
            raise FailedPrecondition(
                f"a live swarm '{self.name}' exists already ({self.path}); take it down with "
                f"simswarm live down --name {self.name}"
            ) from None
        record = SwarmRecord(self.name, "", engine, os.urandom(16).hex(), hosts, kind)
        self.known = record = replace(record, label=self._label(record))
        self.save(record)
        (self.path / "sockets").mkdir(mode=0o700)
        return record

    def _label(self, record: SwarmRecord) -> str:
        """Return the only label that a swarm with this record can have in this folder."""
        # Not the device's number, which may change when the machine restarts.
        found = self.path.lstat()
        identity = _encode((found.st_uid, found.st_ino, record.name, record.engine, record.nonce))
        return f"{record.name}-{hashlib.sha256(identity).hexdigest()[:16]}"

    def save(self, record: SwarmRecord) -> None:
        """Write `swarm.json`, atomically and durably."""
        write_file(self.path / "swarm.json", _encode(record) + b"\n", private=True, durable=True)

    def load(self) -> SwarmRecord:
        """Read `swarm.json`, and check that it was created in this folder.

        Raises:
            NotFound: no such swarm.
            FailedPrecondition: the folder is a link, another user's, or not one that `create` made.
        """
        self._refuse_linked_folder()
        file = self.path / "swarm.json"
        try:
            if self.path.lstat().st_uid != os.getuid():
                raise FailedPrecondition(f"{self.path} belongs to another user")
            if not stat.S_ISREG(file.lstat().st_mode):
                raise self._foreign("swarm.json is not a regular file")
            record = _decoder.decode(file.read_bytes())
        except (FileNotFoundError, NotADirectoryError):
            raise NotFound(f"there is no live swarm '{self.name}' in {self.root}") from None
        except (msgspec.DecodeError, ValueError, RecursionError) as error:
            raise self._foreign(f"swarm.json: {error}") from None
        if not _NAME.fullmatch(record.name) or record.label != self._label(record):
            raise self._foreign("it was copied, cloned or edited")
        self.known = self.known or record
        return record

    def _refuse_linked_folder(self) -> None:
        for folder in self._not_links:
            if folder.is_symlink():
                raise FailedPrecondition(
                    f"{folder} is a link, which live commands don't follow; remove it, or name "
                    f"the real place of your live swarms with --dir"
                )

    def _foreign(self, reason: str) -> FailedPrecondition:
        return FailedPrecondition(
            f"{self.path} is not as `live up` left it ({reason}), so nothing was touched. Delete "
            f"the folder yourself; if a swarm is running from it, that ends the swarm too"
        )

    def refuse_special_files(self) -> None:
        """Check that nothing in the folder leads out of it, or blocks whoever opens it.

        Raises:
            FailedPrecondition: it contains a link, a pipe or a device.
        """
        for folder, folders, files in os.walk(self.path):
            for path in (Path(folder, name) for name in (*folders, *files)):
                with contextlib.suppress(FileNotFoundError):  # A node has just removed it.
                    kind = stat.S_IFMT(path.lstat().st_mode)
                    if kind not in (stat.S_IFREG, stat.S_IFDIR, stat.S_IFSOCK):
                        raise FailedPrecondition(f"{path} is a link, pipe or device; remove it")

    def process_config(self, record: SwarmRecord, node: NodeRecord) -> ProcessConfig:
        """Return the configuration of a node's process, with paths relative to this folder.

        Raises:
            InvalidSpec: the node's name can't be that of a file.
        """
        name = node.node.name
        folder = str(self._node_folder(name).relative_to(self.path))
        socket = f"sockets/{name}.sock"
        return ProcessConfig(record.label, node.node, folder, socket, record.engine, node.level)

    def _node_folder(self, name: str) -> Path:
        if not NODE_NAME.fullmatch(name):
            raise InvalidSpec(f"a live node can't be called '{name}': {NODE_NAME_HINT}")
        return self.path / "nodes" / name

    def node(self, name: str) -> Path:
        """Return a node's folder; create it if necessary, but not the swarm's own folder."""
        folder = self._node_folder(name)
        folder.parent.mkdir(exist_ok=True)
        folder.mkdir(exist_ok=True)
        return folder

    def config_file(self, name: str) -> Path:
        """Return the path of a node's configuration, which is in its process's command line."""
        return self._node_folder(name) / "config.json"

    def write_config(self, name: str, content: bytes) -> Path:
        """Write a node's configuration if it has changed; returns its path."""
        self.node(name)
        path = self.config_file(name)
        if not path.exists() or path.read_bytes() != content:
            write_file(path, content, private=True, durable=True)
        return path

    def mark_stopped(self, name: str, *, stopped: bool = True) -> None:
        """Record that a node must stay down, or that it may run again."""
        path = self._node_folder(name) / STOPPED_FILE
        if stopped:
            with contextlib.suppress(OSError):  # A full disk must not prevent stopping the node.
                appending(path).close()
        else:
            remove_file(path)

    def is_stopped(self, name: str) -> bool:
        """True if somebody has stopped this node, or taken down the swarm."""
        return not self.exists or (self._node_folder(name) / STOPPED_FILE).exists()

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
        return self._node_folder(name) / TRACE_FILE

    def disk_folder(self, name: str) -> Path:
        return self._node_folder(name) / DISK_FOLDER

    def note(self, **entry: Any) -> None:
        """Add a line to the journal; durable when this returns, if the disk allows it."""
        with contextlib.suppress(OSError), appending(self.path / "journal.ndjson") as file:
            file.write(_encode(entry) + b"\n")
            file.flush()
            os.fsync(file.fileno())

    def processes(self) -> dict[int, str]:
        """Return the process ids of this swarm's running nodes, with the nodes' names."""
        if self.known is None and not self.exists:
            return {}
        return node_processes((self.known or self.load()).label)

    def keepers(self) -> list[int]:
        """Return the process ids of this swarm's running keepers: one or none."""
        if self.known is None and not self.exists:
            return []
        return keeper_processes((self.known or self.load()).label)

    def delete(self) -> None:
        """Delete the folder, if it still is that of the `known` swarm. Links aren't followed.

        Raises:
            FailedPrecondition: see `load`.
            OSError: something can't be deleted.
        """
        record = self.known or self.load()
        if not os.path.lexists(self.path) or self._label(record) != record.label:
            return
        if self.exists and self.load().label != record.label:
            return  # A newer swarm's folder, which got the same inode number.
        shutil.rmtree(self.path, ignore_errors=True)
        if self.path.exists():  # A run that is under way has just written to its journal.
            shutil.rmtree(self.path)
        self._delete_empty_root()

    def delete_unfinished(self) -> bool:
        """Delete the folder if its supervisor died before `swarm.json` was there; else False."""
        self._refuse_linked_folder()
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
        """Return the names of all live swarms in a root folder."""
        if not root.exists():
            return []
        names = (path.parent.name for path in root.glob("*/swarm.json"))
        return sorted(filter(_NAME.fullmatch, names))
