"""The settings of one Raft node, in ticks and bytes.

Invariants:
    I1. `heartbeat_ticks < election_ticks`: followers receive heartbeats from a healthy leader
        before their election timeout expires.

Source: etcd-io/raft Config; the numbers are swarmkit manager/state/raft/raft.go
(DefaultNodeConfig, DefaultRaftConfig).

Raft only counts ticks; the application chooses the duration of a tick.
"""

from __future__ import annotations

from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import NO_LEADER, RaftID

ELECTION_TICKS = 10
HEARTBEAT_TICKS = 1
MAX_MESSAGE_BYTES = 65_535
MAX_INFLIGHT = 256
SNAPSHOT_TICKS = 60
DRIFT_PERCENT = 10

assert HEARTBEAT_TICKS < ELECTION_TICKS


class RaftConfig(Value, frozen=True):
    """The configuration of one Raft member. Times are in ticks, and sizes in bytes."""

    id: RaftID
    """The id of this member; not 0. Never reuse an id: a member that lost its disk needs a new one.
    """
    members: tuple[RaftID, ...]
    """The ids of all voters, including this member. See also `dynamic`."""
    election_ticks: int = ELECTION_TICKS
    """A follower's election timeout is drawn from election_ticks .. 2*election_ticks - 1."""
    heartbeat_ticks: int = HEARTBEAT_TICKS
    """The number of ticks between a leader's heartbeats; must be less than `election_ticks`."""
    check_quorum: bool = True
    """If True, a leader steps down when it loses contact with a quorum, and followers of an active
    leader ignore vote requests.
    """
    pre_vote: bool = False
    """If True, a member checks that it could win before incrementing its term (THESIS 9.6)."""
    max_message_bytes: int = MAX_MESSAGE_BYTES
    """Maximum payload of one append; an entry that is larger is sent alone."""
    max_inflight: int = MAX_INFLIGHT
    """Maximum number of unacknowledged appends to one follower."""
    dynamic: bool = False
    """If True, membership may change. `members` are then the voters before the first log entry,
    the same on all members (a new member need not be among them), and messages from unknown
    members are accepted.
    """
    snapshot_ticks: int = SNAPSHOT_TICKS
    """Ticks after which a snapshot is sent again if it was neither acknowledged nor reported."""
    max_uncommitted_bytes: int = 0
    """Maximum size of proposed data that isn't applied yet; a leader refuses proposals beyond
    it. 0: no limit. A single larger proposal is accepted when no other is pending.
    """
    lease_reads: bool = False
    """If True, leaders serve reads from a lease instead of contacting a quorum for each read.
    Requires `check_quorum`, and must be the same on all members.
    """
    drift_percent: int = DRIFT_PERCENT
    """The maximum clock drift between two members, in percent, that leases must tolerate."""
    max_apply_bytes: int = 0
    """Maximum size of the committed entries in one `Ready`, or 0 for no limit. An entry that is
    larger is returned alone.
    """

    def validate(self) -> None:
        """Check each field and the rules between fields.

        Raises:
            InvalidSpec: A value is out of range, or two settings conflict.
        """
        if self.id == NO_LEADER or NO_LEADER in self.members:
            raise InvalidSpec("raft: 0 is not a valid member id")
        if self.id not in self.members and not self.dynamic:
            raise InvalidSpec(f"raft: members must include this member's id {self.id}")
        if len(frozenset(self.members)) != len(self.members):
            raise InvalidSpec("raft: a member is listed twice")
        if self.heartbeat_ticks < 1:
            raise InvalidSpec("raft: heartbeat_ticks must be at least 1")
        if self.election_ticks <= self.heartbeat_ticks:
            raise InvalidSpec("raft: election_ticks must be greater than heartbeat_ticks")
        if self.lease_reads and not self.check_quorum:
            raise InvalidSpec("raft: lease_reads needs check_quorum")
        if self.drift_percent < 0:
            raise InvalidSpec("raft: drift_percent must not be negative")
        if self.snapshot_ticks < 1:
            raise InvalidSpec("raft: snapshot_ticks must be at least 1")
        if self.max_uncommitted_bytes < 0 or self.max_apply_bytes < 0:
            raise InvalidSpec(
                "raft: max_uncommitted_bytes and max_apply_bytes must not be negative"
            )
        if self.max_message_bytes < 1 or self.max_inflight < 1:
            raise InvalidSpec("raft: max_message_bytes and max_inflight must be at least 1")
