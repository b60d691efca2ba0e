"""The machines of one run, and the faults that only their operating systems notice."""

from __future__ import annotations

import gc
import sys
import traceback
import weakref
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial

from simswarm.lab.hangs import watch_real_waits
from simswarm.lab.process.imports import Shared
from simswarm.lab.process.machine import Machine, Program, Surroundings
from simswarm.lab.process.network import Repeats, decode_packet
from simswarm.lab.process.seam import Seam
from simswarm.lab.process.shared_state import (
    SharedContents,
    contents_of,
    count_module_attributes,
    find_added_attributes,
    find_changes,
)
from simswarm.lab.vocabulary import Setup
from simswarm.swarm.base.effects import Channel, Effect, Input, PeerLost
from simswarm.swarm.base.time import Now
from simswarm.swarm.base.trace import TraceRecord
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import World

YOUNG_COLLECTIONS = 40
"""Garbage collections between two full ones, which free the worlds of earlier runs. Python starts
none by itself in the short time between runs."""


class MachineGroup:
    """Boots the machines of a run, and observes its world."""

    def __init__(
        self, world: World, load: Callable[[Machine], Program], shared: Shared, repeats: Repeats
    ) -> None:
        self.exceptions: Counter[str] = Counter()
        self.failed_requests: dict[str, str] = {}
        self.shared_packages = shared.imported_early
        self._world, self._load, self._shared, self._repeats = world, load, shared, repeats
        self._seam = Seam()
        self._boots: list[Machine] = []
        self._up: dict[str, Machine] = {}
        self._without_power: set[str] = set()
        self.changed_variable = ""
        self.suspect_variables: set[str] = set()
        self._attribute_counts = count_module_attributes()
        self._first_contents = self._shared_contents()
        world.observers.append(self)

    def boot(self, setup: Setup) -> Machine:
        """Return the next boot of a member."""
        name = setup.name
        if any(earlier.setup.name == name for earlier in self._boots):
            self._compare_shared_contents()
        surroundings = Surroundings(
            self._seam,
            self._shared,
            self.exceptions,
            self.failed_requests,
            partial(self._read_clocks, self._world.host(name)),
            partial(self._is_refusing, name),
            self._repeats,
            lost_power=name in self._without_power,
        )
        self._without_power.discard(name)
        self._up[name] = Machine(setup, surroundings, self._load)
        self._boots.append(self._up[name])
        return self._up[name]

    def has_data(self, packet: bytes) -> bool:
        """Return False for a packet that only TCP itself needs."""
        return bool(decode_packet(packet).data)

    @contextmanager
    def running(self) -> Iterator[None]:
        """Let machines run in this block, and end their threads after it."""
        # the first `finalize` of a process registers an exit handler, which a program can't do
        weakref.finalize(self, bool).detach()
        with watch_real_waits(), self._seam.run(), ExitStack() as stack:
            stack.callback(sys.setrecursionlimit, sys.getrecursionlimit())
            if gc.isenabled():
                stack.callback(gc.enable)
            # The collector would call finalizers at any time, even in the step of another member.
            # Without it, the youngest generation has exactly the objects of this run.
            gc.disable()
            _, young, middle = gc.get_count()
            gc.collect(2 if young >= YOUNG_COLLECTIONS or middle > 1 else 0)
            stack.callback(self._close)
            try:
                yield
            except BaseException as error:
                # these would keep objects of the program alive until after the run
                error.__cause__ = error.__context__ = None
                traceback.clear_frames(error.__traceback__)
                raise
            if len(self._boots) > 1:
                self._compare_shared_contents()
        # Even after a single boot: later runs find these attributes already in place.
        self.suspect_variables.update(find_added_attributes(self._attribute_counts))

    def _shared_contents(self) -> SharedContents:
        shared = self._shared
        # a test's `assert` refers to pytest, and through it to all other tests
        skipped = shared.packages.difference(shared.imported_early) | {"pytest", "_pytest"}
        return contents_of(shared.adapter, skipped, self._seam.originals())

    def _compare_shared_contents(self) -> None:
        if not self.changed_variable:
            first, now = self._first_contents, self._shared_contents()
            self.changed_variable = next(iter(find_changes(first.named, now.named)), "")
            self.suspect_variables.update(find_changes(first.indirect, now.indirect))

    def _close(self) -> None:
        for machine in self._boots:
            machine.close()
        if self._boots:
            self._boots[0].collect_garbage()

    def _read_clocks(self, host: Host) -> Now:
        return host.clock.now(self._world.now)

    def _is_refusing(self, name: str, peer: str) -> bool:
        if peer in self._up or peer in self._without_power:
            return False
        has_booted = self._world.host(peer).boot_number > 0
        return has_booted and not self._world.overlay_link(peer, name).cut

    def on_crash(self, host: Host) -> None:
        """Let the kernel of a killed process close its connections."""
        del self._up[host.name]
        if not host.port.powered:
            self._without_power.add(host.name)
            return
        for name, machine in self._up.items():
            now = self._read_clocks(self._world.host(name)).mono
            machine.network.on_peer_killed(host.name, now)
            self._wake(name, host.name)

    def on_record(self, record: TraceRecord) -> None:
        """Break connections when a fault resets them."""
        if record.kind == "network.reset":
            one, other = record.get("targets")
            for name, peer in ((one, other), (other, one)):
                if name in self._up:
                    self._up[name].network.break_connections(peer)
                    self._wake(name, peer)

    def _wake(self, name: str, peer: str) -> None:
        self._world.env.call_in(0, self._world.host(name).give, PeerLost(peer, Channel.DATAGRAM))

    def on_boot(self, host: Host, contents: Mapping[str, bytes], effects: list[Effect]) -> None:
        """Do nothing."""

    def on_step(self, host: Host, given: Input, effects: list[Effect]) -> None:
        """Do nothing."""
