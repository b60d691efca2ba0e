"""Use a live swarm as its clients do: with `docker`, and through its published ports."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple


class Swarm(NamedTuple):
    kind: str
    folder: Path

    def run_script(self, script: str) -> subprocess.CompletedProcess[str]:
        """Run a shell script whose `docker` points at the swarm. It must succeed."""
        command = ["sh", "-ec", f'eval "$("$PYTHON" -m simswarm live env)"\n{script}']
        variables = os.environ | {"PYTHON": sys.executable}
        done = subprocess.run(
            command, cwd=self.folder, env=variables, capture_output=True, text=True, timeout=300
        )
        assert done.returncode == 0, done.stderr
        return done


@contextmanager
def watching(folder: Path, *options: str) -> Iterator[subprocess.Popen[str]]:
    """Run `live watch` in the background, and enter the block once it has printed a line."""
    command = [sys.executable, "-m", "simswarm", "live", "watch", *options]
    with subprocess.Popen(
        command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as watch:
        try:
            assert watch.stdout is not None
            assert watch.stdout.readline()
            yield watch
        finally:
            watch.kill()


def assert_ends_normally(watch: subprocess.Popen[str]) -> None:
    _, errors = watch.communicate(timeout=30)
    assert (watch.returncode, errors) == (0, "")


def fetch(port: int, size: int = 100) -> bytes:
    with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request("GET", f"/?size={size}")
        return connection.getresponse().read()


def is_open(port: int, address: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def responds(port: int) -> bool:
    with suppress(ConnectionError):
        return bool(fetch(port))
    return False


def wait_until(condition: Callable[[], bool]) -> None:
    limit = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < limit
        time.sleep(0.1)
