"""Reconstruct individual health check probes for `docker inspect` and `docker events`.

Usually the simulation only computes when a container becomes healthy or unhealthy, and the probes
are derived from these times on demand. Probes that were simulated one by one keep their results.
All probes have zero duration. A health check that is defined only in the image produces no probes,
because its command and interval are unknown.

Source: moby daemon/health.go.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import NamedTuple

from simswarm.docker.units import format_go_duration
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.model.versions import Rules
from simswarm.swarm.node.events import HISTORY_LIMIT
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.health import CHECK_TIMEOUT, get_probe_intervals
from simswarm.worlds.sim.machine.shell import Shell, run_to_completion

MAX_LOG_ENTRIES = 5


class HealthProbe(NamedTuple):
    """One execution of a health check command; `at` is on the simulation kernel's clock."""

    at: Instant
    command: tuple[str, ...]
    exit_code: int
    output: str


@dataclass(eq=False)
class ProbeHistory:
    """The most recent health probes of a container, and the count of consecutive failures."""

    log: deque[HealthProbe] = field(default_factory=lambda: deque(maxlen=MAX_LOG_ENTRIES))
    failing_streak: int = 0

    def catch_up(self, container: Container, rules: Rules, now: Instant) -> list[HealthProbe]:
        """Generate, log and return the probes that are due up to `now`.

        For a long healthy period, only the most recent probes are generated.
        """
        check = container.config.health
        started = container.started
        if check is None or started is None or check.is_off or len(check.test) < 2:
            return []
        command = check.test[1:]
        if check.test[0] == "CMD-SHELL":
            command = ("/bin/sh", "-c", *command)
        interval, start_interval = get_probe_intervals(check, rules)
        new = deque[HealthProbe](maxlen=HISTORY_LIMIT // 3)
        outcome = None
        if container.probes is not None:
            new += self._copy_simulated_probes(container, command, check.timeout or CHECK_TIMEOUT)
            if container.unhealthy_at is None:
                return list(new)
        at = self.log[-1].at if self.log else started
        end = container.ended or now
        start_period_end = started + check.start_period
        while True:
            remaining = start_period_end - at
            if remaining > 0 and not _is_healthy_at(container, at):
                at += (
                    min(start_interval, remaining)
                    if rules.check_ends_start_period
                    else start_interval
                )
            elif _is_healthy_at(container, at) and _is_healthy_at(container, end):
                at += interval * max(1, (end - at) // interval - HISTORY_LIMIT // 3)
            else:
                at += interval
            if at > end:
                return list(new)
            outcome = (
                outcome
                or run_to_completion(Shell.of(container.id, container.config), command)
                or (0, "")
            )
            probe = HealthProbe(at, command, *outcome)
            new.append(self._record_probe(container, probe, start_period_end))

    def _copy_simulated_probes(
        self, container: Container, command: tuple[str, ...], timeout: Duration
    ) -> list[HealthProbe]:
        """Log and return the container's simulated probes that aren't in the log yet."""
        new = []
        for result in container.probes or ():
            if self.log and result.at <= self.log[-1].at:
                continue
            exit_code = int(not result.has_passed)
            output = ""
            if result.has_timed_out:
                exit_code = -1
                output = f"Health check exceeded timeout ({format_go_duration(timeout)})"
            new.append(HealthProbe(result.at, command, exit_code, output))
            self.failing_streak = result.failing_streak
        self.log += new
        return new

    def _record_probe(
        self, container: Container, probe: HealthProbe, start_period_end: Instant
    ) -> HealthProbe:
        """Log a probe, after adjusting its exit code to match the container's simulated health."""
        passes = _is_healthy_at(container, probe.at)
        if passes != (probe.exit_code == 0):
            probe = probe._replace(exit_code=int(not passes), output="")
        if passes:
            self.failing_streak = 0
        elif probe.at >= start_period_end or _has_become_healthy(container, probe.at):
            self.failing_streak += 1
        self.log.append(probe)
        return probe


def _has_become_healthy(container: Container, at: Instant) -> bool:
    return container.healthy_at is not None and container.healthy_at <= at


def _is_healthy_at(container: Container, at: Instant) -> bool:
    return _has_become_healthy(container, at) and (container.unhealthy_at or at + 1) > at
