"""Adapts `simswarm.Cluster` to tests, whose failures must be reproducible from a saved scenario.

The report of a failed test is built in `failures.py`.
"""

from __future__ import annotations

from simswarm.runner.cluster import Cluster
from simswarm.runner.events.client import StreamingCommand
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.model.specs import ServiceSpec


class ClusterUnderTest(Cluster):
    """The `Cluster` of the fixtures and of `SwarmMachine`. Its nodes never share objects."""

    _shares_objects = False

    def follow(self, line: str) -> StreamingCommand:
        """Raise `Unsupported`, because the scenario of a failed test couldn't replay the stream."""
        hint = "call docker('service logs …') repeatedly, or use simswarm.Cluster"
        raise Unsupported("a recorded swarm doesn't support streaming output with follow()", hint)

    @property
    def stack_services(self) -> tuple[ServiceSpec, ...]:
        """The specs of the services in `stack`, as initially deployed."""
        return self._runner.scenario.services

    def get_latest_spec_versions(self) -> dict[str, int]:
        """Return the highest spec version of each service, including rolled-back versions.

        A task with a lower version was created before its service last changed.
        """
        known = self._view.committed.services_by_name
        services = {name: known[name].service for name in sorted(known)}
        return {
            name: max(service.spec_version or 0, service.previous_spec_version or 0)
            for name, service in services.items()
        }
