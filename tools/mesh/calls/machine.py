"""Builds and runs the virtual machine in which the cases are recorded.

The machine's clock counts instructions, one per nanosecond, and skips idle time. Its times are
therefore those of a slow but idle computer, regardless of the emulation's speed. With such a clock,
any wait for the outside would time out, so the machine has no network and takes no input.
"""

from __future__ import annotations

import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from tools.mesh.calls.cases import LISTEN_MS, STOP_MS
from tools.stock_kernel.virtual_machine import docker, emulate, read_console

DISK = Path(__file__).parent / "disk"
IMAGE = "simswarm-mesh-calls"
_QEMU_OPTIONS = ("-nic", "none", "-no-reboot", "-serial", "stdio", "-icount", "shift=0,sleep=off")
# The end of process 1 causes a panic, which ends QEMU because of `panic=-1` and `-no-reboot`.
_KERNEL_OPTIONS = "apparmor=0 panic=-1"


def build_disk(folder: Path, host_image: str, sources: bytes) -> None:
    """Write `disk.img`, `kernel` and `initrd`, from a host's image and a tar archive of `tools`."""
    compiler = ["gcc", "-O2", "-static", f"-DLISTEN_MS={LISTEN_MS}", f"-DSTOP_MS={STOP_MS}"]
    subprocess.run([*compiler, "-o", folder / "server", DISK / "server.c"], check=True)
    docker("build", "--quiet", f"--tag={IMAGE}", f"--build-arg=BASE={host_image}", str(DISK))
    command = ["docker", "run", "--rm", "--interactive", "--network=none"]
    command += ["--volume=/tree", f"--volume={folder}:/out", IMAGE]
    command += ["sh", "-c", "tar -x -C / && sh /tools/mesh/calls/disk/build.sh"]
    subprocess.run(command, input=sources, check=True)


def run_cases(folder: Path, names: Sequence[str]) -> Iterator[bytes]:
    """Boot the disk in a directory, and yield the line of JSON for each case as it ends.

    Raises:
        RuntimeError: the machine has stopped before the last case ended.
    """
    with emulate(folder, _QEMU_OPTIONS, f"{_KERNEL_OPTIONS} -- {' '.join(names)}") as qemu:
        assert qemu.stdout is not None, "the output is piped"
        for name in names:
            line = qemu.stdout.readline()
            if not line:
                raise RuntimeError(f"the machine stopped during {name}\n{read_console(folder)}")
            yield line
