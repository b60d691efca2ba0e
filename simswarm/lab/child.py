"""Exchanges lines with an untrusted process, within limits of time and memory.

Invariants:
    I1. `exchange` ends whatever the process does: it may loop, sleep, flood its output or not read.
    I2. Waiting for a CPU doesn't count against the process, so a busy machine changes no verdict.
        That needs Linux's `/proc`; elsewhere real time counts.

Not here: the meaning of lines (`jsonlines.py`), isolation (`grading/sandbox.py`).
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

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.lab import hangs

LIMITS = "within its limits"
MAX_LINE = 1 << 20
"""Bytes of one reply."""
MAX_MEMORY = 512 << 20
"""Bytes of a process and all its descendants."""
CHECK_PERIOD = 0.1
"""Seconds between two measurements of a process."""
_CHUNK = 1 << 16
_LAST_WORDS = 500
"""Bytes of stderr that are kept."""


class Usage(NamedTuple):
    """The resources of a process and its descendants."""

    cpu_seconds: float = 0.0
    memory: int = 0
    is_runnable: bool = False


class ChildProcess:
    """A running program that answers each line with one line."""

    def __init__(
        self,
        command: Sequence[str],
        env: Mapping[str, str] | None,
        siblings: Iterable[ChildProcess],
    ) -> None:
        """`siblings`: the program's current processes, which may grow while this one works."""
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
        self._last_words = b""
        self._checked = time.monotonic()

    @property
    def is_closed(self) -> bool:
        return self._child.returncode is not None

    def exchange(self, line: bytes) -> bytes:
        """Send a line and return the reply.

        Raises:
            InvariantViolated: the process has ended or hangs, or it or a sibling exceeds a limit.
        """
        unsent, reply, spent = line + b"\n", b"", 0.0
        before: Usage | None = None
        while unsent or not reply.endswith(b"\n"):
            unsent = unsent and self._write(unsent)
            chunk = self._read(0.001 if unsent else CHECK_PERIOD)
            if chunk is None:
                self.close()
                words = self._last_words.decode(errors="replace").strip()
                message = f"the program has ended with exit code {self._child.returncode}"
                raise InvariantViolated("no exception", f"{message}: {words}" if words else message)
            reply += chunk
            if len(reply) > MAX_LINE:
                raise InvariantViolated(LIMITS, f"a reply is longer than {MAX_LINE >> 20} MiB")
            if time.monotonic() >= self._checked + CHECK_PERIOD:
                usage = self._measure()
                self._measure_siblings()
                if before is not None:
                    # a process that sleeps would never use up its CPU time
                    asleep = 0 if usage.is_runnable else CHECK_PERIOD
                    spent += max(usage.cpu_seconds - before.cpu_seconds, asleep)
                before = usage
                if spent > hangs.STEP_SECONDS:
                    raise hangs.hang()
        return reply

    def close(self) -> None:
        """Give the process a moment to end, then kill its whole group."""
        if self.is_closed:
            return
        self._pipes[0].close()
        deadline = time.monotonic() + 3 * CHECK_PERIOD
        while time.monotonic() < deadline and self._read(CHECK_PERIOD) is not None:
            pass
        self._kill()

    def _kill(self) -> None:
        # the child isn't reaped yet, so its number can't belong to another group
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(self._child.pid, signal.SIGKILL)
        self._child.wait()
        for file in self._pipes:
            file.close()

    def _write(self, data: bytes) -> bytes:
        """Write as much as the pipe takes, and return the rest."""
        try:
            return data[os.write(self._in, data) :]
        except BlockingIOError:
            return data
        except BrokenPipeError:
            return b""

    def _read(self, seconds: float) -> bytes | None:
        """Wait for output, and return what stdout has; None at its end."""
        output: bytes | None = b""
        for descriptor, _ in self._poll.poll(1000 * seconds):
            chunk = os.read(descriptor, _CHUNK)
            if descriptor == self._out:
                output = chunk or None
            elif chunk:
                self._last_words = (self._last_words + chunk)[-_LAST_WORDS:]
            else:
                self._poll.unregister(descriptor)
        return output

    def _measure_siblings(self) -> None:
        for other in self._siblings:
            if not other.is_closed and time.monotonic() >= other._checked + CHECK_PERIOD:
                other._measure()

    def _measure(self) -> Usage:
        usage, self._checked = usage_of(self._child.pid), time.monotonic()
        if usage.memory > MAX_MEMORY:
            self._kill()
            raise InvariantViolated(LIMITS, f"it uses more than {MAX_MEMORY >> 20} MiB of memory")
        return usage


def usage_of(pid: int) -> Usage:
    """Measure a process and its descendants. The fields of `stat` are described in proc(5)."""
    ticks, pages, is_runnable = 0, 0, False
    pending = [str(pid)]
    while pending:
        folder = Path("/proc", pending.pop())
        with suppress(OSError):  # it has just ended, or there is no /proc
            fields = _stat(folder)
            ticks += sum(map(int, fields[11:15]))
            pages += int(fields[21])
            for thread in (folder / "task").iterdir():
                is_runnable |= _stat(thread)[0] == b"R"
                pending += (thread / "children").read_text().split()
    return Usage(ticks / os.sysconf("SC_CLK_TCK"), pages * os.sysconf("SC_PAGE_SIZE"), is_runnable)


def _stat(folder: Path) -> list[bytes]:
    return (folder / "stat").read_bytes().rpartition(b")")[2].split()
