"""Build and boot a virtual machine like a user's: a stock Debian with Docker and simswarm.

It is emulated, because KVM is often missing or incomplete inside other virtual machines. Its clock
counts instructions, so timeouts behave as on one slow CPU. It can't reach any network.
"""

from __future__ import annotations

import contextlib
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.origin import ROOT

HERE = Path(__file__).parent
IMAGE = "simswarm-stock-kernel"
USER = "me"
"""The account that runs simswarm. It is in the group `docker`."""
BOOT_SECONDS = 1200
_COMMON_QEMU_OPTIONS = (
    *("-m", "4G", "-nodefaults", "-display", "none", "-snapshot", "-rtc", "clock=vm"),
    *("-cpu", "Nehalem,+aes,+pclmulqdq,+rdrand", "-accel", "tcg,tb-size=1024"),
)
# With random addresses, QEMU would translate a program's code again for each of its processes.
_COMMON_KERNEL_OPTIONS = (
    "console=ttyS0 quiet mitigations=off norandmaps nowatchdog init_on_alloc=0 tsc=reliable"
)


@dataclass(frozen=True)
class VirtualMachine:
    """The SSH login to a running machine."""

    key: Path
    port: int

    def build_command(self, user: str, script: str) -> list[str]:
        """Return the command line that runs a shell script in the machine."""
        return [
            *("ssh", "-F", "none", "-i", str(self.key), "-p", str(self.port)),
            *("-oBatchMode=yes", "-oIdentitiesOnly=yes", "-oConnectTimeout=120"),
            *("-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=error"),
            f"{user}@127.0.0.1",
            script,
        ]

    def run_as_root(self, script: str) -> str:
        """Run a shell script that must succeed, and return its output."""
        command = self.build_command("root", f"set -e\n{script}")
        return subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True)


def docker(*words: str) -> str:
    """Run a command of Docker's client, and return its output."""
    return subprocess.run(["docker", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def build_disk(folder: Path, host_image: str) -> None:
    """Write `disk.img`, `kernel`, `initrd` and the SSH `key`.

    The disk has the simswarm of this checkout, and its engine has `host_image` of the local one.
    """
    context = shutil.copytree(HERE / "disk", folder / "context")
    ignore = shutil.ignore_patterns("__pycache__")
    for name in ("simswarm", "scenarios"):
        shutil.copytree(ROOT / name, context / "clone" / name, ignore=ignore)
    for name in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, context / "clone")
    docker("build", "--quiet", f"--tag={IMAGE}", f"--build-arg=HOST={host_image}", str(context))
    command = ["docker", "run", "--rm", "--interactive", "--network=none", "--cap-add=SYS_ADMIN"]
    command += ["--security-opt=apparmor=unconfined", "--volume=/tree", f"--volume={folder}:/out"]
    command += [IMAGE, "sh", "/opt/build.sh", host_image]
    with subprocess.Popen(["docker", "save", host_image], stdout=subprocess.PIPE) as saving:
        subprocess.run(command, stdin=saving.stdout, check=True)


@contextlib.contextmanager
def emulate(
    folder: Path, qemu_options: Sequence[str], kernel_options: str
) -> Iterator[subprocess.Popen[bytes]]:
    """Run QEMU on a directory's `disk.img`, `kernel` and `initrd`, with its output piped."""
    command = [
        *("qemu-system-x86_64", *_COMMON_QEMU_OPTIONS),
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
def booted(folder: Path) -> Iterator[VirtualMachine]:
    """Boot the disk in a directory, and wait for its engine. The disk remains unchanged.

    Raises:
        RuntimeError: the engine doesn't respond.
    """
    with socket.create_server(("127.0.0.1", 0)) as probe:
        machine = VirtualMachine(folder / "key", probe.getsockname()[1])
    forward = f"hostfwd=tcp:127.0.0.1:{machine.port}-10.0.2.15:22"
    options = ["-icount", "shift=0", "-nic", f"user,model=virtio-net-pci,restrict=on,{forward}"]
    command = machine.build_command("root", "systemctl is-system-running --wait; docker info")
    with emulate(folder, options, "root=/dev/vda rw") as qemu:
        limit = time.monotonic() + BOOT_SECONDS
        while subprocess.run(command, input=b"", capture_output=True).returncode:
            if qemu.poll() is not None or time.monotonic() > limit:
                console = read_console(folder)
                raise RuntimeError(f"the virtual machine's engine doesn't respond\n{console}")
            time.sleep(2)
        yield machine
