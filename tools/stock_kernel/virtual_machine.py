"""Build and boot a virtual machine that runs nothing but a Docker engine.

It is emulated, because KVM is often missing or incomplete inside other virtual machines. It can't
reach any network. While it runs, every user of this machine can reach its engine on loopback.
"""

from __future__ import annotations

import contextlib
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).parent
IMAGE = "simswarm-stock-kernel"
BOOT_SECONDS = 1200
# With random addresses, QEMU would translate a program's code again for each of its processes.
_KERNEL_OPTIONS = (
    "root=/dev/vda rw console=ttyS0 quiet mitigations=off norandmaps systemd.service_watchdogs=0 "
    f"systemd.default_timeout_start_sec={BOOT_SECONDS}"
)
_MAKE_DISK = """
tar -c --one-file-system --exclude=./.dockerenv -C / . | tar -x -C /tree
# Loading the image takes seconds here, and many minutes under emulation.
dockerd --data-root=/tree/var/lib/docker --bridge=none --iptables=false --ip-forward=false \\
  --log-level=error &
timeout 120 sh -c 'until docker info >/dev/null 2>&1; do sleep 1; done'
docker load --quiet >&2
kill $!; wait
mke2fs -q -t ext4 -d /tree /out/disk.img 20G >&2
cp /boot/vmlinuz-* /out/kernel
cp /boot/initrd.img-* /out/initrd
chown --reference=/out /out/*
"""


def docker(*words: str) -> str:
    """Run a command of Docker's client, and return its output."""
    return subprocess.run(["docker", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def build_disk(folder: Path, image: str) -> None:
    """Write `disk.img`, `kernel` and `initrd`; the disk's engine has an image of the local one."""
    docker("build", "--quiet", "--tag", IMAGE, str(HERE))
    command = ["docker", "run", "--rm", "--interactive", "--network=none", "--cap-add=SYS_ADMIN"]
    command += ["--security-opt=apparmor=unconfined", "--volume=/tree", f"--volume={folder}:/out"]
    with subprocess.Popen(["docker", "save", image], stdout=subprocess.PIPE) as saving:
        subprocess.run([*command, IMAGE, "sh", "-ec", _MAKE_DISK], stdin=saving.stdout, check=True)


@contextlib.contextmanager
def booted(folder: Path) -> Iterator[str]:
    """Boot the disk in a directory, and yield its engine's `DOCKER_HOST`.

    Raises:
        RuntimeError: the engine doesn't respond.
    """
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    url, console = f"tcp://127.0.0.1:{port}", folder / "console.log"
    forward = f"hostfwd=tcp:127.0.0.1:{port}-10.0.2.15:2375"
    command = [
        *("qemu-system-x86_64", "-cpu", "max", "-smp", "2", "-m", "4G", "-display", "none"),
        *("-accel", "tcg,thread=multi,tb-size=2048"),
        *("-kernel", f"{folder}/kernel", "-initrd", f"{folder}/initrd"),
        *("-append", _KERNEL_OPTIONS),
        *("-drive", f"file={folder}/disk.img,format=raw,if=virtio,cache=unsafe"),
        *("-nic", f"user,model=virtio-net-pci,restrict=on,{forward}"),
        *("-serial", f"file:{console}"),
    ]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as qemu:
        try:
            limit = time.monotonic() + BOOT_SECONDS
            while not _answers(url):
                if qemu.poll() is not None or time.monotonic() > limit:
                    tail = console.read_text(errors="replace")[-2000:] if console.exists() else ""
                    raise RuntimeError(f"the virtual machine's engine doesn't respond\n{tail}")
                time.sleep(2)
            yield url
        finally:
            qemu.kill()


def _answers(url: str) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        asked = subprocess.run(["docker", "--host", url, "info"], capture_output=True, timeout=20)
        return asked.returncode == 0
    return False
