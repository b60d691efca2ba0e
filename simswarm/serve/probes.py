"""The single probes of a health check, for `docker inspect` and `docker events`.

The simulation only calculates when a container becomes healthy or unhealthy. The probes are derived
from these times when somebody looks. They take no time. A check that only the image has shows no
probes, because its command and interval aren't known.

Source: moby daemon/health.go.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.swarm.base.time import Instant
from simswarm.swarm.model.versions import Rules
from simswarm.swarm.node.events import HISTORY_LIMIT
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.health import probe_intervals
from simswarm.worlds.sim.machine.shell import Shell, outcome_of

LOG_ENTRIES = 5


class Probe(NamedTuple):
    """One run of a health check's command, at a time of the kernel's clock."""

    at: Instant
    command: tuple[str, ...]
    exit_code: int
    output: str


@dataclass(eq=False)
class Probes:
    """The probes of one container so far."""

    log: deque[Probe] = field(default_factory=lambda: deque(maxlen=LOG_ENTRIES))
    failing_streak: int = 0

    def catch_up(self, container: Container, rules: Rules, now: Instant) -> list[Probe]:
        """Add the probes up to `now`, and return them. Of a long healthy time, only the last."""
        check, started = container.config.health, container.started
        if check is None or started is None or check.is_off or len(check.test) < 2:
            return []
        command = check.test[1:]
        if check.test[0] == "CMD-SHELL":
            command = ("/bin/sh", "-c", *command)
        interval, start_interval = probe_intervals(check, rules)
        at, end = self.log[-1].at if self.log else started, container.ended or now
        new, outcome = deque[Probe](maxlen=HISTORY_LIMIT // 3), None
        while True:
            remaining = started + check.start_period - at
            if remaining > 0 and not _passes(container, at):
                at += (
                    min(start_interval, remaining)
                    if rules.check_ends_start_period
                    else start_interval
                )
            elif _passes(container, at) and _passes(container, end):
                at += interval * max(1, (end - at) // interval - HISTORY_LIMIT // 3)
            else:
                at += interval
            if at > end:
                return list(new)
            outcome = (
                outcome or outcome_of(Shell.of(container.id, container.config), command) or (0, "")
            )
            new.append(
                self._add(container, Probe(at, command, *outcome), started + check.start_period)
            )

    def _add(self, container: Container, probe: Probe, start_period_end: Instant) -> Probe:
        """Log a probe, with the result that the container's health requires."""
        passes = _passes(container, probe.at)
        if passes != (probe.exit_code == 0):
            probe = probe._replace(exit_code=int(not passes), output="")
        if passes:
            self.failing_streak = 0
        elif probe.at >= start_period_end or _has_passed(container, probe.at):
            self.failing_streak += 1
        self.log.append(probe)
        return probe


def _has_passed(container: Container, at: Instant) -> bool:
    return container.healthy_at is not None and container.healthy_at <= at


def _passes(container: Container, at: Instant) -> bool:
    return _has_passed(container, at) and (container.unhealthy_at or at + 1) > at
