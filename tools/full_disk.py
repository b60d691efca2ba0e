"""Record what a real swarm does with the tasks of a worker whose disk is full.

    python -m tools.full_disk > tests/data/full-disk/20.10.json

The worker's data root is a small ext4 file system on a loop device. The output lists the nodes and
tasks at the end of each phase, for a new service of one replica and of two. The task database has
room for the history of one replica only.
`tests/integration/machines/test_full_disk.py` repeats the phases in a simulation.

Needs root, `mkfs.ext4`, a static `busybox`, and the programs that `servers/bed.py` needs.
"""

from __future__ import annotations

import argparse
import json
import re
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from tools.servers.bed import Host, TestBed, run

IMAGE = "app:1"
DISK_SIZE = "128M"


def _create_service(manager: Host, name: str, image: str = IMAGE, options: str = "") -> None:
    manager.must_run(
        f"service create --detach --no-resolve-image --name {name} --stop-grace-period 1s "
        f"--constraint node.role==worker {options} {image} /busybox sleep 3600"
    )


def _fill_disk(data_root: Path) -> None:
    """Use up every block, including those that a large write leaves free."""
    for size in ("1M", "4k", "1k"):
        run(f"dd if=/dev/zero of={data_root}/filler-{size} bs={size}; sync", check=False)


def _describe_swarm(manager: Host, worker: Host, data_root: Path) -> dict[str, Any]:
    """Return the worker's state, its running containers, and each service's tasks."""
    names = {service["ID"]: service["Spec"]["Name"] for service in manager.ask("/services")}
    tasks: dict[str, list[list[str]]] = {name: [] for name in sorted(names.values())}
    for task in manager.ask("/tasks"):
        status = task["Status"]
        error = status.get("Err", "").replace(str(data_root), "/var/lib/docker")
        error = re.sub(r"[0-9a-f]{64}", "ID", error)
        tasks[names[task["ServiceID"]]].append([status["State"], status["Message"], error])
    containers = worker.ask("/containers/json")
    return {
        "worker": manager.ask(f"/nodes/{worker.name}")["Status"]["State"],
        "running": sorted(each["Labels"]["com.docker.swarm.service.name"] for each in containers),
        "tasks": {name: sorted(statuses) for name, statuses in tasks.items()},
    }


def _record_phases(bed: TestBed, data_root: Path, replicas: int) -> dict[str, Any]:
    manager, worker = bed.hosts.values()
    phases = {}

    def end_phase(name: str, seconds: int) -> None:
        time.sleep(seconds)
        phases[name] = _describe_swarm(manager, worker, data_root)

    _create_service(manager, "old")
    end_phase("before", 10)
    _fill_disk(data_root)
    _create_service(manager, "absent", "absent:1", "--restart-condition none")
    end_phase("without image", 5)
    manager.must_run("service rm absent")
    time.sleep(5)
    _create_service(manager, "new", options=f"--replicas {replicas}")
    end_phase("full", 45)
    run(f"rm {data_root}/filler-*")
    end_phase("freed", 25)
    manager.must_run("service update --detach --force --no-resolve-image new")
    end_phase("updated", 30)
    return phases


def _record_swarm(replicas: int) -> dict[str, Any]:
    """Start a swarm, record its phases, and remove the swarm."""
    with TemporaryDirectory() as name:
        folder = Path(name)
        data_root = folder / "node-2" / "data"
        data_root.mkdir(parents=True)
        run(f"mkfs.ext4 -q -b 4096 {folder}/disk {DISK_SIZE}")
        run(f'tar -C "$(dirname "$(which busybox)")" -cf {folder}/image.tar busybox')
        run(f"mount -o loop {folder}/disk {data_root}")
        bed = TestBed(folder)
        try:
            bed.up()
            bed.hosts["node-2"].must_run(f"image import {folder}/image.tar {IMAGE}")
            bed.form()
            return _record_phases(bed, data_root, replicas)
        finally:
            bed.down()
            run(f"umount {data_root}")


def main() -> None:
    """Print the recording."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    print(json.dumps({replicas: _record_swarm(replicas) for replicas in (1, 2)}, indent=1))


if __name__ == "__main__":
    main()
