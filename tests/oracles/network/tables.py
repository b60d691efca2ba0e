"""Checks that each node's routing tables converge to exactly the running containers."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.runner.state.gossip_tables import Fact, describe_differences
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.objects import Node, TaskState
from simswarm.swarm.node.networks import NodeNetworks
from simswarm.swarm.store import Change
from tests.oracles.base import OutcomeCheck, RunContext
from tests.oracles.network.disturbances import collect_gossip_tables
from tests.oracles.network.expected import (
    TABLE_RECORDS,
    ExpectedTables,
    get_overlay_attachments,
)
from tests.oracles.network.group import find_ready_nodes

GRACE_SECONDS = 5
"""The maximum number of seconds to wait for newly found routing table errors to disappear.

The limit is needed because crash-looping containers cause new differences indefinitely.
"""


class TablesMatchContainers(OutcomeCheck):
    """Checks that each ready node's routing tables match the running containers.

    The node must have joined exactly the networks that it needs. Its DNS names, virtual IPs, open
    ports and overlay peers must point to the running containers and to nothing else.
    """

    rule = "tables equal the running containers"
    record_kinds = TABLE_RECORDS

    def __init__(self, run: RunContext) -> None:
        super().__init__(run)
        self._expected = ExpectedTables(run)
        self._before: set[tuple[str, Fact | str]] = set()
        """The (node, difference) pairs that were found one second ago."""
        self._grace_left = GRACE_SECONDS

    def on_committed(self, changes: Sequence[Change]) -> None:
        self._expected.on_committed(changes)

    def on_record(self, record: TraceRecord) -> None:
        self._expected.on_record(record)

    def find_unmet_condition(self) -> str:
        before, self._before = self._before, set()
        committed, tables = self.view.committed, collect_gossip_tables(self.run)
        networks = committed.removed_networks | committed.networks
        names = {id: network.spec.name for id, network in networks.items()}
        ready, old, new = find_ready_nodes(self.run), list[str](), list[str]()
        for node, comparison in self._expected.compare().items():
            self.checked += comparison.compared
            for quirk in comparison.exemptions.values():
                self.exempt(quirk)
            differences = comparison.missing | comparison.wrong
            self._before.update((node, fact) for fact in differences)
            if differences:
                text = describe_differences(comparison.missing, comparison.wrong, names)
                is_old = any((node, fact) in before for fact in differences)
                (old if is_old else new).append(
                    f"the routing tables of {node} are incorrect ({text})"
                )
            for text in self._check_networks(ready[node], tables[node], names):
                self._before.add((node, text))
                (old if (node, text) in before else new).append(f"{node} {text}")
        if old or not new or not self._grace_left:
            return next(iter(old), "")
        self._grace_left -= 1
        return new[0]

    def _check_networks(
        self, node: Node, tables: NodeNetworks, names: dict[str, str]
    ) -> Iterator[str]:
        """Yield a message for each network that a node has joined needlessly or failed to join."""
        committed, db = self.view.committed, tables.gossip.db
        tasks = (self._expected.tasks.get(id) for id in committed.nodes[node.id].tasks)
        used = {
            attachment.network_id
            for task in tasks
            if task is not None and task.status.state <= TaskState.RUNNING
            for attachment in get_overlay_attachments(task)
        }
        attached = {attachment.network_id for attachment in node.attachments}
        in_use = self._expected.find_networks_in_use(node.name)
        joined = {
            id
            for id, attachment in db.attachments.get(db.name, {}).items()
            if not attachment.leaves
        }
        for id, name in names.items():
            is_ingress = id in committed.networks and committed.networks[id].spec.ingress
            if id in attached and not (id in used or is_ingress):
                yield f"still has an address on network {name}, but no task that uses the network"
            elif id in joined and not (id in attached or id in in_use or tables.has_client(id)):
                yield f"hasn't left the network {name}"
            elif id in attached and id not in joined:
                yield f"hasn't joined the network {name}"
