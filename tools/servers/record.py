"""Records the cases with nginx as services of a real swarm of two engines.

    python -m tools.servers.record [NAME …] [--runs 3] [--nginx /] [--out tests/data/servers]

Needs what `bed.py` needs, a Docker engine, Linux 6.5, `tc`, and Debian's nginx with its echo module
(`nginx-light`), installed or unpacked below `--nginx`. A run of all cases takes about nine minutes.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import platform
import re
import shutil
import tempfile
import time
from collections.abc import Awaitable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from tools.servers.bed import TestBed, run
from tools.servers.cases import (
    CASES,
    PORT,
    RECORDINGS,
    Case,
    Cut,
    Download,
    Recording,
    Replace,
    Request,
    Run,
    Stop,
    Unknown,
    save,
)
from tools.servers.client import Client

CREATE = "service create --detach --no-resolve-image --name"
UPDATE = "service update --detach --no-resolve-image"
IMAGE = "lab/nginx:v1"
NGINX, ECHO = "usr/sbin/nginx", "usr/lib/nginx/modules/ngx_http_echo_module.so"
CONFIGURATION = """load_module /%s;
daemon off; user root root; pid /nginx.pid; error_log stderr;
events {}
http { access_log off; server { listen 80; %s } }
"""
LOCATIONS = {
    "web": "location / { echo_sleep $arg_takes; echo ok; } location /large { root /; }",
    "proxy": "location / { proxy_pass http://web; }",
}
WEB, PROXY = (f"{IMAGE} nginx -e stderr -c /{name}.conf" for name in LOCATIONS)
SERVERS = {
    "finish": f"--stop-signal SIGQUIT {WEB}",  # as in the official image
    "drop": WEB,
    "ignore": f"{IMAGE} sh -c 'nginx -e stderr -c /web.conf; exit'",  # PID 1 has no handler
}


def build_image(folder: Path, nginx: Path) -> Path:
    """Build the image from this machine's files, and return its archive."""
    root = folder / "image"
    libraries = re.findall(r"/\S+", run(f"ldd {nginx / NGINX}"))
    files = {NGINX: nginx / NGINX, ECHO: nginx / ECHO, "bin/busybox": Path("/bin/busybox")}
    for inside, source in (files | {name[1:]: Path(name) for name in libraries}).items():
        (root / inside).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, root / inside)
    for command in ("sh", "sleep"):
        (root / "bin" / command).symlink_to("busybox")
    for name in ("etc", "var/lib/nginx"):
        (root / name).mkdir(parents=True)
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\n")
    (root / "etc/group").write_text("root:x:0:\n")
    (root / "large").write_bytes(bytes(Download.megabytes * 2**20))
    for name, locations in LOCATIONS.items():
        (root / f"{name}.conf").write_text(CONFIGURATION % (ECHO, locations))
    run(f"tar -C {root} -c . | docker import - {IMAGE}")
    run(f"docker save {IMAGE} --output {folder}/image.tar && docker image rm {IMAGE}")
    return folder / "image.tar"


