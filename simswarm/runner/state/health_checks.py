"""Compares the simulated health of containers with the commands of their health checks.

Health follows the image's behavior, which assumes that the command detects it. A command with a
constant result can contradict that:

- it can't succeed, but the container became healthy;
- it can't fail, but the container's first probe failed.

A healthy container that turns unhealthy contradicts nothing, because any probe can time out.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from simswarm.runner.state.committed import CommittedState
from simswarm.scenario.programs.constant_checks import find_constant_result
from simswarm.swarm.base.time import Duration, Instant
from simswarm.swarm.base.trace.containers import ContainerChanged, HealthChanged, ListeningChanged
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.versions import get_version_rules
from simswarm.worlds.sim.machine.health import predict_first_health_result


class UsedCheck(NamedTuple):
    """A health check with which a container has started."""

    service: str
    image: str
    test: tuple[str, ...]


@dataclass(slots=True)
class _StartingContainer:
    """A container with a constant check, before its first health result."""

    check: UsedCheck
    must_pass: bool
    first_probe: Instant
    has_listened_in_time: bool = False

    def has_missed_probe(self, now: Instant) -> bool:
        return self.must_pass and now > self.first_probe and not self.has_listened_in_time


class HealthCheckUse:
    """The health check commands of a run, and those that the run has contradicted."""

    def __init__(self, committed: CommittedState) -> None:
        self._committed = committed
        self.used: dict[UsedCheck, bool | None] = {}
        """Maps each check to its constant result, or to None if it has none."""
        self._contradicted: dict[UsedCheck, None] = {}
        self._starting: dict[tuple[str, str], _StartingContainer] = {}
        """The containers to watch, by node and task."""

    def list_contradicted(self, now: Instant) -> list[UsedCheck]:
        """Return the checks for which a container's health has differed from the command's."""
        late = (entry.check for entry in self._starting.values() if entry.has_missed_probe(now))
        return list(dict.fromkeys((*self._contradicted, *late)))

    def move_origin(self, delay: Duration) -> None:
        """Shift the recorded times so that t = 0 is `delay` later."""
        for container in self._starting.values():
            container.first_probe -= delay

    def on_record(self, record: TraceRecord) -> None:
        """Apply a trace record; ignore irrelevant kinds."""
        match record:
            case ContainerChanged(action="start"):
                self._on_start(record)
            case ContainerChanged(action="die"):
                self._stop_watching((record.node, record.task), record.t_ns)
            case HealthChanged():
                self._stop_watching((record.node, record.task), record.t_ns, healthy=record.healthy)
            case ListeningChanged(listening=True):
                container = self._starting.get((record.node, record.task))
                if container is not None and record.t_ns <= container.first_probe:
                    container.has_listened_in_time = True
            case ProcessCrashed():
                for key in [key for key in self._starting if key[0] == record.node]:
                    self._stop_watching(key, record.t_ns)

    def _on_start(self, record: ContainerChanged) -> None:
        task = self._committed.find_task(record.service, record.task)
        health = None if task is None else task.spec.container.health
        if task is None or health is None or health.is_off or not health.test:
            return
        check = UsedCheck(task.service_name, task.spec.container.image, health.test)
        if check not in self.used:
            self.used[check] = find_constant_result(health.test)
        result = self.used[check]
        node = self._committed.nodes.get(task.node_id)
        if result is not None and node is not None and node.node.description is not None:
            rules = get_version_rules(node.node.description.engine_version)
            first_probe = record.t_ns + predict_first_health_result(health, 0, rules)[0]
            self._starting[record.node, task.id] = _StartingContainer(check, result, first_probe)

    def _stop_watching(
        self, key: tuple[str, str], now: Instant, *, healthy: bool | None = None
    ) -> None:
        if (container := self._starting.pop(key, None)) is None:
            return
        has_wrong_result = healthy is (not container.must_pass) and now >= container.first_probe
        if has_wrong_result or container.has_missed_probe(now):
            self._contradicted[container.check] = None
