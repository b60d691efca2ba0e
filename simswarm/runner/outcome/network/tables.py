"""Checks that each node's tables come to equal the running containers, with nothing left over."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.outcome.base import Observed, OutcomeCheck
from simswarm.runner.outcome.network.disturbances import all_tables
from simswarm.runner.outcome.network.expected import TABLE_RECORDS, ExpectedTables, overlays_of
from simswarm.runner.outcome.network.group import ready_nodes
from simswarm.runner.state.gossip_tables import Fact, describe_differences
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.model.objects import Node, TaskState
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.store import Change

PATIENCE = 5
"""The number of seconds that the swarm gets for differences that have only just arisen. There may
always be some, if containers keep exiting."""


class TablesAreRight(OutcomeCheck):
    """In the end each ready node is on the networks that it needs, and its names, virtual IPs, open
    ports and overlay peers lead to the running containers and to nothing else."""

    rule = "tables equal the running containers"
    record_kinds = TABLE_RECORDS

    def __init__(self, run: Observed) -> None:
        super().__init__(run)
        self._expected = ExpectedTables(run)
        self._before: set[tuple[str, Fact | str]] = set()
        """The nodes and their differences a second ago."""
        self._patience = PATIENCE

    def on_committed(self, changes: Sequence[Change]) -> None:
        self._expected.on_committed(changes)

    def on_record(self, record: TraceRecord) -> None:
        self._expected.on_record(record)

    def missing(self) -> str:
        before, self._before = self._before, set()
        committed, tables = self.view.committed, all_tables(self.run)
        networks = committed.removed_networks | committed.networks
        names = {id: network.spec.name for id, network in networks.items()}
        ready, old, new = ready_nodes(self.run), list[str](), list[str]()
        for node, found in self._expected.compare().items():
            self.checked += found.compared
            for quirk in found.excused.values():
                self.excuse(quirk)
            differences = found.missing | found.wrong
            self._before.update((node, fact) for fact in differences)
            if differences:
                text = describe_differences(found.missing, found.wrong, names)
                is_old = any((node, fact) in before for fact in differences)
                (old if is_old else new).append(f"the tables of {node} differ ({text})")
            for text in self._wrong_networks(ready[node], tables[node], names):
                self._before.add((node, text))
                (old if (node, text) in before else new).append(f"{node} {text}")
        if old or not new or not self._patience:
            return next(iter(old), "")
        self._patience -= 1
        return new[0]

    def _wrong_networks(
        self, node: Node, tables: NodeNetworks, names: dict[str, str]
    ) -> Iterator[str]:
        """Describe each network that a node is on without a task there, or lacks for one."""
        committed, db = self.view.committed, tables.gossip.db
        tasks = (self._expected.tasks.get(id) for id in committed.nodes[node.id].tasks)
        used = {
            attachment.network_id
            for task in tasks
            if task is not None and task.status.state <= TaskState.RUNNING
            for attachment in overlays_of(task)
        }
        attached = {attachment.network_id for attachment in node.attachments}
        in_use = self._expected.networks_in_use(node.name)
        joined = {id for id, one in db.attachments.get(db.name, {}).items() if not one.leaves}
        for id, name in names.items():
            is_ingress = id in committed.networks and committed.networks[id].spec.ingress
            if id in attached and not (id in used or is_ingress):
                yield f"has an address on {name}, but no task"
            elif id in joined and not (id in attached or id in in_use or tables.has_client(id)):
                yield f"hasn't left the network {name}"
            elif id in attached and id not in joined:
                yield f"hasn't joined the network {name}"
