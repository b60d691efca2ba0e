"""Handles the faults of machines: disk, memory and clock faults, and slowdowns.

    disk       faults of one node add up: delays are summed, errors are independent
    memory     the amounts are summed
    clock      skews and jumps are added; for drift and late timers the newest fault applies
    slow       the newest fault applies

Invariants:
    I1. After a node's last fault ends, its machine has its configured behavior again. Corrupted
        data stays corrupted.
    I2. A node that halted because of a disk fault boots again when the fault ends.

Disks, memory and clocks are simulated in `worlds/sim/machine/`.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeAlias, assert_never

from simswarm.runner.bootstrap import PPB_PER_PPM
from simswarm.runner.events.event_targets import EventTargets
from simswarm.runner.events.handler_interface import (
    ZERO_ENDS_NO_FAULT,
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.events.power import MachinePower
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.durations import ALWAYS_ZERO
from simswarm.scenario.grammar.quantities import WHOLE
from simswarm.scenario.model import Event, Machine, actions
from simswarm.worlds.sim.distributions import Fixed
from simswarm.worlds.sim.machine.disk import DiskFault
from simswarm.worlds.sim.network.faults import union_probability
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World

MachineFault: TypeAlias = (
    actions.DiskFault | actions.MemoryFault | actions.ClockFault | actions.Slow
)

LOG_DIRECTORIES = ("wal/", "snap/")
"""The directories of a manager's Raft log and snapshots."""


@dataclass(slots=True, eq=False, repr=False)
class MachineHandler:
    """Injects the faults of machines."""

    _world: World
    _view: ClusterView
    _targets: EventTargets
    _power: MachinePower
    _faults: MachineFaults

    def prepare(self, occurrence: Occurrence, action: MachineFault) -> PreparedAction:
        """Return what a fault is about to do."""
        nodes, missed = self._targets.resolve(occurrence, action.target)
        remarks = self._targets.describe_missing(occurrence, action.target, nodes)
        has_effect = bool(nodes)
        if _is_zero(action) and self._faults.has_fault_like(action, nodes):
            remarks.append(ZERO_ENDS_NO_FAULT)
            has_effect = False
        match action:
            case actions.DiskFault():
                if action.corrupt:
                    workers = [name for name in nodes if name not in self._view.members]
                    if workers:
                        remarks.append(f"{' and '.join(workers)} has no Raft log to corrupt")
                    if action.model_fields_set == {"target", "corrupt"}:
                        has_effect = len(workers) < len(nodes)
                apply = partial(self._inject_disk_fault, occurrence.event, action, nodes)
            case actions.MemoryFault():
                remarks += self._describe_exceeded_memory(action, nodes)
                apply = partial(self._use_memory, action, nodes)
            case actions.ClockFault() | actions.Slow():
                apply = partial(self._inject_timing_fault, action, nodes)
            case _:
                assert_never(action)
        return PreparedAction(
            targets=nodes,
            remarks=remarks,
            missed=missed,
            no_effect=None if has_effect else NoEffect.FAILED,
            apply=apply,
        )

    def _inject_disk_fault(
        self, event: Event, action: actions.DiskFault, nodes: tuple[str, ...]
    ) -> AppliedAction:
        undo = partial(self._end_disk_fault, event, self._faults.begin(nodes, action))
        if action.corrupt is None:
            return AppliedAction(nodes=nodes, undo=undo, pending=self._expect_return(nodes))
        world = as_simulated(self._world)
        managers = [name for name in nodes if name in self._view.members] if action.corrupt else []
        failures = []
        for name in managers:
            corrupted_records = world.damage_disk(name, action.corrupt, LOG_DIRECTORIES)
            if not corrupted_records:
                failures.append(f"the Raft log of {name} is too short to be corrupted")
        return AppliedAction(nodes=nodes, undo=undo, failures=failures)

    def _end_disk_fault(self, event: Event, fault: int) -> None:
        """End a disk fault, and reboot the nodes that it has halted."""
        for name in self._faults.end(fault):
            if name in self._view.truth.halted and self._faults.has_healthy_disk(name):
                self._power.boot_after(event, name)

    def _describe_exceeded_memory(
        self, action: actions.MemoryFault, nodes: Sequence[str]
    ) -> list[str]:
        remarks = []
        for name in nodes:
            total = self._world.host(name).config.description.resources.memory_bytes
            if self._faults.sum_memory_usage(name) + action.used > total:
                remarks.append(
                    f"other processes use more memory than {name} has: the kernel kills only "
                    "containers in this model, and none without declared memory"
                )
        return remarks

    def _use_memory(self, action: actions.MemoryFault, nodes: tuple[str, ...]) -> AppliedAction:
        fault = self._faults.begin(nodes, action)
        # Containers that have outlived their dockerd can still be killed.
        has_containers = any(node in nodes for node, _ in self._view.truth.containers)
        return AppliedAction(
            nodes=nodes,
            undo=partial(self._faults.end, fault),
            pending=None if has_containers else self._expect_return(nodes),
        )

    def _inject_timing_fault(
        self, action: actions.ClockFault | actions.Slow, nodes: tuple[str, ...]
    ) -> AppliedAction:
        fault = self._faults.begin(nodes, action)
        is_active = None
        if isinstance(action, actions.Slow):
            is_active = partial(self._faults.is_slowed_by, nodes, action)
        return AppliedAction(
            nodes=nodes,
            undo=partial(self._faults.end, fault),
            is_active=is_active,
            pending=self._expect_return(nodes),
        )

    def _expect_return(self, nodes: Sequence[str]) -> Callable[[], str] | None:
        """Return a fault's `pending`: if all its nodes are down, one of them must start again."""
        if any(name not in self._view.truth.down for name in nodes):
            return None
        reason = f"{', '.join(nodes)} stayed down during the fault"
        return self._power.expect_start_or_stop(nodes, reason)


