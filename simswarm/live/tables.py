"""Reconstruct the gossip tables of simswarm's live nodes from their trace records.

Docker's nodes write no such records, so their tables are never reported as stale. The full
comparison of a simulated node's tables is implemented in `state/gossip_tables.py`.
"""

from __future__ import annotations

from collections import defaultdict

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.trace.faults import ProcessCrashed
from simswarm.swarm.base.trace.gossip import OverlayMembershipChanged, ServiceRecordChanged
from simswarm.swarm.base.trace.nodes import NodeLeft
from simswarm.swarm.base.trace.record import TraceRecord


class KnownTasks:
    """Tracks which tasks each node has in its gossip table as load-balancing backends."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._joined: defaultdict[str, set[str]] = defaultdict(set)
        """By node: the names of its networks."""
        self._tasks: defaultdict[str, dict[tuple[str, str], str]] = defaultdict(dict)
        """By node: the service of each task, by its network's name and its own id."""

    def on_record(self, record: TraceRecord) -> None:
        """Update the reconstructed gossip tables from a trace record."""
        node = record.node
        match record:
            case ServiceRecordChanged(action="add"):
                self._tasks[node][record.network, record.task] = record.service
            case ServiceRecordChanged():
                self._tasks[node].pop((record.network, record.task), None)
            case OverlayMembershipChanged(action="join"):
                self._joined[node].add(record.network)
            case OverlayMembershipChanged():
                self._joined[node].discard(record.network)
            case ProcessCrashed() | NodeLeft():
                self._joined.pop(node, None)
                self._tasks.pop(node, None)

    def describe_stale_tables(self) -> str:
        """Describe a node whose tables differ from the running containers, or return ""."""
        for node, joined in self._joined.items():
            expected = self._compute_expected_tasks(joined)
            found = self._tasks[node]
            for key in expected.keys() - found.keys():
                return f"{node}'s gossip table is missing a task of {expected[key]}"
            for network, task in found.keys() - expected.keys():
                if network in joined:
                    return f"{node}'s gossip table has a stale task of {found[network, task]}"
        return ""

    def _compute_expected_tasks(self, joined: set[str]) -> dict[tuple[str, str], str]:
        known = self._view.committed.services_by_name
        return {
            (attachment.name, container.task): container.service
            for container in self._view.truth.containers.values()
            if container.healthy
            and container.service in known
            and container.task in known[container.service].tasks
            for attachment in known[container.service].tasks[container.task].networks
            if attachment.name in joined
        }
