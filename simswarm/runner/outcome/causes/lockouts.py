"""Checks that a lock or an invalid certificate keeps a node out only if the scenario causes that.

The other checks expect nothing of such a node, and nothing at all if it costs the quorum.

Not here: damaged disks (`check/swarm/nodes.py`), renewals (`operations/certificates.py`).
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.swarm.base.time import MINUTE, Duration
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import Cluster, Node
from simswarm.swarm.pki.certificates import LEAST_NODE_LIFETIME
from simswarm.swarm.pki.verify import validity_of
from simswarm.swarm.store import Change

SHORTEST_VALIDITY: Duration = LEAST_NODE_LIFETIME - MINUTE
"""No certificate expires sooner after a run's beginning. Its times are rounded to minutes."""


class LockoutsHaveCauses(OutcomeCheck):
    """A node is locked only after autolock. While all clocks are right, certificates are valid
    from their issue until the shortest lifetime has passed."""

    rule = "every lockout has a cause"
    record_kinds = ("node.locked", "node.certificate", "node.left", "clock.fault")

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        machines = run.scenario.cluster.machines
        self._has_right_clocks = not any(one.skew or one.drift_ppm for one in machines)
        self._had_autolock = False
        self._left: set[str] = set()
        """The nodes that may since belong to another swarm."""
        self._chains: set[bytes] = set()

    def on_committed(self, changes: Sequence[Change]) -> None:
        for change in changes:
            item = change.object
            if type(item) is Cluster:
                self._had_autolock |= item.spec.autolock
            elif type(item) is Node and item.certificate is not None:
                self._check_issued(item.name, item.certificate.chain)

    def _check_issued(self, name: str, chain: bytes) -> None:
        if not chain or chain in self._chains or not self._has_right_clocks:
            return
        self._chains.add(chain)
        self.checked += 1
        world, (begin, end) = self.run.world, validity_of(chain)
        wall = next(iter(world.hosts.values())).wall(world.now)
        if begin > wall:
            self.fail(f"the new certificate of {name} isn't valid yet")
        elif end < wall - world.now + SHORTEST_VALIDITY:
            self.fail(f"the new certificate of {name} expires too soon")

    def on_record(self, record: TraceRecord) -> None:
        if record.kind == "clock.fault":
            self._has_right_clocks = False
        elif record.kind == "node.left":
            self._left.add(record.node)
        elif record.node not in self._left and self.view.committed.cluster is not None:
            self._check_lockout(record)

    def _check_lockout(self, record: TraceRecord) -> None:
        self.checked += 1
        if record.kind == "node.locked":
            if not self._had_autolock:
                self.fail(f"{record.node} is locked, though the swarm never had autolock")
        elif self._has_right_clocks and self.run.world.now < SHORTEST_VALIDITY:
            what = f"{record.node} refuses its own certificate"
            self.fail(f"{what}, though all clocks are right: {record.get('message')}")
