"""Keeps one connection from each manager to every other member of its Raft group.

A manager connects to a member as soon as it knows of it, even if it has nothing to send. A node
that leaves the group and joins again is a new member, and gets a new connection.

Source: swarmkit manager/state/raft/transport/transport.go (AddPeer, RemovePeer).
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.swarm.base.trace.consensus import RaftReconnected
from simswarm.swarm.base.trace.record import TraceRecord
from simswarm.swarm.model.config import Member
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.network.links import Link
from simswarm.worlds.sim.network.manager_connection import ManagerConnection
from simswarm.worlds.sim.network.streams import Port

Record = Callable[[str, TraceRecord], None]
"""A callback that adds a trace record. It receives the node, the record's kind and its fields."""


@dataclass(slots=True, eq=False)
class _Peers:
    """The connections of one process by target, and the members for which it has opened them."""

    members: tuple[Member, ...] = ()
    connections: dict[str, ManagerConnection] = field(default_factory=dict)


@dataclass(slots=True, eq=False, repr=False)
class ConnectionPool:
    """All connections between the managers of a simulated network."""

    _env: SimEnvironment
    _entropy: Entropy
    _ports: Mapping[str, Port]
    _get_link: Callable[[Port, Port], Link]
    _record: Record
    _by_source: dict[str, _Peers] = field(default_factory=dict)

    def __iter__(self) -> Iterator[ManagerConnection]:
        for peers in self._by_source.values():
            yield from peers.connections.values()

    def follow_membership(self, source: Port) -> _Peers:
        """Connect a manager to its new members, end the backoff for others, and return them all."""
        peers = self._by_source.get(source.name)
        if peers is None:
            peers = self._by_source[source.name] = _Peers()
        members = source.list_raft_members() if source.list_raft_members else ()
        if members is peers.members:
            return peers
        changed = {member.address for member in members if member not in peers.members}
        changed |= {member.address for member in peers.members if member not in members}
        peers.members = members
        for name, connection in peers.connections.items():
            is_outdated = name in changed or source.name in changed
            # A working connection still delivers its last messages to a removed member.
            if is_outdated and not connection.is_working:
                connection.close()
        for member in members:
            if member.address != source.name and member.address in self._ports:
                self.connect(source, self._ports[member.address])
        return peers

    def connect(self, source: Port, target: Port) -> ManagerConnection:
        """Return a manager's connection to a node, and begin to open it if it is idle."""
        connections = self.follow_membership(source).connections
        if target.name not in connections:
            name = f"connection/{source.name}>{target.name}/{source.incarnation}"
            link = self._get_link(source, target)
            connections[target.name] = ManagerConnection(
                self._env, self._entropy.fork(name), self, source, target, link
            )
        connection = connections[target.name]
        connection.connect()
        return connection

    def check_candidate(self, voter: Port, candidate: Port) -> bool:
        """Return False if a candidate is a member of the voter's group, and a call to it fails."""
        members = self.follow_membership(voter).members
        if all(member.address != candidate.name for member in members):
            return True
        return self.connect(voter, candidate).check_health()

    def on_reconnected(self, source: Port, target: Port, delay: Duration) -> None:
        """Record that a connection is open again, `delay` after its peer became available."""
        record = RaftReconnected(subject=target.name, delay=round(delay / SECOND, 3))
        self._record(source.name, record)

    def on_paths_changed(self) -> None:
        """Let all connections track a crash, a boot or a change of the links."""
        for connection in self:
            connection.on_path_changed()

    def on_node_crashed(self, port: Port) -> None:
        """Discard the connections of a process that has ended."""
        for connection in self._by_source.pop(port.name, _Peers()).connections.values():
            connection.close()
        self.on_paths_changed()

    def on_closed_by_peer(self, source: Port, target: Port) -> None:
        """Close a connection, because the kernel of its killed peer has closed the other end."""
        for connection in self:
            if connection.source is source and connection.target is target:
                connection.on_closed_by_peer()
