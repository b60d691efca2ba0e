"""A machine's memory, and the kernel's out-of-memory (OOM) killer.

The kernel first kills each container that uses more than its limit. Then it kills the container
with the highest OOM score, until the remaining containers and the machine's other processes fit.
Reservations concern only the scheduler, and never reach the kernel.

Invariants:
    I1. Usage is checked when it changes abruptly, when a leak stops growing, and at the computed
        time at which a leak exceeds a limit or fills the machine. Nothing is polled.
    I2. A machine whose containers and other processes use no memory schedules and records nothing.
    I3. The kernel works whether dockerd is running, paused or down.

Source: Linux mm/oom_kill.c (oom_badness); `tests/data/oom-kills` has the task states of a real
engine. Swap, child processes and the memory of dockerd itself are not modelled.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.containers import ContainerOutOfMemory, MemoryUsageChanged
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.worlds.sim.machine.checks.machine import Machine
from simswarm.worlds.sim.machine.containers import KILLED, Container
from simswarm.worlds.sim.machine.processor import Processor

EXEMPT_SCORE = -1000
"""The `oom_score_adj` of a process that is never killed on a full machine."""
MIN_LIFETIME: Duration = 200 * MILLISECOND
"""The shortest time from a container's start until its OOM kill.

A real program needs time to fill its memory, so Swarm sees its task running before the task fails.
Source: Docker 20.10.24, 180 to 220 ms between the events `start` and `die`.
"""


class PredictedKill(NamedTuple):
    """An OOM kill that leaks will cause if nothing else changes."""

    at: Instant
    victim: Container
    cause: Literal["limit", "node"]


@dataclass(slots=True, eq=False, repr=False)
class MachineMemory:
    """Tracks the memory in use on one machine, and kills containers when it runs out."""

    _env: Processor
    _machine: Machine
    _on_exit: Callable[[tuple[Container, int]], None]
    """Callback that ends a container with the given exit code."""
    on_record: Callable[[TraceRecord], None] | None = None
    """Callback that receives the kind and the fields of each trace record."""
    _containers: dict[str, Container] = field(default_factory=dict)
    """The running containers that aren't being killed, by id, in the order of their starts."""
    _victims: dict[str, ContainerOutOfMemory] = field(default_factory=dict)
    """The trace record of each container that is being killed, by id."""
    _other: int = 0
    """The bytes that processes outside containers use."""
    _check_number: int = 0
    """The number of the only scheduled check that is still valid."""

    def add(self, container: Container) -> None:
        """Account for a container that has just started."""
        self._containers[container.id] = container
        if self._other or container.behaviour.memory is not None:
            self._schedule_check(self._env.now)

    def confirm_kill(self, container: Container) -> bool:
        """Return True, and record the kill, if the kernel has chosen a container that now ends.

        A victim can't escape by exiting or being stopped within `MIN_LIFETIME`.
        """
        kill = self._victims.pop(container.id, None)
        if kill is not None:
            container.is_oom_killed = True
            self._record(kill)
        return container.is_oom_killed

    def remove(self, container: Container) -> None:
        """Free the memory of a container that has ended."""
        self._victims.pop(container.id, None)
        was_known = self._containers.pop(container.id, None) is not None
        if was_known and container.behaviour.memory is not None:
            self._schedule_check(self._env.now)

    def set_other_usage(self, size: int) -> None:
        """Set the number of bytes that processes outside containers use."""
        self._other = size
        self._schedule_check(self._env.now)

    def predict_kill(self) -> PredictedKill | None:
        """Return the next kill that the leaks of the running containers will cause, if any."""
        last = max((container.leaks_until or 0 for container in self._running), default=0)
        if last <= self._env.now or not self._is_kill_due(last):
            return None
        at = self._find_next_kill(last)
        for container in self._running:
            if _is_above_limit(container, at):
                return PredictedKill(at, container, "limit")
        victim = self._choose_victim(at)
        return None if victim is None else PredictedKill(at, victim, "node")

    @property
    def _total(self) -> int:
        return self._machine.node.resources.memory_bytes

    def _compute_usage(self, at: Instant) -> int:
        return self._other + sum(container.get_memory(at) for container in self._running)

    @property
    def _running(self) -> list[Container]:
        return list(self._containers.values())

    def _is_full(self, at: Instant) -> bool:
        # The total is 0 until the machine's first boot.
        return 0 < self._total < self._compute_usage(at)

    def _schedule_check(self, at: Instant) -> None:
        """Replace the scheduled check. Changes at the same instant are thus checked together."""
        self._check_number += 1
        self._env.call_at(at, self._check, self._check_number)

    def _check(self, number: int) -> None:
        """Kill containers until the rest fits, record the usage, and schedule the next check."""
        if number != self._check_number:
            return
        now = self._env.now
        for container in self._running:
            if _is_above_limit(container, now):
                self._kill(container, "limit")
        while self._is_full(now) and (victim := self._choose_victim(now)) is not None:
            self._kill(victim, "node")
        ends = (container.leaks_until for container in self._running)
        leak_end = min((end for end in ends if end is not None and end > now), default=None)
        used = self._compute_usage(now)
        growth = 0
        if leak_end is not None:
            growth = (self._compute_usage(leak_end) - used) * SECOND // (leak_end - now)
            self._schedule_check(self._find_next_kill(leak_end))
        self._record(MemoryUsageChanged(used=used, growth=growth, total=self._total))

    def _find_next_kill(self, until: Instant) -> Instant:
        """Return the first instant at which leaks cause a kill, or `until` if that is earlier."""
        # Usage never shrinks between two checks, so a binary search finds the crossing.
        instants = range(self._env.now + 1, until)
        return instants.start + bisect_left(instants, True, key=self._is_kill_due)

    def _is_kill_due(self, at: Instant) -> bool:
        if any(_is_above_limit(container, at) for container in self._running):
            return True
        return self._is_full(at) and bool(self._list_candidates(at))

    def _list_candidates(self, at: Instant) -> list[Container]:
        """List the containers that the kernel may kill on a full machine.

        Killing a container that uses no memory frees nothing, so such a container is a candidate
        only if its `oom_score_adj` is positive.
        """
        return [
            container
            for container in self._running
            if (adjustment := container.config.options.oom_score_adj) != EXEMPT_SCORE
            and (adjustment > 0 or container.get_memory(at))
        ]

    def _choose_victim(self, at: Instant) -> Container | None:
        """Return the candidate with the highest OOM score, if there is any.

        Of equal candidates the oldest is chosen, because a real newcomer would still be growing.
        """
        candidates = self._list_candidates(at)
        return max(candidates, key=lambda entry: self._compute_score(entry, at), default=None)

    def _compute_score(self, container: Container, at: Instant) -> int:
        adjustment = container.config.options.oom_score_adj * self._total // 1000
        return container.get_memory(at) + adjustment

    def _kill(self, container: Container, cause: Literal["limit", "node"]) -> None:
        """Free a container's memory, and schedule its exit."""
        now = self._env.now
        config = container.config
        del self._containers[container.id]
        is_node_full = cause == "node"
        self._victims[container.id] = ContainerOutOfMemory(
            **config.trace_fields,
            cause=cause,
            used=container.get_memory(now),
            limit=self._total if is_node_full else config.memory_bytes,
            neighbours=self._describe_containers() if is_node_full else None,
            other=self._other if is_node_full else None,
        )
        at = max(now, (container.started or 0) + MIN_LIFETIME)
        self._env.call_at(at, self._on_exit, (container, KILLED))

    def _describe_containers(self) -> tuple[str, ...]:
        """Return `NAME=BYTES` for each container that uses memory, the largest first."""
        sizes = [
            (container.get_memory(self._env.now), container.config) for container in self._running
        ]
        return tuple(
            f"{config.service}{f'.{config.slot}' if config.slot else ''}={size}"
            for size, config in sorted(sizes, key=lambda entry: -entry[0])
            if size
        )

    def _record(self, record: TraceRecord) -> None:
        if self.on_record is not None:
            self.on_record(record)


def _is_above_limit(container: Container, at: Instant) -> bool:
    return 0 < container.config.memory_bytes < container.get_memory(at)