class Recorder:
    """A swarm with an overlay network and a client's container on its manager."""

    def __init__(self, bed: TestBed) -> None:
        self._manager, self._worker = bed.hosts.values()
        self._manager.must_run("network create -d overlay appnet")
        self._create("client", f"{IMAGE} sleep 1000000", role="manager")
        self._inside = self._manager.network_of(self._container("client"))
        self._outside = Path("/run/netns/lab1")

    def record(self, case: Case) -> Run:
        """Run a case once, and remove its services."""
        began = time.time()
        match case:
            case Cut():
                steps = self._cut(case)
            case Stop():
                steps = self._stop(case)
            case Unknown():
                steps = self._unknown(case)
            case Replace():
                steps = self._replace(case)
            case Download():
                steps = self._download(case)
        with ThreadPoolExecutor(1) as pool:  # Clients move their thread into other namespaces.
            seen = pool.submit(asyncio.run, steps).result()
        self._manager.docker("service rm web proxy")
        while self._containers("web") or self._containers("proxy"):
            time.sleep(0.5)
        requests = tuple(
            replace(
                request, sent=round(request.sent - began, 3), duration=round(request.duration, 3)
            )
            for request in seen.requests
        )
        times = {event: round(t - began, 3) for event, t in seen.times.items()}
        return Run(requests, times, seen.exit_code)

    async def _cut(self, case: Cut) -> Run:
        self._create("web", WEB)
        linear = f"net.ipv4.tcp_syn_linear_timeouts={case.linear_timeouts}"
        run(f"nsenter --net={self._inside} sysctl {linear}")
        new, kept = (Client(flow, self._inside, "web", case.timeout) for flow in ("new", "kept"))
        await _until_answered(new)
        count = round((case.seconds + 9) * case.rate)
        await kept.keep_connections(count)
        # The look-ups have left this thread in the client's namespace; the bridge isn't there.
        home = f"nsenter --net=/proc/{os.getpid()}/ns/net ip link set lab0p2"

        async def cut() -> dict[str, float]:
            await asyncio.sleep(1.075)  # The next request follows within 25 ms.
            run(f"{home} nomaster")
            began = time.time()
            await asyncio.sleep(case.seconds)
            run(f"{home} master lab0")
            return {"cut": began, "healed": time.time()}

        return await _during(cut(), [new, kept], case.rate, count)

    async def _stop(self, case: Stop) -> Run:
        options = (
            f"--stop-grace-period {case.grace}s --publish mode=host,published={PORT},target=80"
        )
        self._create("web", f"{options} {SERVERS[case.sigterm]}")
        await _until_answered(Client("", self._inside, "web", 1))
        container, path = self._container("web"), f"/?takes={case.takes}"
        by_name = Client("name", self._inside, "web", case.timeout, path)
        by_port = Client("port", self._outside, self._worker.address, case.timeout, path, PORT)

        def stop() -> dict[str, float]:
            time.sleep(case.takes)
            self._manager.must_run("service scale --detach web=0")
            self._worker.must_run(f"wait {container}")
            time.sleep(3)
            return {}

        seen = await _during(asyncio.to_thread(stop), [by_name, by_port], case.rate)
        signalled, _ = self._event(f"container={container}", "kill")
        ended, exit_code = self._event(f"container={container}", "die")
        return Run(seen.requests, {"sigterm": signalled, "exit": ended}, exit_code)

    async def _unknown(self, case: Unknown) -> Run:
        self._create("web", f"--replicas 0 {WEB}", mode=case.mode)
        self._create("proxy", f"--restart-condition none {PROXY}")
        container = self._container("proxy")
        exit_code = int(self._worker.must_run(f"wait {container}"))
        said = self._worker.docker(f"logs {container}").stderr
        assert 'host not found in upstream "web"' in said, said
        return Run(exit_code=exit_code)

    async def _replace(self, case: Replace) -> Run:
        direct = Client("name", self._inside, "web", case.timeout)
        proxied = Client("proxy", self._outside, self._manager.address, case.timeout, port=PORT)
        self._create("web", WEB)
        await _until_answered(direct)
        self._create("proxy", f"--publish mode=host,published={PORT},target=80 {PROXY}", "manager")
        await _until_answered(proxied)

        def steps() -> dict[str, float]:
            times = {}
            time.sleep(3)
            for service, wait in (("web", case.stale), ("proxy", 8)):
                old = self._container(service)
                times[f"update {service}"] = time.time()
                self._manager.must_run(f"{UPDATE} --force {service}")
                while self._containers(service, "running") in ([], [old]):
                    time.sleep(0.5)
                times[f"new {service}"] = time.time()
                time.sleep(wait)
            return times

        return await _during(asyncio.to_thread(steps), [direct, proxied], case.rate)

    async def _download(self, case: Download) -> Run:
        self._create("web", WEB)
        server = f"nsenter --net={self._worker.network_of(self._container('web'))}"
        run(f"{server} ip link set eth0 gso_max_segs 1")  # or one loss would hit up to 64 kB
        run(f"{server} ip route replace 10.0.0.0/8 dev eth0 congctl cubic")
        run(f"{server} sh -c 'ip route del $(ip route show dev eth0 proto kernel)'")
        limit = f"rate {case.megabits_per_second}mbit burst 32k latency 100ms"
        run(f"{server} tc qdisc add dev eth0 root tbf {limit}")
        await _until_answered(Client("", self._inside, "web", 1))
        random_match = f"-m statistic --mode random --probability {case.loss / 100}"
        rule = f"INPUT -p udp --dport 4789 {random_match} -j DROP"
        for space in ("lab1", "lab2"):
            run(f"nsenter --net=/run/netns/{space} iptables -I {rule}")
        client = Client("new", self._inside, "web", case.timeout, "/large")
        requests = await client.send(case.rate, lambda sent: sent == case.count)
        for space in ("lab1", "lab2"):
            run(f"nsenter --net=/run/netns/{space} iptables -D {rule}")
        return Run(tuple(requests))

    def _create(self, service: str, rest: str, role: str = "worker", mode: str = "dnsrr") -> None:
        place = f"--constraint node.role=={role} --network appnet --endpoint-mode {mode}"
        resolver = "--dns 127.0.0.1 --dns-option timeout:1"  # Unknown names stay on this machine.
        self._manager.must_run(f"{CREATE} {service} {place} {resolver} {rest}")

    def _containers(self, service: str, *states: str) -> list[str]:
        filters = {"label": [f"com.docker.swarm.service.name={service}"], "status": states}
        query = json.dumps(filters, separators=(",", ":"))
        path = f"/containers/json?all=1&filters={query}"
        return [
            container["Id"]
            for host in (self._manager, self._worker)
            for container in host.ask(path, 30)
        ]

    def _container(self, service: str) -> str:
        """Wait until a container of the service has started, and return its id."""
        for _ in range(300):
            if found := self._containers(service, "running", "exited"):
                return found[0]
            time.sleep(0.2)
        raise RuntimeError(self._manager.must_run(f"service ps --no-trunc {service}"))

    def _event(self, subject: str, action: str) -> tuple[float, int]:
        """Return the time and exit code of the worker's first such event."""
        filters = f"--filter {subject} --filter event={action}"
        lines = self._worker.must_run(f"events --since 5m --until 0s {filters} --format json")
        event = json.loads(lines.splitlines()[0])
        return event["timeNano"] / 1e9, int(event["Actor"]["Attributes"].get("exitCode", 0))


