"""Health checks: the time at which a container becomes healthy or unhealthy.

    starting ──a probe passes──> healthy
        └──`retries` probes in a row fail──┴──> unhealthy

Most programs pass every probe from some time on, so the result is calculated and no probe is
simulated. Probes run one by one only if they depend on other services (`needs: unhealthy`), or wait
in the server's queue (`capacity`).

Invariants:
    I1. Unhealthy is final, because Swarm stops the container.
    I2. No probe passes before the program's startup dependencies have responded.

Source: moby daemon/health.go (monitor, handleProbeResult).
The resulting events are emitted in `engine.py`, and handled by the agent in `agent/task.py`.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from simswarm.swarm.base.engine import HealthCheck
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.model.versions import DEFAULT_RULES, Rules
from simswarm.worlds.sim.machine.containers import Container, ProbeResult
from simswarm.worlds.sim.machine.processor import Processor

CHECK_INTERVAL: Duration = 30 * SECOND
CHECK_TIMEOUT: Duration = 30 * SECOND
START_INTERVAL: Duration = 5 * SECOND
CHECK_RETRIES = 3
"""Defaults of a health check. Source: Docker's Dockerfile reference."""
MAX_PROBE_RESULTS = 100
"""The number of probe results that a container keeps for `docker inspect` and `docker events`."""


@dataclass(slots=True, eq=False, repr=False)
class HealthMonitor:
    """Simulates the health check of one container, beginning when the container starts."""

    env: Processor
    container: Container
    rules: Rules
    ready: Duration | None
    """The time from the container's start until its application can pass a health probe, or None if
    it never can.
    """
    is_engine_up: Callable[[], bool]
    on_change: Callable[[Container, bool], None]
    """Called when the container becomes healthy (True) or unhealthy (False)."""
    _failures: int = 0

    def begin(self) -> None:
        """Start monitoring: schedule the first probe, or the final result if it is predictable."""
        program = self.container.program
        if program and (program.health_depends_on_others or program.health_depends_on_load):
            self.container.probes = deque(maxlen=MAX_PROBE_RESULTS)
            self._schedule_probe()
        elif self.container.awaits_dependencies:
            delay, _ = predict_first_health_result(self._health_check_config, None, self.rules)
            self.env.call_in(delay, HealthMonitor._on_deadline, self)
        else:
            self._schedule_health_result(self.ready)

    def on_dependencies_ready(self) -> None:
        """Schedule the health result once the program's startup dependencies have responded."""
        if self.container.is_monitored and self.container.probes is None:
            self._schedule_health_result(
                None if self.ready is None else max(self.ready, self._container_age)
            )

    @property
    def _health_check_config(self) -> HealthCheck:
        return self.container.config.health or HealthCheck()

    @property
    def _timeout(self) -> Duration:
        return self._health_check_config.timeout or CHECK_TIMEOUT

    @property
    def _container_age(self) -> Duration:
        return self.env.now - (self.container.started or 0)

    def _report_health(self, healthy: bool) -> None:
        if self.container.is_monitored:
            self.on_change(self.container, healthy)

    # ── a calculated result ──────────────────────────────────────────────────────────────────

    def _schedule_health_result(self, ready: Duration | None) -> None:
        age, healthy = predict_first_health_result(self._health_check_config, ready, self.rules)
        if not healthy:
            self.container.turns_unhealthy_at = self.env.now + age - self._container_age
        if age > self._container_age:
            self.env.call_in(age - self._container_age, self._report_health, healthy)
        else:
            self._report_health(healthy)

    def _on_deadline(self) -> None:
        if self.container.awaits_dependencies:
            self._report_health(False)

    # ── probes, one by one ───────────────────────────────────────────────────────────────────

    def _schedule_probe(self) -> None:
        delay, start_interval = get_probe_intervals(self._health_check_config, self.rules)
        remaining = self._health_check_config.start_period - self._container_age
        if remaining > 0 and not self.container.healthy:
            delay = start_interval
            if self.rules.check_ends_start_period:
                delay = min(delay, remaining)
        self.env.call_in(delay, HealthMonitor._run_probe, self)

    def _run_probe(self) -> None:
        program = self.container.program
        if program is None or not self.container.is_monitored:
            return
        on_result = partial(self._on_probe_result, self._container_age)
        is_ready = self.ready is not None and self.ready <= self._container_age
        if is_ready and not self.container.awaits_dependencies and self.is_engine_up():
            program.check_health(self._timeout, on_result)
        else:
            on_result(False)

    def _on_probe_result(self, began: Duration, passed: bool) -> None:
        """Process the result of a health probe, unless the engine is down.

        `began` is the container's age when the probe started.
        """
        if self.is_engine_up():
            self._count_probe(began, passed)
        if self.container.is_monitored:
            self._schedule_probe()

    def _count_probe(self, began: Duration, passed: bool) -> None:
        container = self.container
        check = self._health_check_config
        if passed:
            self._failures = 0
        elif container.healthy or began >= check.start_period:
            self._failures += 1
        assert container.probes is not None, "`begin` must run before the first probe"
        has_timed_out = not passed and self._container_age - began >= self._timeout
        container.probes.append(ProbeResult(self.env.now, passed, has_timed_out, self._failures))
        if passed and not container.healthy:
            self._report_health(True)
        elif self._failures >= (check.retries or CHECK_RETRIES):
            self._report_health(False)


def predict_first_health_result(
    check: HealthCheck | None, ready: Duration | None, rules: Rules = DEFAULT_RULES
) -> tuple[Duration, bool]:
    """Return the time from the start until a container is healthy (True) or unhealthy (False).

    Checks are one interval apart, the first comes one interval after the start; newer engines have
    a separate interval for the start period. Failures count only after the start period. `ready` is
    the time until the program passes the check; None: never. The interval of a check in the image
    is unknown, so such a check passes as soon as the program is ready.
    """
    check = check or HealthCheck()
    interval, start_interval = get_probe_intervals(check, rules)
    # Time of the first check whose failure counts.
    counted = max(1, -(-check.start_period // start_interval)) * start_interval
    if check.start_period and rules.check_ends_start_period:
        counted = check.start_period
    unhealthy_at = counted + ((check.retries or CHECK_RETRIES) - 1) * interval
    if ready is None:
        return unhealthy_at, False
    if not check.test and not check.interval:
        return ready, True
    if ready <= counted:
        passed = min(max(1, -(-ready // start_interval)) * start_interval, counted)
    else:
        passed = counted - (counted - ready) // interval * interval
    return min(passed, unhealthy_at), passed <= unhealthy_at


def get_probe_intervals(check: HealthCheck, rules: Rules) -> tuple[Duration, Duration]:
    """Return the regular probe interval, and the interval during the start period."""
    interval = check.interval or CHECK_INTERVAL
    if not (check.start_period and rules.start_interval):
        return interval, interval
    default = START_INTERVAL if rules.start_is_checked_every_5s else interval
    return interval, check.start_interval or default
