"""A quorum without a spare member, while all other members are cut off and paused."""

from __future__ import annotations

from simswarm.swarm.raft import Membership, RaftID
from simswarm.swarm.raft.membership import member_ids
from tests.swarm.raft.search import exemptions
from tests.swarm.raft.search.group import Group
from tests.swarm.raft.search.history import is_quorum
from tests.swarm.raft.search.host import Host
from tests.swarm.raft.search.report import describe_members


def draw_members(group: Group) -> set[RaftID]:
    """Draw a minimal quorum or, sometimes, all members."""
    random = group.random
    order = random.sample(list(group.hosts), len(group.hosts))
    if random.random() < 0.5:  # Keep the leader, because an election repairs too much.
        order.sort(key=lambda id: group.hosts[id].is_leader)
    ids = set(order)
    if random.random() < 0.8:
        for id in order:
            if is_quorum(group.history.membership, ids - {id}):
                ids.remove(id)
    return ids


class BareQuorum:
    """The members on the healthy side of the group's partition."""

    def __init__(self, group: Group) -> None:
        self.group = group

    @property
    def ids(self) -> set[RaftID]:
        return self.group.network.partition

    def list_hosts(self) -> list[Host]:
        return [self.group.hosts[id] for id in sorted(self.ids)]

    def connect(self, ids: set[RaftID]) -> None:
        """Make exactly these members the healthy ones."""
        if ids != self.ids:
            self.group.story.append(f"continue with {describe_members(ids)}")
            self.group.network.partition = ids

    def tick(self) -> None:
        """Advance the clocks by one tick, and finish the work that results."""
        group = self.group
        for host in group.hosts.values():
            if host.id in self.ids or exemptions.is_pause_unsafe(group.settings.raft):
                group.tick(host)
        group.settle()

    def follow_membership(self) -> Host | None:
        """Add the members that a quorum needs, stop removed ones, and return the leader, if any."""
        history = self.group.history
        hosts = self.list_hosts()
        ids = member_ids(history.membership)
        relevant = [host for host in hosts if host.id in ids or host.is_leader] or hosts
        newest = max(relevant, key=lambda host: (host.raft.term, host.is_leader))
        candidate = _find_best_candidate(hosts, history.membership)
        self._complete(history.membership)
        if stale := exemptions.get_stale_membership(history, candidate):
            self._complete(stale)
        if newest.is_leader and exemptions.is_leader_outdated(history, newest):
            self._complete(newest.raft.membership)
        self._shorten_stall(candidate, newest)
        if not newest.is_leader or len(self.ids) > len(hosts):
            return None
        if newest.raft.membership == history.membership:
            # Raft leaves it to the application to stop a removed member.
            self.connect(self.ids & {newest.id, *newest.raft.peers})
        return newest

    def _complete(self, membership: Membership) -> None:
        """Add random voters until the members are a quorum of the configuration."""
        while not is_quorum(membership, self.ids):
            missing = {*membership.voters, *membership.outgoing} - self.ids
            self.connect(self.ids | {self.group.random.choice(sorted(missing))})

    def _shorten_stall(self, candidate: Host, ahead: Host) -> None:
        """Force elections while nothing else would carry the highest term to the others."""
        for host in self.list_hosts():
            if host.is_leader and exemptions.is_leader_ignored(host, ahead):
                self.group.step_down(host)
                self.group.campaign(host)
        if exemptions.is_candidate_ignored(candidate, ahead):
            self.group.campaign(candidate)


def _find_best_candidate(hosts: list[Host], membership: Membership) -> Host:
    """Return the voter with the most up-to-date log."""
    voters = [host for host in hosts if host.id in membership.voters + membership.outgoing]
    return max(
        voters or hosts,
        key=lambda host: (host.raft.log.last_term, host.raft.last_index, host.raft.commit),
    )
