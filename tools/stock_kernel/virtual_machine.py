"""Build and boot a virtual machine that runs nothing but a Docker engine.

It is emulated, because KVM is often missing or incomplete inside other virtual machines. It can't
reach any network. While it runs, every user of this machine can reach its engine on loopback.
"""

from __future__ import annotations

import contextlib
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

HERE = Path(__file__).parent
IMAGE = "simswarm-stock-kernel"
BOOT_SECONDS = 1200
# With random addresses, QEMU would translate a program's code again for each of its processes.
_COMMON_KERNEL_OPTIONS = "console=ttyS0 quiet mitigations=off norandmaps"
_KERNEL_OPTIONS = (
    f"root=/dev/vda rw systemd.service_watchdogs=0 systemd.default_timeout_start_sec={BOOT_SECONDS}"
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
def emulate(
    folder: Path, qemu_options: Sequence[str], kernel_options: str
) -> Iterator[subprocess.Popen[bytes]]:
    """Run QEMU on a directory's `disk.img`, `kernel` and `initrd`, with its output piped."""
    command = [
        *("qemu-system-x86_64", "-m", "4G", "-display", "none"),
        *("-kernel", f"{folder}/kernel", "-initrd", f"{folder}/initrd"),
        *("-append", f"{_COMMON_KERNEL_OPTIONS} {kernel_options}"),
        *("-drive", f"file={folder}/disk.img,format=raw,if=virtio,cache=unsafe"),
        *("-serial", f"file:{folder}/console.log"),
        *qemu_options,
    ]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as qemu:
        try:
            yield qemu
        finally:
            qemu.kill()


def read_console(folder: Path) -> str:
    """Return the last output on the console of the machine in a directory."""
    console = folder / "console.log"
    return console.read_text(errors="replace")[-5000:] if console.exists() else ""


@contextlib.contextmanager
def booted(folder: Path) -> Iterator[str]:
    """Boot the disk in a directory, and yield its engine's `DOCKER_HOST`.

    Raises:
        RuntimeError: the engine doesn't respond.
    """
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    url = f"tcp://127.0.0.1:{port}"
    forward = f"hostfwd=tcp:127.0.0.1:{port}-10.0.2.15:2375"
    options = [
        *("-cpu", "max", "-smp", "2", "-accel", "tcg,thread=multi,tb-size=2048"),
        *("-nic", f"user,model=virtio-net-pci,restrict=on,{forward}"),
    ]
    with emulate(folder, options, _KERNEL_OPTIONS) as qemu:
        limit = time.monotonic() + BOOT_SECONDS
        while not _answers(url):
            if qemu.poll() is not None or time.monotonic() > limit:
                console = read_console(folder)
                raise RuntimeError(f"the virtual machine's engine doesn't respond\n{console}")
            time.sleep(2)
        yield url


def _answers(url: str) -> bool:
    with contextlib.suppress(subprocess.TimeoutExpired):
        asked = subprocess.run(["docker", "--host", url, "info"], capture_output=True, timeout=20)
        return asked.returncode == 0
    return False
