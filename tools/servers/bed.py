"""A test bed: a manager and workers of a real swarm on one machine, each in its own namespaces.

    node-1, node-2, …   own network, mounts, host name and processes; 198.18.0.11, 12, …
    lab0                the bridge that connects them

Unlike the hosts of a live run, they have an ordinary link, which `tc` can shape. If a host's first
process dies, the host and all its containers die, too.

Needs root, `ip`, `nsenter`, `unshare` and `dockerd`.
"""

from __future__ import annotations

import http.client
import json
import os
import signal
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

BRIDGE = "lab0"
GATEWAY = "198.18.0.1"
MAC_PREFIX = "02:00:00:00:00"
"""The start of all MAC addresses. They are fixed, so that ARP entries stay valid after a boot."""
API = "/v1.41"


def run(line: str, *, check: bool = True) -> str:
    """Run a shell command."""
    done = subprocess.run(line, shell=True, check=check, capture_output=True, text=True)
    return done.stdout


class Host:
    """One of the engines."""

    def __init__(self, folder: Path, number: int) -> None:
        self.name = f"node-{number}"
        self.address = f"198.18.0.{10 + number}"
        self.bridge_port = f"{BRIDGE}p{number}"
        self._folder = folder / self.name
        self._socket = self._folder / "docker.sock"
        self.url = f"unix://{self._socket}"
        self._number = number
        self._process: subprocess.Popen[bytes] | None = None

    def wire(self) -> None:
        """Create the host's network and connect it to the bridge."""
        space, veth = f"lab{self._number}", self.bridge_port
        if not Path(f"/run/netns/{space}").exists():
            run(f"ip netns add {space}")
            mac = f"{MAC_PREFIX}:{self._number:02x}"
            run(f"ip link add {veth} type veth peer name eth0 address {mac} netns {space}")
            run(f"ip -n {space} addr add {self.address}/24 dev eth0")
            run(f"ip -n {space} link set eth0 up && ip -n {space} link set lo up")
            run(f"ip -n {space} route add default via {GATEWAY}")
        run(f"ip link set {veth} master {BRIDGE} up")

    def unplug(self) -> None:
        """Disconnect the host from the bridge."""
        run(f"ip link set {self.bridge_port} nomaster")

    def unwire(self) -> None:
        """Remove the host's network, if it exists."""
        run(f"ip link del {self.bridge_port}; ip netns del lab{self._number}", check=False)

    def boot(self) -> None:
        """Start the engine with the data in its directory."""
        self._folder.mkdir(parents=True, exist_ok=True)
        self._socket.unlink(missing_ok=True)
        inside = (
            f"hostname {self.name} && mount -t tmpfs tmpfs /run && mkdir /run/lock /run/netns && "
            f"exec dockerd --data-root {self._folder}/data --exec-root /run/docker "
            f"--pidfile /run/docker.pid --host {self.url} --log-level warn"
        )
        spaces = ["--mount", "--uts", "--ipc", "--pid", "--fork", "--mount-proc", "--kill-child"]
        enter = ["nsenter", f"--net=/run/netns/lab{self._number}", "unshare", *spaces]
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [*enter, "sh", "-c", inside],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, "DOCKER_SERVICE_PREFER_OFFLINE_IMAGE": "1"},
                start_new_session=True,
            )

    def kill(self) -> None:
        """Kill the engine and all its containers at once, if it runs."""
        if self._process is None or self._process.poll() is not None:
            return
        for child in run(f"pgrep -P {self._process.pid}", check=False).split():
            os.kill(int(child), signal.SIGKILL)
        self._process.wait()

    def network_of(self, container: str) -> Path:
        """Return the network namespace of a running container."""
        details = self.ask(f"/containers/{container}/json", 30)
        return self.path_of(details["NetworkSettings"]["SandboxKey"])

    def path_of(self, inside: str) -> Path:
        """Return the path by which a file of the host can be reached from outside."""
        assert self._process is not None, "the host has booted"
        return Path(f"/proc/{self._process.pid}/root{inside}")

    def ask(self, path: str, patience: float = 3.0) -> Any:
        """Send a GET request to the engine and return the response.

        Raises:
            OSError, http.client.HTTPException: the engine doesn't respond.
            RuntimeError: it refuses the request.
        """
        connection = http.client.HTTPConnection("localhost", timeout=patience)
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(patience)
        try:
            connection.sock.connect(str(self._socket))
            connection.request("GET", API + path)
            response = connection.getresponse()
            answer = json.loads(response.read())
        finally:
            connection.close()
        if response.status >= http.client.BAD_REQUEST:
            raise RuntimeError(answer["message"])
        return answer

    def wait(self) -> None:
        """Wait until the engine answers.

        It is started again if it ends: on a slow machine, dockerd gives up waiting for containerd.
        """
        for _ in range(3000):
            if self._process is not None and self._process.poll() is not None:
                self.boot()
            try:
                self.ask("/version")
            except OSError:
                time.sleep(0.1)
            else:
                return
        raise RuntimeError(f"{self.name} did not start: see {self._folder}/log")

    def docker(self, line: str) -> subprocess.CompletedProcess[str]:
        """Run a docker command on this engine."""
        whole = f"docker --host {self.url} {line}"
        return subprocess.run(whole, shell=True, capture_output=True, text=True, check=False)

    def must_run(self, line: str) -> str:
        """Run a docker command that must succeed."""
        done = self.docker(line)
        if done.returncode:
            raise RuntimeError(f"{self.name}: docker {line}: {done.stderr.strip()}")
        return done.stdout.strip()


class TestBed:
    """All engines and their swarm."""

    def __init__(self, folder: Path, size: int = 2) -> None:
        self.hosts = {f"node-{number}": Host(folder, number) for number in range(1, size + 1)}

    def up(self, images: Path | None = None) -> None:
        """Start the engines, and load an archive of images if one is given."""
        run(f"ip link add {BRIDGE} address {MAC_PREFIX}:ff type bridge", check=False)
        run(f"ip addr replace {GATEWAY}/24 dev {BRIDGE} && ip link set {BRIDGE} up")
        passes = f"FORWARD -i {BRIDGE} -o {BRIDGE} -j ACCEPT"
        run(f"iptables -C {passes} || iptables -I {passes}")
        for host in self.hosts.values():
            host.wire()
            host.boot()
            host.wait()
            if images is not None:
                host.must_run(f"image load --input {images}")

    def down(self) -> None:
        """Stop all engines and remove the network."""
        for host in self.hosts.values():
            host.kill()
            host.unwire()
        run(f"ip link del {BRIDGE}", check=False)

    def form(self) -> None:
        """Create the swarm, and wait until all nodes are ready."""
        manager, *workers = self.hosts.values()
        manager.must_run(f"swarm init --advertise-addr {manager.address}")
        token = manager.must_run("swarm join-token --quiet worker")
        for worker in workers:
            own = f"--advertise-addr {worker.address}"
            worker.must_run(f"swarm join {own} --token {token} {manager.address}:2377")
        while {node["Status"]["State"] for node in manager.ask("/nodes", 30)} != {"ready"}:
            time.sleep(0.2)
