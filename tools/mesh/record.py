"""Records requests through the routing mesh of Docker's own swarm, in an emulated machine.

    python -m tools.mesh.record [NAME …] [--runs 3] [--out tests/data/mesh]

The machine is that of `tools.stock_kernel`, because its kernel has IPVS, and this needs the same:
QEMU and a Docker engine. A run takes three to five minutes.
"""

from __future__ import annotations

import argparse
import io
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from pathlib import Path

import msgspec

from simswarm.live.hosts.choice import find_machines
from simswarm.live.hosts.image import ensure_host_image
from simswarm.live.hosts.machine import Machine
from tools.mesh.cases import CASES, RECORDINGS, Recording, Run, save
from tools.origin import ROOT
from tools.stock_kernel.virtual_machine import booted, build_disk

SOURCES = ("tools/__init__.py", "tools/origin.py", "tools/mesh/*.py", "tools/servers/*.py")
_START = 'tar -x && exec /opt/simswarm/bin/python -m tools.mesh.experiments "$@"'


def record(url: str, image: str, names: list[str]) -> Iterator[tuple[str, Recording]]:
    """Run cases in a container of a host's image on the engine at `url`, and yield each run."""
    command = ["docker", "--host", url, "run", "--rm", "--interactive", "--init", "--privileged"]
    command += ["--cgroupns=host", "--network=none", "--volume=/lab", "--workdir=/lab"]
    command += [image, "sh", "-c", _START, "sh", *names]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as container:
        assert container.stdin is not None, "the input is piped"
        assert container.stdout is not None, "the output is piped"
        with container.stdin:
            container.stdin.write(_pack_sources())
        for line in container.stdout:
            yield msgspec.json.decode(line, type=tuple[str, Recording])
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
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(CASES))
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--out", type=Path, default=RECORDINGS)
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(CASES):
        parser.error(f"unknown case: {', '.join(sorted(unknown))}")
    chosen.out.mkdir(parents=True, exist_ok=True)
    with Machine(find_machines(())[0]) as local:
        image = ensure_host_image(local, "bookworm", print)
    runs: dict[str, tuple[Run, ...]] = {}
    with tempfile.TemporaryDirectory() as folder:
        build_disk(Path(folder), image)
        with booted(Path(folder)) as url:
            for name, new in record(url, image, (chosen.names or list(CASES)) * chosen.runs):
                runs[name] = runs.get(name, ()) + new.runs
                save(name, Recording(new.software, runs[name]), chosen.out)
                print(f"{name}: {len(new.runs[0].requests)} requests", flush=True)


if __name__ == "__main__":
    main()
