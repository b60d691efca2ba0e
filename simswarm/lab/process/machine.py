"""Combines the simulated threads, clocks, network and disk into a machine that runs a program.

Invariants:
    I1. After a crash no thread runs until the run is over, so no `finally` block or buffer has an
        effect.
    I2. Taking a view or describing a message doesn't affect the run.
"""

from __future__ import annotations

import math
import threading
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from gc import collect as real_collect
from random import Random
from typing import Any, NoReturn, Protocol

from simswarm.hunt.raft.violations import InvariantViolated
from simswarm.lab.adapter import NO_EXCEPTION
from simswarm.lab.hosting import NotSimulated
from simswarm.lab.process.clocks import Clocks, build_random_replacements
from simswarm.lab.process.descriptors import Descriptors, LineWriter, Reader
from simswarm.lab.process.disk import Disk
from simswarm.lab.process.files import Files
from simswarm.lab.process.imports import Imports, SharedCode
from simswarm.lab.process.limits import build_fallback_replacements
from simswarm.lab.process.network import (
    FREE_PACKETS,
    MAX_PACKETS,
    Network,
    Repeats,
    Segment,
    decode_packet,
)
from simswarm.lab.process.scheduler import Calls, Scheduler, never
from simswarm.lab.process.seam import StdlibPatcher
from simswarm.lab.process.sockets import Sockets
from simswarm.lab.process.streams import build_stream_replacements
from simswarm.lab.process.threads import Threads
from simswarm.lab.process.variables import (
    build_output_suppressing_variables,
    build_process_variables,
    is_enabled_for,
)
from simswarm.lab.tracebacks import classify_exception, describe_callers, describe_exception, locate
from simswarm.lab.view_checks import ENDLESS
from simswarm.lab.vocabulary import (
    Effect,
    Input,
    Message,
    NotLeader,
    Request,
    Saved,
    Send,
    Setup,
    Start,
    Timeout,
    Timer,
    View,
)
from simswarm.swarm.base.time import MILLISECOND, Now

PAUSES_PER_TIMEOUT = 100
"""The minimum number of times that a paused busy loop resumes per election timeout."""
PACKETS_PER_TIMEOUT = 1000
"""The send rate after a step's first `FREE_PACKETS`, so that a loop that sends until a deadline
terminates.
"""


class MachineProgram(Protocol):
    """The interface of the program on a machine. Each method is called in a simulated thread."""

    has_view: bool

    def main(self) -> None: ...
    def serve(self, request: Request) -> None: ...
    def view(self) -> View | None: ...
    def describe(self, data: bytes) -> str: ...


@dataclass(frozen=True)
class RunContext:
    """The state and callbacks that a test run provides to a simulated machine."""

    seam: StdlibPatcher
    shared: SharedCode
    exceptions: Counter[tuple[str, str]]
    failed_requests: dict[str, str]
    read_clocks: Callable[[], Now]
    is_refusing: Callable[[str], bool]
    repeats: Repeats
    lost_power: bool


