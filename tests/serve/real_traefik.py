"""Runs the real Traefik against a served swarm.

Traefik runs in a network namespace of its own, so it can't reach anything but the Unix sockets.
It is available from conda-forge: `micromamba create -p DIR -c conda-forge traefik`.
"""

import json
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

API = ["--api.insecure", "--entrypoints.traefik.address=127.0.0.1:8080"]
FETCH = """
import urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
print(opener.open("http://127.0.0.1:8080/api/rawdata").read().decode())
"""


def require_traefik():
    if not all(map(shutil.which, ("traefik", "unshare", "nsenter", "ip"))):
        pytest.skip("needs traefik 3, unshare, nsenter and ip on PATH")
    if subprocess.run(["unshare", "-n", "true"], capture_output=True).returncode:
        pytest.skip("needs the permission to create a network namespace")


def provider_flags(swarm, node="m1", interval="100ms"):
    endpoint = f"--providers.swarm.endpoint={swarm.host(node)}"
    polls = [
        f"--providers.swarm.refreshSeconds={interval}",
        "--providers.providersThrottleDuration=0s",
    ]
    return [*API, endpoint, *polls]


class Traefik(NamedTuple):
    pid: int
    log: Path

    def read_table(self):
        """Return Traefik's routers, middlewares and services; nothing until its API responds."""
        command = ["nsenter", "-t", str(self.pid), "-n", sys.executable, "-S", "-c", FETCH]
        done = subprocess.run(command, capture_output=True, timeout=30)
        return {} if done.returncode else json.loads(done.stdout)

    def read_routes(self):
        """Return the addresses of each service that Traefik has found in the swarm."""
        services = self.read_table().get("services", {})
        return {
            name.removesuffix("@swarm"): {
                server["url"].removeprefix("http://").removesuffix(":80")
                for server in service["loadBalancer"]["servers"]
            }
            for name, service in services.items()
            if name.endswith("@swarm")
        }


@contextmanager
def run_traefik(flags, env=()):
    script = 'ip link set lo up && exec env "$@"'
    command = ["unshare", "-n", "sh", "-c", script, "sh", *env, "traefik", *flags]
    with tempfile.NamedTemporaryFile() as log, subprocess.Popen(command, stdout=log) as process:
        try:
            yield Traefik(process.pid, Path(log.name))
        finally:
            process.kill()


def wait_for(read, seconds=30):
    deadline = time.monotonic() + seconds
    while not (result := read()) and time.monotonic() < deadline:
        time.sleep(0.1)
    return result
