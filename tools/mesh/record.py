"""Records requests to the services of Docker's own swarm, in an emulated machine.

    python -m tools.mesh.record [NAME …] [--runs 3] [--out tests/data/mesh]

This needs QEMU, because the emulated kernel has IPVS, and a Docker engine to build the disk. The
cases of `cases.py` run on Engine 20.10 in the machine of `tools.stock_kernel`. Those of
`calls/cases.py` run on Engine 28 in the machine of `calls/machine.py`, and also need gcc. Each run
of a case takes up to five minutes.
"""

from __future__ import annotations

import argparse
import io
import shlex
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from itertools import chain
from pathlib import Path

import msgspec

from simswarm.live.hosts.choice import find_machines
from simswarm.live.hosts.image import ensure_host_image
from simswarm.live.hosts.machine import Machine
from tools.mesh.calls import machine
from tools.mesh.calls.cases import CASES as CALL_CASES
from tools.mesh.cases import CASES, RECORDINGS, Recording, save
from tools.origin import ROOT
from tools.stock_kernel.virtual_machine import VirtualMachine, booted, build_disk

SOURCES = (
    "tools/__init__.py",
    "tools/origin.py",
    "tools/mesh/**/*.py",
    "tools/mesh/calls/disk/*",
    "tools/servers/*.py",
)
_START = 'tar -x && exec /opt/simswarm/bin/python -m tools.mesh.experiments "$@"'


def record_phases(names: list[str], runs: int) -> Iterator[bytes]:
    """Record those of the named cases that `cases.py` defines, and yield each run as JSON."""
    names = [name for name in CASES if name in names]
    if not names:
        return
    image = _ensure_image("bookworm")
    with tempfile.TemporaryDirectory() as folder:
        build_disk(Path(folder), image)
        with booted(Path(folder)) as guest:
            guest.run_as_root("modprobe br_netfilter")  # Engine 20.10 can't do so in a container.
            yield from _run_in_container(guest, image, names * runs)


def record_calls(names: list[str], runs: int) -> Iterator[bytes]:
    """Record those of the named cases that `calls/cases.py` defines, and yield each run as JSON."""
    names = [name for name in CALL_CASES if name in names]
    if not names:
        return
    with tempfile.TemporaryDirectory() as folder:
        machine.build_disk(Path(folder), _ensure_image("forky"), _pack_sources())
        for _ in range(runs):
            yield from machine.run_cases(Path(folder), names)


def _ensure_image(release: str) -> str:
    with Machine(find_machines(())[0]) as local:
        return ensure_host_image(local, release, print)


def _run_in_container(guest: VirtualMachine, image: str, names: list[str]) -> Iterator[bytes]:
    """Run cases in a container of a host's image in the virtual machine, and yield each run."""
    command = ["docker", "run", "--rm", "--interactive", "--init", "--privileged"]
    command += ["--cgroupns=host", "--network=none", "--volume=/lab", "--workdir=/lab"]
    command += [image, "sh", "-c", _START, "sh", *names]
    ssh = guest.build_command("root", shlex.join(command))
    with subprocess.Popen(ssh, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container:
        assert container.stdin is not None, "the input is piped"
        assert container.stdout is not None, "the output is piped"
        with container.stdin:
            container.stdin.write(_pack_sources())
        yield from container.stdout
    if container.returncode:
        raise SystemExit(f"the experiments ended with exit code {container.returncode}")


def _pack_sources() -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as archive:
        for path in (path for pattern in SOURCES for path in ROOT.glob(pattern)):
            archive.add(path, path.relative_to(ROOT))
    return packed.getvalue()


def main() -> None:
    """Record the named cases, or all. Each run is saved as soon as it has ended."""
    known = [*CASES, *CALL_CASES]
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(known))
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--out", type=Path, default=RECORDINGS)
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(known):
        parser.error(f"unknown case: {', '.join(sorted(unknown))}")
    chosen.out.mkdir(parents=True, exist_ok=True)
    names = chosen.names or known
    runs: dict[str, tuple[msgspec.Raw, ...]] = {}
    for line in chain(record_phases(names, chosen.runs), record_calls(names, chosen.runs)):
        name, new = msgspec.json.decode(line, type=tuple[str, Recording[msgspec.Raw]])
        runs[name] = runs.get(name, ()) + new.runs
        save(name, Recording(new.software, runs[name]), chosen.out)
        print(f"{name}: saved run {len(runs[name])} of {chosen.runs}", flush=True)


if __name__ == "__main__":
    main()