class MachineFaults:
    """Tracks the active disk, memory, clock and slowdown faults of all machines in a run."""

    def __init__(self, world: World, machines: Sequence[Machine]) -> None:
        self._world = world
        self._machines = {machine.name: machine for machine in machines}
        self._last_id = 0
        self._faults: dict[int, tuple[tuple[str, ...], MachineFault]] = {}
        """Active faults with their nodes, the oldest first."""

    def begin(self, nodes: tuple[str, ...], fault: MachineFault) -> int:
        """Inject a fault, and return an id to pass to `end`. Disk corruption is permanent."""
        self._last_id += 1
        if not isinstance(fault, actions.DiskFault) or _has_duration(fault):
            self._faults[self._last_id] = nodes, fault
            self._apply_fault(nodes, fault, 1)
        return self._last_id

    def end(self, id: int) -> tuple[str, ...]:
        """Remove a fault, and return the nodes that it affected."""
        if id not in self._faults:
            return ()
        nodes, fault = self._faults.pop(id)
        self._apply_fault(nodes, fault, -1)
        return nodes

    def is_slowed_by(self, nodes: Sequence[str], fault: actions.Slow) -> bool:
        """Return True if a slowdown still applies to any of the nodes, rather than a newer one."""
        times = (self._get_newest_fault_setting(name, "service_time", 0) for name in nodes)
        return bool(fault.service_time) and fault.service_time in times

    def has_fault_like(self, fault: MachineFault, nodes: Sequence[str]) -> bool:
        """Return True if another fault of the same kind has an effect on any of the nodes."""
        return any(
            type(other) is type(fault) and not _is_zero(other) and set(targets) & set(nodes)
            for targets, other in self._faults.values()
        )

    def has_healthy_disk(self, name: str) -> bool:
        """Return True if this node's disk has no active fault."""
        return not self._get_disk_faults(name)

    def describe_active_faults(self) -> list[str]:
        """Return a warning for each disk that is still faulty, and for memory still in use."""
        names = dict.fromkeys(name for nodes, _ in self._faults.values() for name in nodes)
        faulty = [name for name in names if not self.has_healthy_disk(name)]
        occupied = [name for name in names if self.sum_memory_usage(name)]
        return [
            *(f"the disk of {name} is faulty" for name in faulty),
            *(f"other processes use memory on {name}" for name in occupied),
        ]

    def describe_timing_faults(self) -> list[str]:
        """Return a warning for each node that is still slow, or still has a clock fault."""
        warnings = []
        for nodes, fault in self._faults.values():
            for name in nodes:
                if isinstance(fault, actions.ClockFault):
                    warnings.append(f"the clock of {name} is wrong")
                elif isinstance(fault, actions.Slow) and self._get_newest_fault_setting(
                    name, "service_time", 0
                ):
                    warnings.append(f"{name} is slow")
        return warnings

    def _get_disk_faults(self, name: str) -> list[actions.DiskFault]:
        return [
            fault
            for nodes, fault in self._faults.values()
            if name in nodes and isinstance(fault, actions.DiskFault)
        ]

    def sum_memory_usage(self, name: str) -> int:
        """Return the bytes that the active `memory` faults use on a machine."""
        return sum(
            fault.used
            for nodes, fault in self._faults.values()
            if name in nodes and isinstance(fault, actions.MemoryFault)
        )

    def _get_newest_fault_setting(self, name: str, field: str, default: Any) -> Any:
        """Return the value of `field` from the newest active fault that sets it, or the default."""
        for nodes, fault in self._faults.values():
            if name in nodes and getattr(fault, field, None) is not None:
                default = getattr(fault, field)
        return default

    def _apply_fault(self, nodes: Sequence[str], fault: MachineFault, sign: int) -> None:
        """Update machines after a fault has begun (`sign` 1) or ended (`sign` -1)."""
        world = as_simulated(self._world)
        for name in nodes:
            machine = self._machines.get(name)
            match fault:
                case actions.Slow():
                    default = machine.service_time if machine else 0
                    world.set_service_time(
                        name, self._get_newest_fault_setting(name, "service_time", default)
                    )
                case actions.DiskFault():
                    world.set_disk_fault(name, _combine_disk_faults(self._get_disk_faults(name)))
                case actions.MemoryFault():
                    world.set_other_memory_usage(name, self.sum_memory_usage(name))
                case actions.ClockFault(late=late):
                    drift = None
                    if fault.drift is not None:
                        default = machine.drift_ppm if machine else 0
                        drift = self._get_newest_fault_setting(name, "drift", default) * PPB_PER_PPM
                    skew = sign * (fault.skew or 0)
                    jump = sign * (fault.jump or 0)
                    if drift is not None or skew or jump or (late is None and sign > 0):
                        world.inject_clock_fault(name, skew=skew, drift=drift, jump=jump)
                    if late is not None:
                        world.set_timer_lateness(
                            name, self._get_newest_fault_setting(name, "late", None)
                        )
                case _:
                    assert_never(fault)


