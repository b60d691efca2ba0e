"""Runs the named cases on a real swarm of three engines, and prints each as a line of JSON.

`record.py` starts this in a privileged container of the virtual machine.
"""

from __future__ import annotations

import asyncio
import platform
import shlex
import shutil
import sys
import time
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec.structs import replace

from tools.mesh import cases
from tools.mesh.cases import CASES, CRASHED, NODES, QUICK, Case, Recording, Run
from tools.mesh.client import send, send_until, use_exponential_syn_backoff
from tools.mesh.observer import PATIENCE, Observer
from tools.servers.bed import TestBed, run

FOLDER = Path("/lab")
CALM = 6
"""The time for which requests are sent before the action, and after everything has settled."""
LIMIT = 900
"""The time after which a run is given up."""
SERVER = f"""
hostname >/www/task
(sleep {cases.HEALTHY}; touch /healthy) &
sleep {cases.LISTEN}
echo listening
exec httpd -f -h /www
"""
"""As process 1, BusyBox's httpd ignores SIGTERM."""
SLOW_PAGE = '#!/bin/sh\nsleep "$QUERY_STRING"\nprintf "HTTP/1.0 200 OK\\r\\n\\r\\n$(hostname)"\n'


class Experiments:
    """Performs cases on a swarm, one after the other."""

    def __init__(self, bed: TestBed) -> None:
        self._hosts = dict(zip(NODES, bed.hosts.values(), strict=True))
        self._manager = self._hosts[NODES[0]]

    async def record(self, case: Case) -> Run:
        """Create the service, perform the case, and remove the service."""
        observer, is_over = Observer(self._hosts), asyncio.Event()
        async with asyncio.timeout(LIMIT), asyncio.TaskGroup() as group:
            watching = group.create_task(observer.watch())
            await asyncio.to_thread(self._manager.must_run, _create_command(case))
            await self._wait_for_answers(case.replicas)
            await asyncio.to_thread(observer.read_logs, CRASHED)
            flows = [
                group.create_task(send_until(flow, self._hosts[flow.entry].address, is_over))
                for flow in (*QUICK, case.slow)
            ]
            await asyncio.sleep(CALM)
            began = time.time()
            await self._act(case, observer)
            await asyncio.sleep(CALM)
            is_over.set()
            requests = [request for flow in flows for request in await flow]
            watching.cancel()
        for node in NODES[1:]:
            if node != CRASHED or case.action != "crash":
                observer.read_logs(node)
        events = set(observer.events(self._manager.ask("/tasks", PATIENCE)))
        await self._clean_up(case)
        return Run(
            tuple(replace(request, sent=round(request.sent - began, 3)) for request in requests),
            tuple(
                replace(event, time=round(event.time - began, 3))
                for event in sorted(events, key=lambda event: event.time)
            ),
        )

    async def _act(self, case: Case, observer: Observer) -> None:
        """Update the service or crash the worker, and wait until the new tasks listen."""
        if case.action == "crash":
            # The link goes first, because the kernel closes the connections of a killed process.
            await asyncio.to_thread(self._hosts[CRASHED].unplug)
            observer.note_crash()
            await asyncio.to_thread(self._hosts[CRASHED].kill)
            await _wait_until(lambda: observer.count("start") > case.replicas)
        else:
            await asyncio.to_thread(self._manager.must_run, "service update --detach --force web")
            await _wait_until(lambda: observer.count("exit") == case.replicas)
            await _wait_until(lambda: observer.count("start") == 2 * case.replicas)
        await asyncio.sleep(0 if case.has_health_check else cases.LISTEN)

    async def _wait_for_answers(self, count: int) -> None:
        """Wait until `count` tasks have answered through each entry node."""
        for flow in QUICK:
            tasks: set[str] = set()
            while len(tasks - {""}) < count:
                tasks.add((await send(flow, self._hosts[flow.entry].address)).task)
                await asyncio.sleep(0.5)

    async def _clean_up(self, case: Case) -> None:
        self._manager.must_run("service rm web")
        if case.action == "crash":
            crashed = self._hosts[CRASHED]
            crashed.unwire()
            crashed.wire()
            crashed.boot()
            crashed.wait()
        async with asyncio.timeout(LIMIT):
            await _wait_until(self._is_idle)

    def _is_idle(self) -> bool:
        states = {node["Status"]["State"] for node in self._manager.ask("/nodes", PATIENCE)}
        left = (host.ask("/containers/json?all=1", PATIENCE) for host in self._hosts.values())
        return states == {"ready"} and not any(left)


async def _wait_until(holds: Callable[[], bool]) -> None:
    while not holds():
        await asyncio.sleep(1)


def _create_command(case: Case) -> str:
    words = [
        f"service create --detach --name web --no-resolve-image --publish {cases.PORT}:80",
        f"--replicas {case.replicas} --constraint node.role==worker",
        f"--hostname '{{{{.Task.ID}}}}' --stop-grace-period {cases.GRACE}s",
    ]
    if case.action != "crash":
        words.append(f"--update-order {case.action} --update-delay {case.delay}s")
    if case.has_health_check:
        words.append(f"--health-cmd 'test -e /healthy' --health-interval {cases.HEALTH_INTERVAL}s")
        words.append("--health-retries 100")
    return " ".join([*words, "web sh -c", shlex.quote(SERVER)])


def _build_image() -> Path:
    """Write the files of the server's image to an archive, and return its path."""
    root, archive = FOLDER / "image", FOLDER / "image.tar"
    (root / "bin").mkdir(parents=True)
    (root / "www/cgi-bin").mkdir(parents=True)
    shutil.copy("/usr/bin/busybox", root / "bin")
    for name in ("sh", "sleep", "hostname", "touch", "httpd"):
        (root / "bin" / name).symlink_to("busybox")
    (root / "www/cgi-bin/slow").write_text(SLOW_PAGE)
    (root / "www/cgi-bin/slow").chmod(0o755)
    run(f"tar -cf {archive} -C {root} .")
    return archive


def describe_software(bed: TestBed) -> str:
    """Return the versions of Docker and Linux."""
    version = bed.hosts["node-1"].ask("/version", PATIENCE)["Version"]
    return f"Docker {version}, Linux {platform.release()}"


def print_run(name: str, software: str, recorded: msgspec.Struct) -> None:
    """Print a run of a case as the line of JSON that `record.py` reads."""
    print(msgspec.json.encode((name, Recording(software, (recorded,)))).decode(), flush=True)


def main() -> None:
    """Form the swarm, and run the cases. The end of the container removes everything."""
    use_exponential_syn_backoff()
    run("genl ctrl get name IPVS", check=False)  # The question makes the kernel load the module.
    bed, archive = TestBed(FOLDER, size=len(NODES)), _build_image()
    bed.up()
    for host in bed.hosts.values():
        host.must_run(f"image import {archive} web")
    bed.form()
    software = describe_software(bed)
    experiments = Experiments(bed)
    for name in sys.argv[1:]:
        print_run(name, software, asyncio.run(experiments.record(CASES[name])))


if __name__ == "__main__":
    main()
