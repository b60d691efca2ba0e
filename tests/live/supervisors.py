"""`simswarm live run` in a process of its own, for tests that disturb it."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Self

from simswarm.live.supervisor.state import StateFolder

PATIENCE_SECONDS = 300


class Supervisor:
    """Works in the current folder. One that still runs after its block gets SIGTERM."""

    def __init__(self, *words: str) -> None:
        command = [sys.executable, "-m", "simswarm", "live", "run", *words, "--format", "json"]
        with Path("result").open("wb") as result, Path("messages").open("wb") as messages:
            self.process = subprocess.Popen(
                command, stdout=result, stderr=messages, start_new_session=True
            )
        self.state = StateFolder("default")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.terminate()
        self.wait()

    @property
    def messages(self) -> str:
        return " ".join(Path("messages").read_text().split())

    @property
    def result(self) -> Any:
        return json.loads(Path("result").read_text())

    def wait_for(self, condition: Callable[[], object]) -> None:
        limit = time.monotonic() + PATIENCE_SECONDS
        while not condition():
            assert self.process.poll() is None, self.messages
            assert time.monotonic() < limit, self.messages
            time.sleep(0.05)

    def wait_until_up(self) -> str:
        """Wait for t = 0, and return the swarm's label."""
        self.wait_for(lambda: self.state.exists and self.state.load().origin)
        return self.state.load().label

    def wait(self) -> int:
        """Return the exit code."""
        code = self.process.wait(PATIENCE_SECONDS)
        assert "Traceback" not in self.messages, self.messages
        return code