async def _until_answered(client: Client) -> None:
    async with asyncio.timeout(60):
        while (await client.request()).outcome != "ok":
            await asyncio.sleep(0.2)


async def _during(
    steps: Awaitable[dict[str, float]], clients: Sequence[Client], rate: float, count: int = 0
) -> Run:
    """Send `count` requests from each client, or else send until the steps have ended."""
    task = asyncio.ensure_future(steps)

    def is_over(sent: int) -> bool:
        return sent == count if count else task.done()

    flows: list[list[Request]] = await asyncio.gather(
        *(client.send(rate, is_over) for client in clients)
    )
    return Run(tuple(request for flow in flows for request in flow), await task)


def main() -> None:
    """Record the named cases, or all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(CASES))
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--nginx", type=Path, default=Path("/"))
    parser.add_argument("--out", type=Path, default=RECORDINGS)
    chosen = parser.parse_args()
    if unknown := set(chosen.names) - set(CASES):
        parser.error(f"unknown case: {', '.join(sorted(unknown))}")
    if missing := [name for name in (NGINX, ECHO) if not (chosen.nginx / name).exists()]:
        parser.error(f"{chosen.nginx / missing[0]} is missing: install nginx-light, or use --nginx")
    with tempfile.TemporaryDirectory() as folder:
        bed = TestBed(Path(folder))
        try:
            bed.up(build_image(Path(folder), chosen.nginx))
            bed.form()
            docker = bed.hosts["node-1"].ask("/version")["Version"]
            nginx = run(f"{chosen.nginx / NGINX} -v 2>&1").split("/")[-1].strip()
            linux = platform.release().split("-")[0]
            recorder = Recorder(bed)
            for name in chosen.names or CASES:
                runs = tuple(recorder.record(CASES[name]) for _ in range(chosen.runs))
                software = f"Docker {docker}, nginx {nginx}, Linux {linux}"
                save(name, Recording(software, runs), chosen.out)
                print(
                    f"{name}: {sum(len(recorded_run.requests) for recorded_run in runs)} requests",
                    flush=True,
                )
        finally:
            bed.down()


if __name__ == "__main__":
    main()
