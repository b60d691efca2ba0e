"""Manages the simulated machines of a run, and passes crashes and connection resets to them."""

from __future__ import annotations

import gc
import sys
import traceback
import weakref
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial

from simswarm.lab.hangs import detect_blocking_hangs
from simswarm.lab.process.imports import SharedCode
from simswarm.lab.process.machine import Machine, MachineProgram, RunContext
from simswarm.lab.process.network import Repeats, decode_packet
from simswarm.lab.process.seam import StdlibPatcher
from simswarm.lab.process.shared_state import (
    SharedVariablesSnapshot,
    count_module_attributes,
    find_added_attributes,
    find_changed_variables,
    snapshot_shared_state,
)
from simswarm.lab.vocabulary import Setup
from simswarm.swarm.base.effects import Channel, PeerLost
from simswarm.swarm.base.time import Now
from simswarm.swarm.base.trace.faults import ConnectionsReset
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.sim.driver import Host, Observer
from simswarm.worlds.sim.world import SimulatedWorld

YOUNG_COLLECTIONS = 40
"""The number of young-generation garbage collections between two full collections. Full collections
free earlier runs, and Python triggers none in the short time between runs.
"""


class MachineGroup(Observer):
    """The set of simulated machines in a test run. It boots them and notifies them of faults."""

    def __init__(
        self,
        world: SimulatedWorld,
        load: Callable[[Machine], MachineProgram],
        shared: SharedCode,
        repeats: Repeats,
    ) -> None:
        self.exceptions: Counter[tuple[str, str]] = Counter()
        self.failed_requests: dict[str, str] = {}
        self.shared_packages = shared.imported_early
        self._world = world
        self._load = load
        self._shared = shared
        self._repeats = repeats
        self._seam = StdlibPatcher()
        self._boots: list[Machine] = []
        self._running: dict[str, Machine] = {}
        self._without_power: set[str] = set()
        self.changed_variable = ""
        self.suspect_variables: set[str] = set()
        self._attribute_counts = count_module_attributes()
        self._first_contents = self._snapshot_shared_variables()
        world.add_observer(self)

    def boot(self, setup: Setup) -> Machine:
        """Create the machine for a member that is booting."""
        name = setup.name
        if any(earlier.setup.name == name for earlier in self._boots):
            self._detect_shared_variable_changes()
        context = RunContext(
            self._seam,
            self._shared,
            self.exceptions,
            self.failed_requests,
            partial(self._read_clocks, self._world.host(name)),
            partial(self._is_refusing_connections, name),
            self._repeats,
            lost_power=name in self._without_power,
        )
        self._without_power.discard(name)
        self._running[name] = Machine(setup, context, self._load)
        self._boots.append(self._running[name])
        return self._running[name]

    def has_data(self, packet: bytes) -> bool:
        """Return True if a packet carries application data, unlike a TCP control segment."""
        return bool(decode_packet(packet).data)

    @contextmanager
    def manage_lifetime(self) -> Iterator[None]:
        """Return a context manager for a test run that ends all simulated threads on exit."""
        # the first `finalize` of a process registers an exit handler, which a program can't do
        weakref.finalize(self, bool).detach()
        with detect_blocking_hangs(), self._seam.run(), ExitStack() as stack:
            stack.callback(sys.setrecursionlimit, sys.getrecursionlimit())
            if gc.isenabled():
                stack.callback(gc.enable)
            # The collector would call finalizers at any time, even in the step of another member.
            # Without it, the youngest generation has exactly the objects of this run.
            gc.disable()
            _, young, middle = gc.get_count()
            gc.collect(2 if young >= YOUNG_COLLECTIONS or middle > 1 else 0)
            stack.callback(self._close_machines)
            try:
                yield
            except BaseException as error:
                # these would keep objects of the program alive until after the run
                error.__cause__ = error.__context__ = None
                traceback.clear_frames(error.__traceback__)
                raise
            if len(self._boots) > 1:
                self._detect_shared_variable_changes()
        # Even after a single boot: later runs find these attributes already in place.
        self.suspect_variables.update(find_added_attributes(self._attribute_counts))

    def _snapshot_shared_variables(self) -> SharedVariablesSnapshot:
        shared = self._shared
        # a test's `assert` refers to pytest, and through it to all other tests
        skipped = shared.packages.difference(shared.imported_early) | {"pytest", "_pytest"}
        return snapshot_shared_state(shared.adapter, skipped, self._seam.get_originals())

    def _detect_shared_variable_changes(self) -> None:
        if not self.changed_variable:
            first = self._first_contents
            now = self._snapshot_shared_variables()
            self.changed_variable = next(iter(find_changed_variables(first.named, now.named)), "")
            self.suspect_variables.update(find_changed_variables(first.indirect, now.indirect))

    def _close_machines(self) -> None:
        for machine in self._boots:
            machine.close()
        if self._boots:
            self._boots[0].collect_garbage()

    def _read_clocks(self, host: Host) -> Now:
        return host.clock.now(self._world.now)

    def _is_refusing_connections(self, name: str, peer: str) -> bool:
        if peer in self._running or peer in self._without_power:
            return False
        has_booted = self._world.host(peer).boot_number > 0
        return has_booted and not self._world.overlay_link(peer, name).cut

    def on_crash(self, host: Host) -> None:
        """Record a node crash. If only the process died, close the peers' connections to it."""
        del self._running[host.name]
        if not host.port.powered:
            self._without_power.add(host.name)
            return
        for name, machine in self._running.items():
            now = self._read_clocks(self._world.host(name)).mono
            machine.network.on_peer_killed(host.name, now)
            self._wake_machine(name, host.name)

    def on_record(self, record: TraceRecord) -> None:
        """Break the affected TCP connections if a trace record reports a connection reset."""
        if isinstance(record, ConnectionsReset):
            first_name, second_name = record.targets
            for name, peer in ((first_name, second_name), (second_name, first_name)):
                if name in self._running:
                    self._running[name].network.break_connections(peer)
                    self._wake_machine(name, peer)

    def _wake_machine(self, name: str, peer: str) -> None:
        self._world.env.call_in(
            0, self._world.host(name).deliver_input, PeerLost(peer, Channel.DATAGRAM)
        )
