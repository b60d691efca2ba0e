"""Checks that gossip itself spreads changes, and doesn't leave them to the full sync every 30 s.

Gossip may miss a node by chance, so a change is late only if it has missed most nodes. The check
fails if most changes of one kind are late although nothing disturbed them.
"""

from __future__ import annotations

from collections import defaultdict, deque
from dataclasses import dataclass

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import DISTURBANCES, CalmTime, all_tables
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.gossip.networkdb import Key, NodeState
from simswarm.swarm.node.networks import ENDPOINTS, NodeNetworks

SPREAD_TIME: Duration = 1900 * MILLISECOND
"""Docker gives gossip 2 s before it stops a container (moby: defaultGossipConvergeDelay)."""
LEAST_LATE = 3
"""The number of different seconds with late changes that can't be chance."""
LARGEST_EVENT = 1300
"""The bytes of an event that certainly fits into a packet."""
LIGHT_LOAD = 3 * LARGEST_EVENT
"""With more bytes in a node's queue, a change may have to wait for several packets."""
KINDS = {
    "add": "new tasks",
    "disable": "tasks that are about to stop",
    "remove": "tasks that have ended",
    "fetch": "the tasks of a network that they join",
    "join": "nodes that join a network",
    "leave": "nodes that leave a network",
}


@dataclass(slots=True, eq=False)
class _Change:
    """A change, and the nodes that have yet to hear of it."""

    at: Instant
    kind: str
    owner: NodeNetworks
    network: str
    """Its id."""
    task: str
    waiting: dict[str, NodeNetworks]
    receivers: int
    """The number of nodes that had to hear of it."""
    is_replaced: bool = False


class ChangesSpread(OutcomeCheck):
    """While nothing disturbs gossip, most changes of each kind reach most nodes within 2 s."""

    rule = "changes spread by gossip"
    record_kinds = (*DISTURBANCES, "overlay.")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm = CalmTime(run)
        self._open: deque[_Change] = deque()
        self._seconds: defaultdict[tuple[str, bool], set[int]] = defaultdict(set)
        """By kind, and True if late: the seconds in which such changes were made."""

    def on_record(self, record: TraceRecord) -> None:
        self._judge_due()
        self._calm.on_record(record)
        if not record.kind.startswith("overlay."):
            return
        tables, networks = self.view.gossip_tables(record.node), self.view.committed.networks
        ids = [id for id, one in networks.items() if one.spec.name == record.get("network")]
        if tables is None or len(ids) != 1:
            return
        if record.kind == "overlay.network":
            self._on_network(record.node, tables, ids[0], record.get("action"))
        else:
            self._on_task(record, tables, ids[0])

    def missing(self) -> str:
        self._judge_due()
        return ""

    def _on_network(self, node: str, own: NodeNetworks, network: str, action: str) -> None:
        for change in self._open:
            if change.network == network and change.owner is own:
                change.is_replaced = True
            elif change.network == network and change.task:
                change.waiting.pop(node, None)
        others = {
            name: tables
            for name, tables in all_tables(self.run).items()
            if tables is not own and _knows(tables, own) and _knows(own, tables)
        }
        self._expect(action, own, network, "", others)
        for other in others.values():
            if action == "join" and _is_peer(own, other, network):
                for place, entry in other.gossip.db.entries.items():
                    is_theirs = entry.owner == other.gossip.name and not entry.is_deleted
                    if is_theirs and place[:2] == (network, ENDPOINTS):
                        self._expect("fetch", other, network, place.key, {node: own})

    def _on_task(self, record: TraceRecord, own: NodeNetworks, network: str) -> None:
        task, action = record.get("task"), record.get("action")
        place = Key(network, ENDPOINTS, task)
        entry = own.gossip.db.entries.get(place)
        is_owner = entry is not None and entry.owner == own.gossip.name
        for change in self._open:
            if change.task == task and change.network == network:
                if is_owner:
                    change.is_replaced = True
                elif action == ("add" if change.kind == "fetch" else change.kind):
                    change.waiting.pop(record.node, None)
                elif (action, change.kind) == ("add", "disable") and record.node in change.waiting:
                    del change.waiting[record.node]
                    self.excuse(Quirk.SYNC_ENABLES_A_TASK)
        if is_owner:
            peers = {
                name: tables
                for name, tables in all_tables(self.run).items()
                if tables is not own and tables.is_on(network)
                if _is_peer(tables, own, network) and _is_peer(own, tables, network)
                if action == "add" or place in tables.gossip.db.entries
            }
            self._expect(action, own, network, task, peers)

    def _expect(
        self, kind: str, owner: NodeNetworks, network: str, task: str, by: dict[str, NodeNetworks]
    ) -> None:
        # As in memberlist, a message that replaces a queued one may get the number of the next,
        # which then takes its place (`swarm/gossip/broadcasts.py`).
        replaces = kind != "fetch" and any(
            (one.owner, one.network, one.task) == (owner, network, task) for one in self._open
        )
        if by and not replaces and not is_busy(owner, network):
            now = self.run.world.now
            self._open.append(_Change(now, kind, owner, network, task, by, len(by)))

    def _judge_due(self) -> None:
        now = self.run.world.now
        while self._open and self._open[0].at + SPREAD_TIME < now:
            change = self._open.popleft()
            present = all_tables(self.run).values()
            is_undisturbed = self._calm.has_lasted(now - change.at + 2 * SECOND)
            is_excluded = change.is_replaced or is_busy(change.owner, change.network)
            if is_undisturbed and change.owner in present and not is_excluded:
                waiting = [name for name, one in change.waiting.items() if one in present]
                self._judge(change, [name for name in waiting if _lacks(change, name)])

    def _judge(self, change: _Change, late_nodes: list[str]) -> None:
        self.checked += 1
        is_late = 2 * len(late_nodes) > change.receivers
        self._seconds[change.kind, is_late].add(change.at // SECOND)
        late, timely = (len(self._seconds[change.kind, key]) for key in (True, False))
        if is_late and late >= LEAST_LATE and late > timely:
            self.fail(
                f"nodes hear of {KINDS[change.kind]} after more than 2 s, although nothing "
                f"disturbs gossip: {late} times, last {', '.join(late_nodes)}"
            )


def _lacks(change: _Change, node: str) -> bool:
    """True if a node that was waiting for a change still is. Only tasks have records."""
    if change.task:
        return True
    return _is_peer(change.waiting[node], change.owner, change.network) != (change.kind == "join")


def is_busy(tables: NodeNetworks, network: str) -> bool:
    """Return True if a change on a network may have to wait for a node's other messages."""
    queue = tables.gossip.db.table_queues.get(network)
    sizes = [] if queue is None else [one.size for one in queue.waiting]
    return sum(sizes) > LIGHT_LOAD or max(sizes, default=0) > LARGEST_EVENT


def _knows(tables: NodeNetworks, other: NodeNetworks) -> bool:
    known = tables.gossip.db.nodes.get(other.gossip.name)
    return known is not None and known.state is NodeState.ACTIVE


def _is_peer(tables: NodeNetworks, other: NodeNetworks, network: str) -> bool:
    return other.gossip.name in tables.gossip.db.peers.get(network, ())
