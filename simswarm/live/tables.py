"""Follow the gossip tables of simswarm's live nodes by their trace records.

Docker's nodes write no such records, so nothing is ever found missing there.

Not here: the full comparison of a simulated node's tables (`state/gossip_tables.py`).
"""

from __future__ import annotations

from collections import defaultdict

from simswarm.runner.state.view import ClusterView
from simswarm.swarm.base.trace import TraceRecord


class KnownTasks:
    """The tasks to which each node sends requests."""

    def __init__(self, view: ClusterView) -> None:
        self._view = view
        self._joined: defaultdict[str, set[str]] = defaultdict(set)
        """By node: the names of its networks."""
        self._tasks: defaultdict[str, dict[tuple[str, str], str]] = defaultdict(dict)
        """By node: the service of each task, by its network's name and its own id."""

    def on_record(self, record: TraceRecord) -> None:
        """Apply a record."""
        node, network = record.node, record.get("network", None)
        match record.kind, record.get("action", None):
            case "overlay.network", "join":
                self._joined[node].add(network)
            case "overlay.network", _:
                self._joined[node].discard(network)
            case "overlay.record", "add":
                self._tasks[node][network, record.get("task")] = record.get("service")
            case "overlay.record", _:
                self._tasks[node].pop((network, record.get("task")), None)
            case "process.crash" | "node.left", _:
                self._joined.pop(node, None)
                self._tasks.pop(node, None)

    def stale_tables(self) -> str:
        """Describe a node whose tables differ from the running containers; empty if none does."""
        for node, joined in self._joined.items():
            expected, found = self._expected(joined), self._tasks[node]
            for key in expected.keys() - found.keys():
                return f"{node} doesn't know all tasks of {expected[key]} yet"
            for network, task in found.keys() - expected.keys():
                if network in joined:
                    return f"{node} still knows an old task of {found[network, task]}"
        return ""

    def _expected(self, joined: set[str]) -> dict[tuple[str, str], str]:
        known = self._view.committed.services_by_name
        return {
            (attachment.name, one.task): one.service
            for one in self._view.truth.containers.values()
            if one.healthy and one.service in known and one.task in known[one.service].tasks
            for attachment in known[one.service].tasks[one.task].networks
            if attachment.name in joined
        }