def _is_zero(fault: MachineFault) -> bool:
    """Return True if a fault adds nothing to earlier faults, and replaces none of their values."""
    match fault:
        case actions.DiskFault():
            is_slow = fault.slow is not None and fault.slow not in ALWAYS_ZERO
            return not (is_slow or fault.full or fault.error or fault.corrupt)
        case actions.MemoryFault():
            return not fault.used
        case actions.ClockFault():
            return not (fault.skew or fault.jump) and fault.drift is None and fault.late is None
        case actions.Slow():
            return False


def _has_duration(fault: actions.DiskFault) -> bool:
    return fault.slow is not None or fault.full or bool(fault.error)


def _combine_disk_faults(faults: Sequence[actions.DiskFault]) -> DiskFault:
    """Combine several faults of one disk."""
    slow = 0
    slower = None
    failing = 0
    error = False
    for fault in faults:
        if isinstance(fault.slow, Fixed):
            slow += fault.slow.value
        elif fault.slow is not None:
            slower = fault.slow
        if fault.error is not None and fault.error >= WHOLE:
            error = True
        elif fault.error:
            failing = union_probability(failing, fault.error)
    full = any(fault.full for fault in faults)
    return DiskFault(
        slow=slow, full=full, error=error, failing=failing, slower=slower, uses_preallocation=full
    )
