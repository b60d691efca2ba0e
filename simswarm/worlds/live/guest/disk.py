"""The disk of a host: ext4 on a loop device, so that a power loss discards unsynced writes.

A host that cannot get a loop device falls back to a plain directory, which never loses writes.

Invariant: the kernel releases the loop device when the host exits, for whatever reason.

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
from simswarm.worlds.live.guest.subprocesses import run

LOOP_DEVICES = ("b 7:* rwm", "c 10:237 rwm")
"""Device cgroup rules that allow an unprivileged container to use loop devices."""
MAX_BYTES = 64 * 2**30
"""The maximum disk size. The image file is sparse, so only written data uses space."""
RELEASE_SECONDS = 30.0
"""The timeout for the kernel to release a lazily unmounted file system."""
_IMAGE = STATE / "disk.ext4"
_DOCKER_STATE_DIRECTORIES = ("containers", "network", "swarm", "volumes")
_ATTEMPTS = 50
_LOOP_CTL_GET_FREE = 0x4C82
_LOOP_CONFIGURE = 0x4C0A
_LO_FLAGS_AUTOCLEAR = 4
_LOOP_CONFIG = struct.Struct("=I56xI240x")
"""`struct loop_config`: the file's descriptor, and `lo_flags`."""
_SHUTDOWN = 0x8004587D
_WITHOUT_FLUSH = struct.pack("=I", 2)


class Disk:
    """The host's data disk: a file system mounted at `DISK` that can simulate a power loss."""

    def __init__(self) -> None:
        self.fallback_reason = ""
        """The reason for falling back to a plain directory; empty if there was no fallback."""
        self._device: Path | None = None
        self._has_lost_power = False

    async def prepare(self) -> None:
        """Create the disk, or mount it again after a power loss.

        Raises:
            Unavailable: The disk cannot be remounted.
        """
        if self._device is None and not self.fallback_reason:
            make_folder(DISK)
            try:
                await self._create_file_system()
            except OSError as error:
                self.fallback_reason = describe_os_error(error)
            except Unavailable as error:
                self.fallback_reason = error.message
        elif self._device is not None and self._has_lost_power:
            await run("umount", "--lazy", str(DISK))
            await _wait_until_released(self._device)
            await _mount_device(self._device)
            self._has_lost_power = False

    async def _create_file_system(self) -> None:
        size = min(MAX_BYTES, shutil.disk_usage(STATE).total)
        extended_options = "lazy_itable_init=1,lazy_journal_init=1,nodiscard"
        options = ("-q", "-m", "0", "-J", "size=32", "-O", "sparse_super2,^resize_inode")
        await run("mkfs.ext4", *options, "-E", extended_options, str(_IMAGE), f"{size // 1024}k")
        device, descriptor = _attach_loop_device(_IMAGE)
        try:
            await _mount_device(device)
        except Unavailable:
            os.close(descriptor)
            raise
        self._device = device  # The open descriptor keeps the device attached between mounts.

    def lose_power(self) -> None:
        """Discard all unsynced writes. The disk is unusable until the next `prepare`."""
        if self._device is not None and not self._has_lost_power:
            with _open_descriptor(DISK, os.O_RDONLY) as folder:
                fcntl.ioctl(folder, _SHUTDOWN, _WITHOUT_FLUSH)
            self._has_lost_power = True

    async def sync(self) -> None:
        """Flush all pending writes to durable storage."""
        if self._device is not None and not self._has_lost_power:
            await run("sync", "--file-system", str(DISK))

    async def erase(self) -> None:
        """Delete the node's state, containers and volumes, but not images. The host must be off."""
        await self.prepare()
        others = [path for path in DISK.iterdir() if path.name != "docker"]
        docker_paths = [DISK / "docker" / name for name in _DOCKER_STATE_DIRECTORIES]
        await run("rm", "-rf", *map(str, (*others, *docker_paths)))
        await self.sync()


def _attach_loop_device(file: Path) -> tuple[Path, int]:
    """Attach a file to a free loop device, and return the device's path and an open descriptor.

    The kernel detaches the device when its last user closes it.

    Raises:
        OSError: The host is not permitted to use loop devices, or the kernel is older than 5.8.
    """
    control_node = _create_device_node("loop-control", stat.S_IFCHR, 10, 237)
    with (
        _open_descriptor(control_node, os.O_RDWR) as control,
        _open_descriptor(file, os.O_RDWR) as backing,
    ):
        for _ in range(_ATTEMPTS):
            number = fcntl.ioctl(control, _LOOP_CTL_GET_FREE)
            major, minor = Path(f"/sys/block/loop{number}/dev").read_text().split(":")
            device = _create_device_node(f"loop{number}", stat.S_IFBLK, int(major), int(minor))
            descriptor = os.open(device, os.O_RDWR)
            try:
                config = _LOOP_CONFIG.pack(backing, _LO_FLAGS_AUTOCLEAR)
                fcntl.ioctl(descriptor, _LOOP_CONFIGURE, config)
            except OSError as error:
                os.close(descriptor)
                if error.errno != errno.EBUSY:  # EBUSY: another host took this device first.
                    raise
            else:
                return device, descriptor
    raise OSError(errno.EBUSY, "no loop device is free")


def _create_device_node(name: str, kind: int, major: int, minor: int) -> Path:
    """Create a device node and return its path; containers don't see devices added later."""
    path = Path("/dev", name)
    with contextlib.suppress(FileExistsError):
        os.mknod(path, kind | 0o600, os.makedev(major, minor))
    return path


async def _mount_device(device: Path) -> None:
    await run("mount", "-t", "ext4", "-o", "noinit_itable", str(device), str(DISK))


async def _wait_until_released(device: Path) -> None:
    """Wait until the kernel has released a block device.

    Mounting the device any sooner would reuse the file system that was shut down.
    """
    for _ in range(int(RELEASE_SECONDS / POLL_SECONDS)):
        with contextlib.suppress(OSError), _open_descriptor(device, os.O_RDONLY | os.O_EXCL):
            return
        await asyncio.sleep(POLL_SECONDS)
    raise Unavailable("the host's disk is still in use after the power loss")


@contextlib.contextmanager
def _open_descriptor(path: Path, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
