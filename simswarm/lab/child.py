"""Communicates with an untrusted subprocess over stdin and stdout, with time and memory limits.

Invariants:
    I1. `exchange` terminates even if the process loops, sleeps, floods its output or never reads.
    I2. Waiting for a CPU doesn't count against the process, so a busy machine changes no verdict.
        That needs Linux's `/proc`; elsewhere real time counts.

The protocol is defined in `jsonlines.py`, and isolation is implemented in `grading/sandbox.py`.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab import hangs

LIMITS = "within its limits"
MAX_LINE = 1 << 20
"""The maximum size of a reply, in bytes."""
MAX_MEMORY = 512 << 20
"""The memory limit of a process together with its descendants, in bytes."""
CHECK_PERIOD = 0.1
"""The interval between checks of a process's CPU and memory usage, in seconds."""
_CHUNK = 1 << 16
_STDERR_TAIL_BYTES = 500
"""The number of bytes kept from the end of stderr, for error messages."""


class ResourceUsage(NamedTuple):
    """The resource usage of a process and its descendants."""

    cpu_seconds: float = 0.0
    memory: int = 0
    is_runnable: bool = False


class ChildProcess:
    """A subprocess that responds to each line on stdin with one line on stdout."""

    def __init__(
        self,
        command: Sequence[str],
        env: Mapping[str, str] | None,
        siblings: Iterable[ChildProcess],
    ) -> None:
        """Start the subprocess.

        The memory usage of the `siblings` processes is also checked while this process is busy.
        """
        self._siblings = siblings
        pipe = subprocess.PIPE
        self._child = child = subprocess.Popen(
            command,
            bufsize=0,
            stdin=pipe,
            stdout=pipe,
            stderr=pipe,
            env=env,
            start_new_session=True,
        )
        self._pipes = [file for file in (child.stdin, child.stdout, child.stderr) if file]
        self._in, self._out, self._err = (file.fileno() for file in self._pipes)
        os.set_blocking(self._in, False)
        self._poll = select.poll()
        self._poll.register(self._out, select.POLLIN)
        self._poll.register(self._err, select.POLLIN)
        self._stderr_tail = b""
        self._checked = time.monotonic()

    @property
    def is_closed(self) -> bool:
        return self._child.returncode is not None

    def exchange(self, line: bytes) -> bytes:
        """Write a request line to the subprocess's stdin, and return its response line.

        Raises:
            InvariantViolated: the process has ended or hangs, or it or a sibling exceeds a limit.
        """
        unsent = line + b"\n"
        reply = b""
        spent = 0.0
        before: ResourceUsage | None = None
        while unsent or not reply.endswith(b"\n"):
            if unsent:
                unsent = self._write_stdin(unsent)
            chunk = self._read_stdout(0.001 if unsent else CHECK_PERIOD)
            if chunk is None:
                self.close()
                stderr = self._stderr_tail.decode(errors="replace").strip()
                message = f"the program exited with exit code {self._child.returncode}"
                raise InvariantViolated(
                    "no exception", f"{message}: {stderr}" if stderr else message
                )
            reply += chunk
            if len(reply) > MAX_LINE:
                raise InvariantViolated(LIMITS, f"a reply is longer than {MAX_LINE >> 20} MiB")
            if time.monotonic() >= self._checked + CHECK_PERIOD:
                usage = self._measure_own_usage()
                self._check_sibling_memory_usage()
                if before is not None:
                    # a process that sleeps would never use up its CPU time
                    asleep = 0 if usage.is_runnable else CHECK_PERIOD
                    spent += max(usage.cpu_seconds - before.cpu_seconds, asleep)
                before = usage
                if spent > hangs.STEP_SECONDS:
                    raise hangs.build_hang_violation()
        return reply

    def close(self) -> None:
        """Close the process's stdin, wait briefly for it to exit, then kill its process group."""
        if self.is_closed:
            return
        self._pipes[0].close()
        deadline = time.monotonic() + 3 * CHECK_PERIOD
        while time.monotonic() < deadline and self._read_stdout(CHECK_PERIOD) is not None:
            pass
        self._kill_process_group()

    def _kill_process_group(self) -> None:
        # the child isn't reaped yet, so its number can't belong to another group
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._child.pid, signal.SIGKILL)
        self._child.wait()
        for file in self._pipes:
            file.close()

    def _write_stdin(self, data: bytes) -> bytes:
        """Write as much as possible without blocking, and return the unwritten bytes."""
        try:
            return data[os.write(self._in, data) :]
        except BlockingIOError:
            return data
        except BrokenPipeError:
            return b""

    def _read_stdout(self, seconds: float) -> bytes | None:
        """Wait for output, and return the bytes read from stdout, or None at end of file."""
        output: bytes | None = b""
        for descriptor, _ in self._poll.poll(1000 * seconds):
            chunk = os.read(descriptor, _CHUNK)
            if descriptor == self._out:
                output = chunk or None
            elif chunk:
                self._stderr_tail = (self._stderr_tail + chunk)[-_STDERR_TAIL_BYTES:]
            else:
                self._poll.unregister(descriptor)
        return output

    def _check_sibling_memory_usage(self) -> None:
        for other in self._siblings:
            if not other.is_closed and time.monotonic() >= other._checked + CHECK_PERIOD:
                other._measure_own_usage()

    def _measure_own_usage(self) -> ResourceUsage:
        usage = measure_usage(self._child.pid)
        self._checked = time.monotonic()
        if usage.memory > MAX_MEMORY:
            self._kill_process_group()
            raise InvariantViolated(
                LIMITS, f"the program uses more than {MAX_MEMORY >> 20} MiB of memory"
            )
        return usage


def measure_usage(pid: int) -> ResourceUsage:
    """Return the CPU and memory usage of a process and its descendants, as read from `/proc`."""
    ticks = 0
    pages = 0
    is_runnable = False
    pending = [str(pid)]
    while pending:
        directory = Path("/proc", pending.pop())
        with suppress(OSError):  # it has just ended, or there is no /proc
            fields = _read_proc_stat_fields(directory)
            ticks += sum(map(int, fields[11:15]))
            pages += int(fields[21])
            for thread in (directory / "task").iterdir():
                is_runnable |= _read_proc_stat_fields(thread)[0] == b"R"
                pending += (thread / "children").read_text().split()
    return ResourceUsage(
        ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE"), is_runnable
    )


def _read_proc_stat_fields(directory: Path) -> list[bytes]:
    return (directory / "stat").read_bytes().rpartition(b")")[2].split()
