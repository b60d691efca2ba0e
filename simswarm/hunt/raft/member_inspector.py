"""Finds the Raft leader, and the Raft events in a member's step (its reaction to one input).

    step ──effects──> events: vote · campaign · append · lead · commit · snapshot · config
                               └──> a `CrashOnEvent` waits for one of them

`lab/watching.py` has a subclass for the Raft implementations of users.

Not here: the crashes at these events (`nemesis.py`).
"""

from __future__ import annotations

from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.oracles import ACKNOWLEDGEMENT, VOTE, VOTE_REQUEST
from simswarm.swarm.base.effects import Effect, Send, Write
from simswarm.swarm.raft import Role
from simswarm.swarm.raftmember.snapshots import is_snapshot
from simswarm.swarm.wire.codec import tag_of
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import World


class MemberInspector:
    """Inspects members that run simswarm's own Raft."""

    def __init__(self) -> None:
        self._configs: dict[str, object] = {}
        self._led: dict[str, int] = {}
        self._commits: dict[str, int] = {}

    def leader(self, world: World) -> str:
        """Return the leader of the newest term; empty if there is none."""
        return leader_of(world)

    def leads(self, host: Host) -> bool:
        """Return True if a member considers itself the leader."""
        node = host.node
        return isinstance(node, HuntNode) and node.raw.raft.role is Role.LEADER

    def booted(self, host: Host) -> None:
        """Forget a member's earlier state after a boot."""
        self._led[host.name] = self._commits[host.name] = 0
        self._configs.pop(host.name, None)

    def events(self, host: Host, effects: list[Effect]) -> list[str]:
        """Return the names of the notable events that a member's step contains."""
        node, name = host.node, host.name
        if not isinstance(node, HuntNode):
            return []
        found = []
        tags, files = [], []
        for effect in effects:
            if type(effect) is Send:
                tags.append(tag_of(effect.frame))
            elif type(effect) is Write:
                files.append(effect.file)
        if VOTE in tags:
            found.append("vote")
        if VOTE_REQUEST in tags:
            found.append("campaign")
        if ACKNOWLEDGEMENT in tags or files:
            found.append("append")
        if files and any(map(is_snapshot, files)):
            found.append("snapshot")
        raft = node.raw.raft
        if self._configs.setdefault(name, raft.membership) is not raft.membership:
            self._configs[name] = raft.membership
            found.append("config")
        if raft.role is Role.LEADER:
            if self._led.get(name) != raft.term:
                self._led[name] = raft.term
                found.append("lead")
            elif raft.commit > self._commits.get(name, 0):
                found.append("commit")
            self._commits[name] = raft.commit
        return found


def leader_of(world: World) -> str:
    """Return the leader of the newest term; empty if there is none."""
    newest_term, leader = 0, ""
    for name, host in world.hosts.items():
        node = host.node
        if isinstance(node, HuntNode):
            raft = node.raw.raft
            if raft.term > newest_term and raft.role is Role.LEADER:
                newest_term, leader = raft.term, name
    return leader
