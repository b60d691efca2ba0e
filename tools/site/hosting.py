"""Serve a built playground on the loopback interface, as a teacher's static host would."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


@contextmanager
def host_directory(site: Path) -> Iterator[str]:
    """Serve the parent of `site` with `python -m http.server`, and yield the URL of `site`."""
    options = ["--bind", "127.0.0.1", "--directory", str(site.parent), "0"]
    with run_server([sys.executable, "-u", "-m", "http.server", *options]) as url:
        yield f"{url}{site.name}/"


@contextmanager
def run_server(command: list[str]) -> Iterator[str]:
    """Run a server until the context ends, and yield the first URL that it prints."""
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as server:
        try:
            assert server.stdout is not None
            matches = (re.search(r"http://[^\s)]+", line) for line in server.stdout)
            yield next(filter(None, matches))[0]
        finally:
            server.terminate()