class Machine:
    """A simulated operating system and process for one cluster node. It is replaced on reboot."""

    def __init__(
        self, setup: Setup, run: RunContext, load: Callable[[Machine], MachineProgram]
    ) -> None:
        self.setup = setup
        self._run = run
        self.log_lines: list[str] = []
        self._effects: list[Effect] = []
        self.emit = self._effects.append
        self._election_timeout = setup.max_election_timeout * MILLISECOND
        longest_pause = self._election_timeout // PAUSES_PER_TIMEOUT
        self.scheduler = scheduler = Scheduler(Random(setup.random.getrandbits(64)), longest_pause)
        self.threads = Threads(scheduler, self._on_thread_error)
        self.network = Network(setup, scheduler, self._send_packet, run.is_refusing, run.repeats)
        self.stdin = Reader()
        self.stdout = LineWriter(self.log_lines.append)
        standard = self.stdin, self.stdout, LineWriter(self.log_lines.append)
        descriptors = Descriptors(scheduler, standard)
        self._clocks = Clocks(scheduler)
        self._disk = Disk(setup, scheduler, self.emit, lost_power=run.lost_power)
        self._imports = Imports(run.shared, run.seam, scheduler)
        files = Files(self._disk, descriptors)
        self._variables = build_process_variables(files, run.shared.locks, self._count_exception)
        self._calls: Calls = {
            **build_fallback_replacements(scheduler),
            **build_random_replacements(Random(setup.random.getrandbits(64))),
            **self._clocks.build_replacements(),
            **self.threads.build_replacements(),
            **descriptors.build_replacements(),
            **Sockets(self.network, descriptors).build_replacements(),
            **files.build_replacements(),
            **build_stream_replacements(files),
            **self._imports.build_replacements(),
            **dict.fromkeys(("os:_exit", "os:abort"), self._exit_process),
            "logging:Logger.isEnabledFor": is_enabled_for,
        }
        self._packets = 0
        self._timer = math.inf
        self._view: View | None = None
        self._is_saving = self._is_closed = False
        self._booted_at = run.read_clocks().mono
        self._is_loading = True
        """True during startup, until the program first blocks on something other than `fsync`."""
        self._program = load(self)

    def step(self, given: Input, now: int) -> list[Effect]:
        """Pass an input to the operating system, and run the threads that it wakes."""
        scheduler = self.scheduler
        clocks = self._run.read_clocks()
        saves = self._disk.saves
        scheduler.now = max(scheduler.now, clocks.mono)
        self._clocks.wall_offset = clocks.wall - clocks.mono
        self.log_lines.clear()
        self._packets = 0
        match given:
            case Start():
                scheduler.spawn(self._run_main)
            case Message(source, data):
                self.network.receive(source, decode_packet(data))
            case Request(id) if self._is_loading:
                self.emit(NotLeader(id))
            case Request():
                scheduler.record_io_activity()
                self.threads.spawn(partial(self._program.serve, given))
            case Saved(count):
                self._disk.saved = count
            case Timeout():
                self._timer = math.inf
                self.network.retransmit()
        if scheduler.find_runnable_threads(clocks.mono):
            self._call_with_simulated_stdlib(self._run_threads, clocks.mono)
        self.network.acknowledge()
        deadline = min(scheduler.deadline, self.network.deadline)
        if deadline < self._timer:
            self._timer = deadline
            self.emit(Timer("", max(1, math.ceil((deadline - clocks.mono) / MILLISECOND))))
        self._is_saving = self._disk.saves > saves
        effects = self._effects.copy()
        self._effects.clear()
        return effects

    def view(self) -> View | None:
        """Return the program's Raft state after the last step, or None if it is unavailable."""
        # a member that is alone commits in the step that writes, and a crash can cut that short
        return None if self._is_saving and not self.setup.others else self._view

    def describe(self, data: bytes) -> str:
        """Format a packet for reports. Return an empty string for an ACK or a keepalive probe."""
        packet = decode_packet(data)
        if isinstance(packet, Segment) and not packet.data:
            return "" if packet.kind in ("ack", "data") else f"TCP {packet.kind}"
        describe = partial(self._program.describe, packet.data)
        return str(self._call_with_simulated_stdlib(self.scheduler.inspect, describe))

    def close(self) -> None:
        """Terminate the simulated threads. `collect_garbage` frees the program's objects later."""
        self._is_closed = True
        self._call_with_simulated_stdlib(self.scheduler.close)
        garbage: list[object] = [
            self._program,
            self._imports.pop_private_modules(),
            self._variables,
            self._view,
        ]
        garbage.append(garbage)  # only the garbage collector frees a cycle
        del self._program
        self._variables = build_output_suppressing_variables()
        self._view = None

    def collect_garbage(self) -> None:
        """Collect garbage inside the simulation, so that finalizers can't touch real resources."""
        self._call_with_simulated_stdlib(real_collect, 0)

    def fail(self, invariant: str, message: str, cause: str = "") -> NoReturn:
        """Abort the test run, and report a violation of the given invariant."""
        self.scheduler.abort(InvariantViolated(invariant, message, cause=cause))

    def record_failed_request(self, description: str) -> None:
        """Record why a client request failed, for the error message if the cluster stalls."""
        if not self._is_closed:
            self._run.failed_requests[self.setup.name] = description

    def _call_with_simulated_stdlib(self, function: Callable[..., Any], *args: object) -> Any:
        """Call a function with the standard library redirected to this machine."""
        seam = self._run.seam
        seam.enter(self._calls, self._variables, self.scheduler)
        self._imports.enter()
        try:
            return function(*args)
        finally:
            self._imports.leave()
            seam.leave()
            if not self._is_closed:
                seam.raise_interrupt()

    def _run_threads(self, now: int) -> None:
        self.scheduler.run(now)
        if self._is_loading:
            is_early = now < self._booted_at + self._election_timeout
            self._is_loading = self._disk.syncing > 0 or (is_early and self.scheduler.is_computing)
        # a thread that waits for the disk may have changed only half of the state
        can_view = self._program.has_view and not self._disk.syncing and not self._is_loading
        self._view = self.scheduler.inspect(self._program.view) if can_view else None

    def _run_main(self) -> None:
        threading.current_thread()  # other threads may ask for its object
        try:
            self._program.main()
        except BaseException as error:
            self.scheduler.current()  # ends this thread if the run is over
            message = describe_exception(error)
            cause = classify_exception(error)
            if isinstance(error, ModuleNotFoundError):
                self.scheduler.abort(NotSimulated(f"the program can't start: {message}"))
        else:
            self.scheduler.wait(never)
        self.fail(NO_EXCEPTION, message, cause)

    def _send_packet(self, packet: Send) -> None:
        self.emit(packet)
        if self.scheduler.running is not None:
            self._packets += 1
            if self._packets > FREE_PACKETS:
                self.scheduler.now += self._election_timeout // PACKETS_PER_TIMEOUT
            if max(self._packets, self.scheduler.running.sends) > MAX_PACKETS:
                flood = f"the program has sent {MAX_PACKETS:,} messages without waiting"
                self.fail(ENDLESS, flood + describe_callers())

    def _exit_process(self, *code: int) -> NoReturn:
        message = "the process exits"
        self.fail(NO_EXCEPTION, message + describe_callers(), message + locate())

    def _on_thread_error(self, error: BaseException) -> None:
        if not self._is_closed:
            self._count_exception(error)
            self.log_lines.append(describe_exception(error))

    def _count_exception(self, error: BaseException) -> None:
        if not self._is_closed:
            exceptions = self._run.exceptions
            key = classify_exception(error), describe_exception(error)
            exceptions[key] = exceptions.pop(key, 0) + 1  # The newest comes last.
