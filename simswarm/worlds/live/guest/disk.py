"""The disk of a host: ext4 on a loop device, so that a power loss forgets what wasn't synced.

A host that can't get a loop device has a plain folder, which loses nothing.

Invariant: the kernel releases the loop device when the host ends, however that happens.

Source: loop(4), and `EXT4_IOC_SHUTDOWN` in ioctl_xfs_goingdown(2).
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import os
import shutil
import stat
import struct
from collections.abc import Iterator
from pathlib import Path

from simswarm.files.userfiles import make_folder
from simswarm.swarm.base.errors import Unavailable, describe_os_error
from simswarm.worlds.live.guest.boot import DISK, POLL_SECONDS, STATE
from simswarm.worlds.live.guest.commands import run

LOOP_DEVICES = ("b 7:* rwm", "c 10:237 rwm")
"""The rules with which a container that isn't privileged may use loop devices."""
MAX_BYTES = 64 * 2**30
"""The size of the disk, unless the machine's is smaller. Only what is written takes room."""
RELEASE_SECONDS = 30.0
"""The time limit for the kernel to release a file system that nothing uses any more."""
_IMAGE = STATE / "disk.ext4"
_STATE_OF_DOCKER = ("containers", "network", "swarm", "volumes")
_ATTEMPTS = 50
_LOOP_CTL_GET_FREE, _LOOP_CONFIGURE, _LO_FLAGS_AUTOCLEAR = 0x4C82, 0x4C0A, 4
_LOOP_CONFIG = struct.Struct("=I56xI240x")
"""`struct loop_config`: the file's descriptor, and `lo_flags`."""
_SHUTDOWN, _WITHOUT_FLUSH = 0x8004587D, struct.pack("=I", 2)


class Disk:
    """The file system at `DISK`."""

    def __init__(self) -> None:
        self.obstacle = ""
        """The reason why it is a plain folder; empty if it can lose unsynced writes."""
        self._device: Path | None = None
        self._has_lost_power = False

    async def prepare(self) -> None:
        """Create the disk, or mount it again after a power loss.

        Raises:
            Unavailable: it can't be mounted again.
        """
        if self._device is None and not self.obstacle:
            make_folder(DISK)
            try:
                await self._create()
            except OSError as error:
                self.obstacle = describe_os_error(error)
            except Unavailable as error:
                self.obstacle = error.message
        elif self._device is not None and self._has_lost_power:
            await run("umount", "--lazy", str(DISK))
            await _wait_until_released(self._device)
            await _mount(self._device)
            self._has_lost_power = False

    async def _create(self) -> None:
        size = min(MAX_BYTES, shutil.disk_usage(STATE).total)
        lazily = "lazy_itable_init=1,lazy_journal_init=1,nodiscard"
        options = ("-q", "-m", "0", "-J", "size=32", "-O", "sparse_super2,^resize_inode")
        await run("mkfs.ext4", *options, "-E", lazily, str(_IMAGE), f"{size // 1024}k")
        device, descriptor = _attach(_IMAGE)
        try:
            await _mount(device)
        except Unavailable:
            os.close(descriptor)
            raise
        self._device = device  # The descriptor stays open: it keeps the device between mounts.

    def lose_power(self) -> None:
        """Forget all writes that aren't durable. Nothing can be used until the next `prepare`."""
        if self._device is not None and not self._has_lost_power:
            with _opened(DISK, os.O_RDONLY) as folder:
                fcntl.ioctl(folder, _SHUTDOWN, _WITHOUT_FLUSH)
            self._has_lost_power = True

    async def sync(self) -> None:
        """Make all writes so far durable."""
        if self._device is not None and not self._has_lost_power:
            await run("sync", "--file-system", str(DISK))

    async def erase(self) -> None:
        """Delete the node's state, containers and volumes; images stay. No boot may be running."""
        await self.prepare()
        others = [path for path in DISK.iterdir() if path.name != "docker"]
        of_docker = [DISK / "docker" / name for name in _STATE_OF_DOCKER]
        await run("rm", "-rf", *map(str, (*others, *of_docker)))
        await self.sync()


def _attach(file: Path) -> tuple[Path, int]:
    """Return a loop device for a file, and a descriptor of it. It is released with its last user.

    Raises:
        OSError: the host may not use loop devices, or the kernel is older than 5.8.
    """
    control_node = _device_node("loop-control", stat.S_IFCHR, 10, 237)
    with _opened(control_node, os.O_RDWR) as control, _opened(file, os.O_RDWR) as backing:
        for _ in range(_ATTEMPTS):
            number = fcntl.ioctl(control, _LOOP_CTL_GET_FREE)
            major, minor = Path(f"/sys/block/loop{number}/dev").read_text().split(":")
            device = _device_node(f"loop{number}", stat.S_IFBLK, int(major), int(minor))
            descriptor = os.open(device, os.O_RDWR)
            try:
                config = _LOOP_CONFIG.pack(backing, _LO_FLAGS_AUTOCLEAR)
                fcntl.ioctl(descriptor, _LOOP_CONFIGURE, config)
            except OSError as error:
                os.close(descriptor)
                if error.errno != errno.EBUSY:  # Otherwise another host was faster.
                    raise
            else:
                return device, descriptor
    raise OSError(errno.EBUSY, "no loop device is free")


def _device_node(name: str, kind: int, major: int, minor: int) -> Path:
    """Return the path of a device; a container has none that appeared after its start."""
    path = Path("/dev", name)
    with contextlib.suppress(FileExistsError):
        os.mknod(path, kind | 0o600, os.makedev(major, minor))
    return path


async def _mount(device: Path) -> None:
    await run("mount", "-t", "ext4", "-o", "noinit_itable", str(device), str(DISK))


async def _wait_until_released(device: Path) -> None:
    """Wait until no file system is on a device; a mount before that would get the dead one."""
    for _ in range(int(RELEASE_SECONDS / POLL_SECONDS)):
        with contextlib.suppress(OSError), _opened(device, os.O_RDONLY | os.O_EXCL):
            return
        await asyncio.sleep(POLL_SECONDS)
    raise Unavailable("its disk is still in use after the power loss")


@contextlib.contextmanager
def _opened(path: Path, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
