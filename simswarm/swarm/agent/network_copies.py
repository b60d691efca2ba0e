"""A node's own copies of the swarm's networks.

The engine creates a copy for the first task that needs the network, and deletes it when the last
one has stopped. So a copy outlives a network that was removed from the store, and is in the way of
a new network:

    same name      the new network's tasks stay STARTING until the copy is gone
    same addresses they are REJECTED

Copies are kept in memory only.

Source: moby daemon/cluster/executor/container (adapter.go: createNetworks, removeNetworks;
controller.go: Start; executor.go: Configure), daemon/network.go (createNetwork); seen on 20.10.24
and 28.5.2.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.model.networks import Attachment, parse_subnet
from simswarm.swarm.model.objects import Task
from simswarm.swarm.model.versions import Rules

POOL_OVERLAPS = "Pool overlaps with other one on this address space"
_PREDEFINED = ("bridge", "host")


@dataclass(slots=True)
class _Copy:
    attachment: Attachment
    """That of the first task."""
    tasks: set[str] = field(default_factory=set)


class NetworkCopies:
    """The networks of the swarm that one engine has."""

    def __init__(self, out: Outbox) -> None:
        self._out = out
        self._copies: dict[str, _Copy] = {}
        """By the network's id."""
        self._awaited: set[str] = set()
        """Names of copies that were in the way of another network."""
        self._has_freed_name = False

    def create(self, task: Task, rules: Rules) -> str:
        """Create the copies that a task needs, unless their names are taken.

        Returns:
            The engine's error, or an empty string.
        """
        for wanted in _copied(task):
            if wanted.network_id not in self._copies:
                others = [copy.attachment for copy in self._copies.values()]
                if any(other.name == wanted.name for other in others):
                    self._awaited.add(wanted.name)
                    continue
                if any(_overlap(wanted, other) for other in others):
                    return "invalid pool request: " * rules.invalid_pool_request + POOL_OVERLAPS
                self._copies[wanted.network_id] = _Copy(wanted)
                self._observe(wanted, "create")
            self._copies[wanted.network_id].tasks.add(task.id)
        return ""

    def has_all(self, task: Task) -> bool:
        """True if the engine has every network of the task."""
        return all(wanted.network_id in self._copies for wanted in _copied(task))

    def take_freed_name(self) -> bool:
        """True if a copy that was in the way has been deleted since the last call."""
        has_freed, self._has_freed_name = self._has_freed_name, False
        return has_freed

    def release(self, task: Task) -> None:
        """Delete the copies that only this ended task has used."""
        for wanted in task.networks:
            if (copy := self._copies.get(wanted.network_id)) is not None:
                copy.tasks.discard(task.id)
                if not copy.tasks:
                    self._delete(wanted.network_id)

    def detach(self, ids: Iterable[str], running: Collection[str]) -> None:
        """Delete copies of networks that the node was taken off.

        A copy stays if one of the `running` tasks uses it.
        """
        for id in ids:
            if id in self._copies and self._copies[id].tasks.isdisjoint(running):
                self._delete(id)

    def _delete(self, id: str) -> None:
        network = self._copies.pop(id).attachment
        self._observe(network, "destroy")
        if network.name in self._awaited:
            self._awaited.remove(network.name)
            self._has_freed_name = True

    def _observe(self, network: Attachment, action: str) -> None:
        self._out.observe(
            "engine.network", network=network.name, id=network.network_id, action=action
        )


def _copied(task: Task) -> list[Attachment]:
    return [network for network in task.networks if network.name not in _PREDEFINED]


def _overlap(first: Attachment, second: Attachment) -> bool:
    return any(
        own is not None and other is not None and own.overlaps(other)
        for own in map(parse_subnet, first.addresses)
        for other in map(parse_subnet, second.addresses)
    )
