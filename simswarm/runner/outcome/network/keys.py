"""Checks that the leader rotates the gossip keys on time, and that every node follows."""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import (
    DISTURBANCES,
    CalmTime,
    all_tables,
    share_keys,
)
from simswarm.runner.outcome.network.group import ready_nodes
from simswarm.runner.outcome.quirks import Quirk
from simswarm.swarm.base.time import HOUR, SECOND, Duration, Instant
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import GOSSIP_KEYS, Cluster
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.store import Change

ROTATION_PERIOD: Duration = 12 * HOUR
"""Source: swarmkit manager/keymanager/keymanager.go (DefaultKeyRotationInterval)."""
SLACK: Duration = 5 * SECOND
"""The time in which an undisturbed swarm commits a rotation and announces it."""


class KeysFollow(OutcomeCheck):
    """The leader replaces the oldest of three keys in each period. Nodes install the same keys, and
    send with the middle one."""

    rule = "rotations of gossip keys end"
    record_kinds = (*DISTURBANCES, "agent.session", "raft.role", "raft.alone", "node.manager")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._calm, self._calm_gossip = CalmTime(run, "raft"), CalmTime(run)
        self._cluster = ""
        self._keys: list[int] = []
        """The newest committed keys, by their Lamport times."""
        self._rings: dict[int, list[int]] = {}
        """All keys that were committed together, by the newest of them."""
        self._rotated: Instant = 0
        self._managers_changed: Instant = 0
        self._sessions: dict[str, Instant] = {}
        """By node: the start of its open session."""
        self._newest: dict[NodeNetworks, int] = {}
        self._has_skipped: set[NodeNetworks] = set()

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            if type(cluster := change.object) is Cluster:
                keys = [key.lamport for key in cluster.network_keys if key.subsystem == GOSSIP_KEYS]
                if keys and keys != self._keys:
                    if cluster.id == self._cluster:
                        self._check_rotation(keys)
                    self._cluster, self._keys, self._rotated = cluster.id, keys, self.run.world.now
                    self._rings[max(keys)] = sorted(keys)

    def on_record(self, record: TraceRecord) -> None:
        now, tables = self.run.world.now, self.view.gossip_tables(record.node)
        self._calm.on_record(record)
        self._calm_gossip.on_record(record)
        match record.kind:
            case "raft.alone":
                self._cluster = ""  # It may go back to older keys.
            case "raft.role" | "node.manager":
                self._managers_changed = now
            case "process.crash" if record.node in self.view.members:
                self._managers_changed = now
            case "agent.session" if record.get("to") != "open":
                self._sessions.pop(record.node, None)
            case "agent.session" if tables is not None:
                self._sessions[record.node] = now
                self._check_ring(record.node, tables)
            case "gossip.keys" if tables is not None:
                self._check_ring(record.node, tables)
            case "gossip.unreadable" if tables is not None:
                sender = self.view.gossip_tables(record.get("source"))
                if sender and share_keys(tables, sender) and self._calm_gossip.lasted > 4 * SLACK:
                    self.fail(f"{record.node} can't read {record.get('source')}, but has its keys")

    def missing(self) -> str:
        self._check_due()
        self.checked += 1
        behind = self._nodes_behind()
        return f"{behind[0]} lacks the newest gossip key" if behind else ""

    @property
    def _period(self) -> Duration:
        config = next(iter(self.run.world.hosts.values())).config
        return ROTATION_PERIOD // config.long_timer_speedup

    def _check_rotation(self, keys: list[int]) -> None:
        self.checked += 1
        self._check_due()
        for node, tables in all_tables(self.run).items():
            self._check_ring(node, tables)  # A node's first keys may have had no record.
        if len(keys) != 3 or keys[:2] != self._keys[1:] or keys[2] <= keys[1]:
            self.fail(f"the gossip keys {self._keys} are followed by {keys}")
        now, calm = self.run.world.now, self._calm.lasted
        age = now - self._rotated
        is_steady = calm > age + SLACK and self._managers_changed < self._rotated
        if is_steady and age < self._period * 9 // 10 - SLACK:
            self.fail(f"the gossip keys are rotated again after only {age // SECOND} s")
        for node in self._nodes_behind() if is_steady and age > SLACK else ():
            opened = self._sessions.get(node, now)
            if self._managers_changed < opened < self._rotated and calm > now - opened:
                self.fail(f"{node} has a session, but lacks a key that is {age // SECOND} s old")

    def _check_due(self) -> None:
        waited = self.run.world.now - max(self._rotated, self._managers_changed)
        waited = min(waited, self._calm.lasted)
        if waited > self._period * 11 // 10 + SLACK and self.view.has_working_leader():
            self.fail(f"the leader hasn't rotated the gossip keys for {waited // SECOND} s")

    def _nodes_behind(self) -> list[str]:
        return [
            node
            for node in ready_nodes(self.run)
            if (tables := self.view.gossip_tables(node)) and self._keys
            if max(self._keys) not in tables.gossip.keys.installed
        ]

    def _check_ring(self, node: str, tables: NodeNetworks) -> None:
        """Compare a node's keys with the committed ones that have the same newest key."""
        ring = tables.gossip.keys
        newest = max(ring.installed, default=0)
        wanted, before = self._rings.get(newest), self._newest.get(tables)
        if wanted is None or newest == before:
            return
        self._newest[tables] = newest
        self.checked += 1
        if before is not None and before != wanted[1]:
            self._has_skipped.add(tables)
            self.excuse(Quirk.MISSED_GOSSIP_KEYS)
        elif ring.primary != wanted[1]:
            self.fail(f"{node} sends with the gossip key {ring.primary} of {wanted}")
        elif tables not in self._has_skipped and sorted(ring.installed) != wanted:
            self.fail(f"{node} has the gossip keys {sorted(ring.installed)}, not {wanted}")
