"""Start the processes of a live swarm, and look them up by command line.

    python -P -m MODULE ARGUMENT… LABEL

Invariants:
    I1. A process belongs to a swarm if this user runs it and its command line ends with the swarm's
        label. So it is found even if its supervisor was killed before it could record the start,
        and whatever the swarm's directory is called by now. No process id is read from a file.
    I2. A process works in the swarm's directory, so its relative paths survive a rename.

The processes are stopped by `takedown.py`.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path

from simswarm.interpreter import python_command

NODE_MODULE = "simswarm.worlds.live.node_process"
WATCHDOG_MODULE = "simswarm.live.watchdog"
API_MODULE = "simswarm.live.api.server"


def start_process(
    module: str, arguments: Sequence[str], label: str, *, folder: Path, log: int
) -> subprocess.Popen[bytes]:
    """Start a Python module as a process in the swarm's directory.

    `log` is the file descriptor that receives the output of the process.
    """
    return subprocess.Popen(
        python_command("-m", module, *arguments, label),
        cwd=folder,
        stdin=subprocess.DEVNULL,
        stdout=log,
        stderr=log,
        # Ctrl-C in the supervisor's terminal must not reach it.
        start_new_session=True,
    )


def find_node_processes(label: str) -> dict[int, str]:
    """Return the process ids of a swarm's running nodes, with the nodes' names."""
    return {pid: Path(config).parent.name for pid, config in _find_processes(NODE_MODULE, label)}


def find_watchdog_processes(label: str) -> list[int]:
    """Return the process ids of a swarm's watchdogs, except for the calling process."""
    return [pid for pid, _ in _find_processes(WATCHDOG_MODULE, label) if pid != os.getpid()]


def find_api_processes(label: str) -> dict[int, str]:
    """Return the process ids of the servers of a swarm's Engine API, with their arguments."""
    return dict(_find_processes(API_MODULE, label))


def _find_processes(module: str, label: str) -> Iterator[tuple[int, str]]:
    """Yield the id and the last argument of each process that runs a module for a swarm."""
    for pid, argv in _list_command_lines():
        if module in argv[:-2] and argv[-1] == label:
            yield pid, argv[-2]


def _list_command_lines() -> Iterator[tuple[int, list[str]]]:
    """Yield this user's processes with their command lines."""
    proc = Path("/proc")
    if (proc / "self" / "cmdline").exists():
        for entry in proc.iterdir():
            try:
                if not entry.name.isdigit() or entry.stat().st_uid != os.getuid():
                    continue
                words = (entry / "cmdline").read_bytes().split(b"\0")
            except (FileNotFoundError, ProcessLookupError, PermissionError):
                continue  # It has ended in the meantime, or is hidden from this user.
            yield int(entry.name), [os.fsdecode(word) for word in words[:-1]]
        return
    command = ["ps", "-xww", "-U", str(os.getuid()), "-o", "pid=,command="]
    listed = subprocess.run(command, capture_output=True, text=True, check=True)
    for text in listed.stdout.splitlines():
        pid, *argv = text.split()
        yield int(pid), argv
