"""Sweeps and hunts as processes: concurrent use of a directory, kills, and Ctrl-C."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import pytest

pytestmark = pytest.mark.slow

ENDLESS = {
    "sweep": ("sweep", "leader-crash", "--seeds", "1..100000", "--set", "until=25s"),
    "hunt": ("hunt", "--profile", "no-faults", "--seeds", "1..100000"),
}
PATIENCE = 120
"""Seconds after which a process counts as stuck, even on a busy machine."""


@pytest.fixture
def begin(tmp_path):
    """Start simswarm in a session of its own; its words on stderr are in `said-N`."""
    begun: list[subprocess.Popen[bytes]] = []

    def start(*words: str) -> tuple[subprocess.Popen[bytes], Path]:
        said = tmp_path / f"said-{len(begun)}"
        command = [sys.executable, "-m", "simswarm", *words, "-j", "2", "--out", str(tmp_path)]
        with said.open("wb") as errors:
            begun.append(
                subprocess.Popen(
                    command, stdout=subprocess.DEVNULL, stderr=errors, start_new_session=True
                )
            )
        return begun[-1], said

    yield start
    for one in begun:
        with suppress(ProcessLookupError):
            os.killpg(one.pid, signal.SIGKILL)
        one.wait()


def until(holds: Callable[[], bool]) -> None:
    end = time.monotonic() + PATIENCE
    while not holds():
        assert time.monotonic() < end, "still not so"
        time.sleep(0.05)


def is_under_way(folder: Path) -> Callable[[], bool]:
    """Return True if a journal has runs after its header."""

    def look() -> bool:
        return any(path.read_text().count("\n") > 1 for path in folder.rglob("journal.ndjson"))

    return look


def of_session(session: int) -> list[str]:
    """Return the running processes of a session."""
    found = []
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            fields = path.read_text().rpartition(")")[2].split()
        except OSError:
            continue  # it has ended meanwhile
        if int(fields[3]) == session and fields[0] != "Z":
            found.append(path.parent.name)
    return found


@pytest.mark.parametrize("kind", ENDLESS)
def test_a_second_sweep_in_the_same_directory_is_refused(begin, tmp_path, kind):
    first, _ = begin(*ENDLESS[kind])
    until(is_under_way(tmp_path))
    os.killpg(first.pid, signal.SIGSTOP)  # It keeps its lock, and leaves the cores to the second.
    second, said = begin(*ENDLESS[kind])
    assert second.wait(PATIENCE) == 2
    assert "another simswarm is using" in said.read_text()


@pytest.mark.parametrize("kind", ENDLESS)
def test_workers_end_with_a_process_that_is_killed(begin, tmp_path, kind):
    killed, _ = begin(*ENDLESS[kind])
    until(is_under_way(tmp_path))
    assert len(of_session(killed.pid)) > 2
    killed.kill()
    killed.wait()
    until(lambda: not of_session(killed.pid))


@pytest.mark.parametrize("kind", ENDLESS)
def test_ctrl_c_prints_no_traceback(begin, tmp_path, kind):
    stopped, said = begin(*ENDLESS[kind], "--format", "json")
    until(is_under_way(tmp_path))
    stopped.send_signal(signal.SIGINT)
    assert stopped.wait(PATIENCE) == 130
    assert "Traceback" not in said.read_text()
    assert "same command" in said.read_text()
    until(lambda: not of_session(stopped.pid))
