"""Inspects Raft members to find the leader and to detect events such as votes and commits.

    step ──effects──> events: vote · campaign · append · lead · commit · snapshot · config
                               └──> a `CrashOnEvent` waits for one of them

`lab/view_checks.py` has a subclass for the Raft implementations of users.

Crashes at these events are injected by `nemesis.py`.
"""

from __future__ import annotations

from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.oracles import ACKNOWLEDGEMENT, VOTE, VOTE_REQUEST
from simswarm.swarm.base.effects import Effect, Send, Write
from simswarm.swarm.raft import Role
from simswarm.swarm.raftmember.snapshots import is_snapshot
from simswarm.swarm.wire.codec import peek_tag
from simswarm.worlds.sim.driver import Host
from simswarm.worlds.sim.world import SimulatedWorld


class MemberInspector:
    """Reads the internal state of Raft members to find the leader and detect protocol events."""

    def __init__(self) -> None:
        self._configs: dict[str, object] = {}
        self._led: dict[str, int] = {}
        self._commits: dict[str, int] = {}

    def find_leader(self, world: SimulatedWorld) -> str:
        """Return the name of the leader with the highest term, or "" if there is no leader."""
        return find_leader(world)

    def is_leader(self, host: Host) -> bool:
        """Return True if a member considers itself the leader."""
        node = host.node
        return isinstance(node, HuntNode) and node.raw.raft.role is Role.LEADER

    def on_boot(self, host: Host) -> None:
        """Clear the cached state of a member that has just (re)started."""
        self._led[host.name] = self._commits[host.name] = 0
        self._configs.pop(host.name, None)

    def detect_events(self, host: Host, effects: list[Effect]) -> list[str]:
        """Return the Raft events, such as `vote`, that the member's last input caused."""
        node = host.node
        name = host.name
        if not isinstance(node, HuntNode):
            return []
        events = []
        tags = []
        files = []
        for effect in effects:
            if type(effect) is Send:
                tags.append(peek_tag(effect.frame))
            elif type(effect) is Write:
                files.append(effect.file)
        if VOTE in tags:
            events.append("vote")
        if VOTE_REQUEST in tags:
            events.append("campaign")
        if ACKNOWLEDGEMENT in tags or files:
            events.append("append")
        if files and any(map(is_snapshot, files)):
            events.append("snapshot")
        raft = node.raw.raft
        if self._configs.setdefault(name, raft.membership) is not raft.membership:
            self._configs[name] = raft.membership
            events.append("config")
        if raft.role is Role.LEADER:
            if self._led.get(name) != raft.term:
                self._led[name] = raft.term
                events.append("lead")
            elif raft.commit > self._commits.get(name, 0):
                events.append("commit")
            self._commits[name] = raft.commit
        return events


def find_leader(world: SimulatedWorld) -> str:
    """Return the name of the leader with the highest term, or "" if there is no leader."""
    newest_term = 0
    leader = ""
    for name, host in world.hosts.items():
        node = host.node
        if isinstance(node, HuntNode):
            raft = node.raw.raft
            if raft.term > newest_term and raft.role is Role.LEADER:
                newest_term = raft.term
                leader = name
    return leader
