"""Adapts `simswarm.Cluster` to tests, whose failures must be reproducible from a saved scenario.

The report of a failed test is built in `failures.py`.
"""

from __future__ import annotations

from simswarm.runner.cluster import Cluster
from simswarm.runner.events.client import StreamingCommand
from simswarm.swarm.base.errors import Unsupported


class ClusterUnderTest(Cluster):
    """The `Cluster` of the fixtures. Its nodes never share objects."""

    _shares_objects = False

    def follow(self, line: str) -> StreamingCommand:
        """Raise `Unsupported`, because the scenario of a failed test couldn't replay the stream."""
        hint = "call docker('service logs …') repeatedly, or use simswarm.Cluster"
        raise Unsupported("a recorded swarm doesn't support streaming output with follow()", hint)
