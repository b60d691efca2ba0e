"""One boot of a program: a node of the lab that is made of all simulated parts.

Invariants:
    I1. After a crash no thread runs until the run is over, so no `finally` block or buffer has an
        effect.
    I2. Views and descriptions of messages don't change the run.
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

from simswarm.hunt.raft.found import InvariantViolated
from simswarm.lab.adapter import NO_EXCEPTION
from simswarm.lab.hosting import NotSimulated
from simswarm.lab.process.clocks import Clocks, random_calls
from simswarm.lab.process.descriptors import Descriptors, LineWriter, Reader
from simswarm.lab.process.disk import Disk
from simswarm.lab.process.files import Files
from simswarm.lab.process.imports import Imports, Shared
from simswarm.lab.process.limits import limit_calls
from simswarm.lab.process.network import (
    FREE_PACKETS,
    MAX_PACKETS,
    Network,
    Repeats,
    Segment,
    decode_packet,
)
from simswarm.lab.process.scheduler import Calls, Scheduler, never
from simswarm.lab.process.seam import Seam
from simswarm.lab.process.sockets import Sockets
from simswarm.lab.process.streams import stream_calls
from simswarm.lab.process.threads import Threads
from simswarm.lab.process.variables import (
    is_enabled_for,
    process_variables,
    silent_variables,
)
from simswarm.lab.tracebacks import describe_callers, describe_exception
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
from simswarm.lab.watching import ENDLESS
from simswarm.swarm.base.time import MILLISECOND, Now

PAUSES_PER_TIMEOUT = 100
"""A busy loop runs at least this often in each election timeout."""
PACKETS_PER_TIMEOUT = 1000
"""The rate of a step's packets after the free ones, so that sending until a deadline ends."""


class Program(Protocol):
    """The code on a machine. Each method is called in a simulated thread."""

    has_view: bool

    def main(self) -> None: ...
    def serve(self, request: Request) -> None: ...
    def view(self) -> View | None: ...
    def describe(self, data: bytes) -> str: ...


@dataclass(frozen=True)
class Surroundings:
    """The parts of a run that a machine needs, besides its `Setup`."""

    seam: Seam
    shared: Shared
    exceptions: Counter[str]
    failed_requests: dict[str, str]
    read_clocks: Callable[[], Now]
    is_refusing: Callable[[str], bool]
    repeats: Repeats
    lost_power: bool


