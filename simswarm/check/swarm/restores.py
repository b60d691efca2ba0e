"""Detects when a restored backup has led the managers onto conflicting Raft logs.

Raft assumes that a member never forgets what it has stored, and a restore breaks this assumption.
Usually one log remains all the same: the restored manager catches up, stops, or continues alone.
If other managers have survived, there are two more outcomes, after which there is no single
committed log that invariants could be checked against:

    the restored manager helps to elect a leader that lacks committed entries
    it has continued alone, and its group and the abandoned group replicate to each other
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from simswarm.check.raft.safety import RaftSafety
from simswarm.check.swarm.committed import CommittedStream
from simswarm.swarm.raft.messages import Index
from simswarm.swarm.raft.ready import Role
from simswarm.worlds.sim.driver import Host


@dataclass(slots=True, eq=False, repr=False)
class LogConflictDetector:
    """Watches the managers from the restore of a backup on."""

    _restored: str
    _committed: Index
    """The highest committed index at the time of the restore."""
    _safety: RaftSafety
    _stream: CommittedStream
    _terms: dict[str, int] = field(default_factory=dict)
    """Node → the last term in which it was the leader."""

    def on_forced_new_cluster(self) -> None:
        """Stop expecting the entries that the backup lacks, because they are now given up."""
        self._committed = 0

    def find_conflict(self, host: Host, member_names: Mapping[str, str]) -> str | None:
        """Describe the conflict that a node's last step has caused, if any.

        `member_names` are the names under which `RaftSafety` tracks the running managers, by node.
        """
        consensus = host.consensus
        if consensus is None or consensus.halted or (leader := consensus.leader) is None:
            return None
        raft = consensus.raw.raft
        if raft.role is Role.LEADER:
            is_new = self._terms.get(host.name) != raft.term
            self._terms[host.name] = raft.term
            voters = (member_names.get(host.name), member_names.get(self._restored))
            if is_new and all(map(self._lacks_committed_entries, voters)):
                return (
                    f"after the restore of {self._restored}, {host.name} was elected without "
                    "changes that the managers had committed"
                )
        elif self._is_leader_of_other_group(leader.name, host.name, raft.term):
            return (
                f"after the restore of {self._restored}, {host.name} follows {leader.name}, "
                "although their Raft logs have diverged"
            )
        return None

    def _lacks_committed_entries(self, member: str | None) -> bool:
        return member is not None and not self._safety.has_committed_prefix(member, self._committed)

    def _is_leader_of_other_group(self, leader: str, follower: str, term: int) -> bool:
        # The term rules out a leader that the follower remembers from before the groups parted.
        is_tracking = self._stream.is_tracking
        return self._terms.get(leader) == term and is_tracking(leader) != is_tracking(follower)
