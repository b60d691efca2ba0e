"""The node-local copies that a Docker engine creates of swarm-scoped networks.

The engine creates a copy for the first task that needs the network, and deletes it when the last
such task has stopped. A copy can therefore outlive a network that was removed from the store, and
conflict with a new network:

    same name      the new network's tasks stay STARTING until the copy is gone
    same addresses they are REJECTED

A task is also REJECTED if one of its networks overlaps with a node-local network, such as a bridge.
Copies are kept in memory only.

Source: moby daemon/cluster/executor/container (adapter.go: createNetworks, removeNetworks;
controller.go: Start; executor.go: Configure), daemon/network.go (createNetwork); seen on 20.10.24
and 28.5.2.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from typing import Literal

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.base.trace.containers import NetworkCopyChanged
from simswarm.swarm.model.networks import Attachment, format_overlap_error, has_overlap
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.versions import Rules

_PREDEFINED = ("bridge", "host")


@dataclass(slots=True)
class _NetworkCopy:
    attachment: Attachment
    """The network attachment of the task that caused the copy to be created."""
    tasks: set[str] = field(default_factory=set)


class NetworkCopies:
    """The swarm networks that currently exist on one node's engine."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self.local_subnets: tuple[str, ...] = ()
        """The subnets of the node-local networks."""
        self._copies: dict[str, _NetworkCopy] = {}
        """The local copies, by network id."""
        self._conflicting_names: set[str] = set()
        """The names of copies that block the creation of another network with the same name."""
        self._has_freed_name = False

    def create(self, task: Task, rules: Rules) -> str:
        """Create a task's swarm networks on the local engine, unless their names are in use.

        Returns:
            The engine's error, or an empty string.
        """
        for network in _list_swarm_networks(task):
            if network.network_id not in self._copies:
                others = [copy.attachment for copy in self._copies.values()]
                if any(other.name == network.name for other in others):
                    self._conflicting_names.add(network.name)
                    continue
                taken = [address for other in others for address in other.addresses]
                if has_overlap(network.addresses, (*taken, *self.local_subnets)):
                    return format_overlap_error(rules)
                self._copies[network.network_id] = _NetworkCopy(network)
                self._trace_network_action(network, "create")
            self._copies[network.network_id].tasks.add(task.id)
        return ""

    def has_all_networks(self, task: Task) -> bool:
        """Return True if all of the task's swarm networks exist on the local engine."""
        return all(network.network_id in self._copies for network in _list_swarm_networks(task))

    def pop_name_freed_flag(self) -> bool:
        """Return True if a network with a conflicting name was deleted since the last call."""
        has_freed = self._has_freed_name
        self._has_freed_name = False
        return has_freed

    def release(self, task: Task) -> None:
        """Release a terminated task's networks, and delete the copies that no other task uses."""
        for network in task.networks:
            if (copy := self._copies.get(network.network_id)) is not None:
                copy.tasks.discard(task.id)
                if not copy.tasks:
                    self._delete_copy(network.network_id)

    def detach(self, ids: Iterable[str], running: Collection[str]) -> None:
        """Delete the local instances of swarm networks from which this node was detached.

        A copy stays if one of the `running` tasks uses it.
        """
        for id in ids:
            if id in self._copies and self._copies[id].tasks.isdisjoint(running):
                self._delete_copy(id)

    def _delete_copy(self, id: str) -> None:
        network = self._copies.pop(id).attachment
        self._trace_network_action(network, "destroy")
        if network.name in self._conflicting_names:
            self._conflicting_names.remove(network.name)
            self._has_freed_name = True

    def _trace_network_action(
        self, network: Attachment, action: Literal["create", "destroy"]
    ) -> None:
        self._out.observe(
            NetworkCopyChanged(network=network.name, id=network.network_id, action=action)
        )


def _list_swarm_networks(task: Task) -> list[Attachment]:
    return [network for network in task.networks if network.name not in _PREDEFINED]
