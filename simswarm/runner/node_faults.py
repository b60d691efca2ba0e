"""Disks, clocks and speeds of nodes: what is wrong with each, what that makes together, its end.

    disk       faults of one node add up: slower by all, full by any, failing by independent chances
    clock      skews and jumps are added and taken back; the newest drift and lateness rule
    slow       the newest rules

Invariants:
    I1. When the last fault of a node is over, its machine is as the scenario set it up, but for
        damage to its records.
    I2. A node that stopped by itself while its disk was faulty boots again when that is over.

Not here: targets and records of events (`event_executor.py`), what a disk does (`sim/machine/`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, TypeAlias

from simswarm.runner.bootstrap import PPB_PER_PPM
from simswarm.scenario.grammar.quantities import WHOLE
from simswarm.scenario.model import Machine, actions
from simswarm.sim.distributions import Fixed
from simswarm.sim.machine.disk import DiskFault
from simswarm.sim.network.faults import either
from simswarm.sim.world import World

MachineFault: TypeAlias = actions.DiskFault | actions.ClockFault | actions.Slow


class Machines:
    """The faults of disks, clocks and speeds in one run."""

    def __init__(self, world: World, machines: Sequence[Machine]) -> None:
        self._world = world
        self._set_up = {machine.name: machine for machine in machines}
        self._last = 0
        self._faults: dict[int, tuple[tuple[str, ...], MachineFault]] = {}
        """Faults in force with their nodes, in order."""

    def begin(self, nodes: tuple[str, ...], fault: MachineFault) -> int:
        """Begin a fault, and return the id by which it is ended. Damage to disks isn't one: it
        has no end."""
        self._last += 1
        if not isinstance(fault, actions.DiskFault) or _lasts(fault):
            self._faults[self._last] = nodes, fault
            self._change(nodes, fault, 1)
        return self._last

    def end(self, id: int) -> tuple[str, ...]:
        """End a fault, and return its nodes."""
        if id not in self._faults:
            return ()
        nodes, fault = self._faults.pop(id)
        self._change(nodes, fault, -1)
        return nodes

    def is_sound(self, name: str) -> bool:
        """True if no fault of this node's disk is in force."""
        return not self._disk_faults(name)

    def left_in_force(self) -> list[str]:
        """Name the disks that are still faulty at the end."""
        names = dict.fromkeys(name for nodes, _ in self._faults.values() for name in nodes)
        faulty = [name for name in names if not self.is_sound(name)]
        return [f"the disk of {name} is still faulty at the end" for name in faulty]

    def _disk_faults(self, name: str) -> list[actions.DiskFault]:
        return [
            fault
            for nodes, fault in self._faults.values()
            if name in nodes and isinstance(fault, actions.DiskFault)
        ]

    def _newest(self, name: str, field: str, own: Any) -> Any:
        """Return a property of a machine: that of the newest fault which has it, else its own."""
        for nodes, fault in self._faults.values():
            if name in nodes and getattr(fault, field, None) is not None:
                own = getattr(fault, field)
        return own

    def _change(self, nodes: Sequence[str], fault: MachineFault, sign: int) -> None:
        """Give machines the properties that follow from all faults, after one began or (`sign` -1)
        ended."""
        world = self._world
        for name in nodes:
            machine = self._set_up.get(name)
            match fault:
                case actions.Slow():
                    own = machine.service_time if machine else 0
                    world.set_service_time(name, self._newest(name, "service_time", own))
                case actions.DiskFault():
                    world.fault_disk(name, _together(self._disk_faults(name)))
                case actions.ClockFault(late=late):
                    drift = None
                    if fault.drift is not None:
                        own = machine.drift_ppm if machine else 0
                        drift = self._newest(name, "drift", own) * PPB_PER_PPM
                    skew, jump = sign * (fault.skew or 0), sign * (fault.jump or 0)
                    if drift is not None or skew or jump or (late is None and sign > 0):
                        world.fault_clock(name, skew=skew, drift=drift, jump=jump)
                    if late is not None:
                        world.set_timer_lateness(name, self._newest(name, "late", None))


def _lasts(fault: actions.DiskFault) -> bool:
    return fault.slow is not None or fault.full or bool(fault.error)


def _together(faults: Sequence[actions.DiskFault]) -> DiskFault:
    """Combine several faults of one disk."""
    slow, slower, failing, error = 0, None, 0, False
    for fault in faults:
        if isinstance(fault.slow, Fixed):
            slow += fault.slow.value
        elif fault.slow is not None:
            slower = fault.slow
        if fault.error is not None and fault.error >= WHOLE:
            error = True
        elif fault.error:
            failing = either(failing, fault.error)
    full = any(fault.full for fault in faults)
    return DiskFault(slow=slow, full=full, error=error, failing=failing, slower=slower)