class Machine:
    """A member's operating system and process, from a boot to a crash."""

    def __init__(self, setup: Setup, run: Surroundings, load: Callable[[Machine], Program]) -> None:
        self.setup, self._run = setup, run
        self.log_lines: list[str] = []
        self._effects: list[Effect] = []
        self.emit = self._effects.append
        self._election_timeout = setup.max_election_timeout * MILLISECOND
        longest_pause = self._election_timeout // PAUSES_PER_TIMEOUT
        self.scheduler = scheduler = Scheduler(Random(setup.random.getrandbits(64)), longest_pause)
        self.threads = Threads(scheduler, self._on_thread_error)
        self.network = Network(setup, scheduler, self._send, run.is_refusing, run.repeats)
        self.stdin, self.stdout = Reader(), LineWriter(self.log_lines.append)
        standard = self.stdin, self.stdout, LineWriter(self.log_lines.append)
        descriptors = Descriptors(scheduler, standard)
        self._clocks = Clocks(scheduler)
        self._disk = Disk(setup, scheduler, self.emit, lost_power=run.lost_power)
        self._imports = Imports(run.shared, run.seam, scheduler)
        files = Files(self._disk, descriptors)
        self._variables = process_variables(files, run.shared.locks, self._count)
        self._calls: Calls = {
            **limit_calls(scheduler),
            **random_calls(Random(setup.random.getrandbits(64))),
            **self._clocks.calls(),
            **self.threads.calls(),
            **descriptors.calls(),
            **Sockets(self.network, descriptors).calls(),
            **files.calls(),
            **stream_calls(files),
            **self._imports.calls(),
            **dict.fromkeys(("os:_exit", "os:abort"), self._exit),
            "logging:Logger.isEnabledFor": is_enabled_for,
        }
        self._packets = 0
        self._timer = math.inf
        self._view: View | None = None
        self._is_saving = self._is_closed = False
        self._booted_at = run.read_clocks().mono
        self._is_loading = True
        """True until the program has nothing left to compute or to sync for the first time."""
        self._program = load(self)

    def step(self, given: Input, now: int) -> list[Effect]:
        """Pass an input to the operating system, and run the threads that it wakes."""
        scheduler, clocks, saves = self.scheduler, self._run.read_clocks(), self._disk.saves
        scheduler.now = max(scheduler.now, clocks.mono)
        self._clocks.wall_offset = clocks.wall - clocks.mono
        self.log_lines.clear()
        self._packets = 0
        match given:
            case Start():
                scheduler.spawn(self._main)
            case Message(source, data):
                self.network.receive(source, decode_packet(data))
            case Request(id) if self._is_loading:
                self.emit(NotLeader(id))
            case Request():
                scheduler.note_io()
                self.threads.spawn(partial(self._program.serve, given))
            case Saved(count):
                self._disk.saved = count
            case Timeout():
                self._timer = math.inf
                self.network.retransmit()
        if scheduler.runnable(clocks.mono):
            self._inside(self._run_threads, clocks.mono)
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
        """Return the program's state after the last step, if it is known."""
        # a member that is alone commits in the step that writes, and a crash can cut that short
        return None if self._is_saving and not self.setup.others else self._view

    def describe(self, data: bytes) -> str:
        """Put a packet into words; empty for one that the program doesn't notice."""
        packet = decode_packet(data)
        if isinstance(packet, Segment) and not packet.data:
            return "" if packet.kind in ("ack", "data") else f"TCP {packet.kind}"
        describe = partial(self._program.describe, packet.data)
        return str(self._inside(self.scheduler.inspect, describe))

    def close(self) -> None:
        """End the threads, and leave the program's objects to `collect_garbage`."""
        self._is_closed = True
        self._inside(self.scheduler.close)
        garbage: list[object] = [self._program, self._imports.take(), self._variables, self._view]
        garbage.append(garbage)  # only the garbage collector frees a cycle
        del self._program
        self._variables, self._view = silent_variables(), None

    def collect_garbage(self) -> None:
        """Free the objects of closed machines here, where their finalizers reach nothing real."""
        self._inside(real_collect, 0)

    def fail(self, invariant: str, message: str) -> NoReturn:
        """End the run with a violation."""
        self.scheduler.abort(InvariantViolated(invariant, message))

    def note_failed_request(self, description: str) -> None:
        """Remember how a request has failed, to explain a lack of progress."""
        if not self._is_closed:
            self._run.failed_requests[self.setup.name] = description

    def _inside(self, function: Callable[..., Any], *args: object) -> Any:
        """Call a function while this machine has the standard library."""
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

    def _main(self) -> None:
        threading.current_thread()  # other threads may ask for its object
        try:
            self._program.main()
        except BaseException as error:
            self.scheduler.current()  # ends this thread if the run is over
            message = describe_exception(error)
            if isinstance(error, ModuleNotFoundError):
                self.scheduler.abort(NotSimulated(f"lab: the program can't start: {message}"))
        else:
            self.scheduler.wait(never)
        self.fail(NO_EXCEPTION, message)

    def _send(self, packet: Send) -> None:
        self.emit(packet)
        if self.scheduler.running is not None:
            self._packets += 1
            if self._packets > FREE_PACKETS:
                self.scheduler.now += self._election_timeout // PACKETS_PER_TIMEOUT
            if max(self._packets, self.scheduler.running.sends) > MAX_PACKETS:
                flood = f"it has sent {MAX_PACKETS:,} messages without waiting"
                self.fail(ENDLESS, flood + describe_callers())

    def _exit(self, *code: int) -> NoReturn:
        self.fail(NO_EXCEPTION, f"the process exits{describe_callers()}")

    def _on_thread_error(self, error: BaseException) -> None:
        if not self._is_closed:
            self._count(error)
            self.log_lines.append(describe_exception(error))

    def _count(self, error: BaseException) -> None:
        if not self._is_closed:
            exceptions, description = self._run.exceptions, describe_exception(error)
            exceptions[description] = exceptions.pop(description, 0) + 1  # The newest comes last.
