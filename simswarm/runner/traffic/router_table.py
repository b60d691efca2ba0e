"""Keeps the table that a poll of Traefik would build from the committed services.

Invariant: labels are parsed only when they change, and the table is built only when its sources do.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from simswarm.runner.state.committed import CommittedState, ServiceFacts
from simswarm.scenario.programs.traefik.failover import look_up_failover
from simswarm.scenario.programs.traefik.faults import Fault
from simswarm.scenario.programs.traefik.routers import LabelledService, read_labels
from simswarm.scenario.programs.traefik.settings import Provider
from simswarm.scenario.programs.traefik.table import RouterTable, Source
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.traffic.applications import Failover


@dataclass(slots=True, eq=False, repr=False)
class CurrentRouterTable:
    """The table for one task of Traefik, which follows the committed state."""

    _committed: CommittedState
    _provider: Provider
    _proxy: str
    """The name of Traefik's own service."""
    _revision: int | None = None
    _labels: dict[str, tuple[ServiceSpec, LabelledService]] = field(default_factory=dict)
    _sources: dict[str, Source] = field(default_factory=dict)
    _table: RouterTable | None = None
    _faults: dict[str, Fault | None] = field(default_factory=dict)
    """The results of `find_lost_route` for the current table."""

    def find_lost_route(self, service: str) -> Fault | None:
        """Return the reason why no router leads to a service whose labels Traefik reads."""
        table = self._refresh()
        if service not in self._faults:
            source = self._sources[service]
            is_read = source.ignored is None
            self._faults[service] = table.find_lost_route(source.definitions) if is_read else None
        return self._faults[service]

    def read_failover(self, service: str) -> Failover:
        """Return the health check and the retries that the table has for a service."""
        table = self._refresh()
        return look_up_failover(table, self._sources[service].definitions)

    def _refresh(self) -> RouterTable:
        if self._table is not None and self._revision == self._committed.revision:
            return self._table
        self._revision = self._committed.revision
        services = self._committed.services_by_name
        sources = {name: self._read_source(services[name]) for name in sorted(services)}
        if self._table is None or sources != self._sources:
            self._sources = sources
            self._table = RouterTable(self._provider, sources.values())
            self._faults.clear()
        return self._table

    def _read_source(self, service: ServiceFacts) -> Source:
        spec = service.service.spec
        known = self._labels.get(service.name)
        if known is None or not _have_same_labels(known[0], spec):
            known = self._labels[service.name] = spec, read_labels(self._provider, spec)
        # Without a health check, Traefik's own task is running before the program has started.
        health = spec.task.container.health
        is_polling_itself = service.name == self._proxy and (health is None or health.is_off)
        is_running = is_polling_itself or any(map(is_listed, service.tasks.values()))
        return known[1].running if is_running else known[1].idle


def is_listed(task: Task) -> bool:
    """Return True if a task's actual and desired state are both running, as proxies require."""
    return task.status.state == task.desired_state == TaskState.RUNNING


def _have_same_labels(first: ServiceSpec, second: ServiceSpec) -> bool:
    """Return True if two specs are equal in all that decides how Traefik reads their labels."""
    return first is second or (
        first.labels == second.labels
        and first.task.container.labels == second.task.container.labels
        and first.endpoint == second.endpoint
    )
