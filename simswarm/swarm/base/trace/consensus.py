"""Records of the managers' Raft group."""

from __future__ import annotations

from typing import ClassVar, Literal, TypeAlias

from msgspec import UNSET, UnsetType, field

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.trace.record import Seconds, TraceRecord

RaftRoleName: TypeAlias = Literal["follower", "precandidate", "candidate", "leader"]
StepDownCause: TypeAlias = Literal["higher_term", "transfer", "no_quorum", "removed", "new_cluster"]
ChangeAction: TypeAlias = Literal["create", "remove", "update"]
MembershipAction: TypeAlias = Literal["add", "promote", "demote", "remove"]


class RaftRoleChanged(TraceRecord, frozen=True, kw_only=True, tag="raft.role"):
    """A manager boots, or changes its role or its term.

    `leader` is null if it is unknown; `previous_term` is null unless only the term has changed.
    `cause` is set if a simulated leader steps down: it has seen a higher term in a message from
    `subject`, or transferred leadership to it, has no quorum, was removed, or forces a new cluster.
    """

    role: RaftRoleName
    term: int
    leader: str | None
    previous_term: int | None
    cause: StepDownCause | UnsetType | None = UNSET
    subject: str | UnsetType | None = UNSET


class RaftMembershipChanged(TraceRecord, frozen=True, kw_only=True, tag="raft.member"):
    """The leader applies a change of membership, or a founding manager starts (`add`)."""

    subject: str
    raft_id: int
    action: MembershipAction


class NewClusterForced(TraceRecord, frozen=True, kw_only=True, tag="raft.alone"):
    """This manager forms a new cluster on its own (`--force-new-cluster`).

    After this entry its log diverges, and indexes of committed changes may be reused. `dropped`
    counts the later entries, which were not known to be committed.
    """

    index: int
    term: int | None
    dropped: int | None


class StoreRestored(TraceRecord, frozen=True, kw_only=True, tag="store.restored"):
    """After `raft.alone`: a backup of the time `taken` has returned the swarm to `time`."""

    time: Instant
    taken: Instant


class ChangeLost(TraceRecord, frozen=True, kw_only=True, tag="store.lost"):
    """After `store.restored`: an object other than a task has lost a change."""

    type: str
    subject: str
    action: ChangeAction
    settings: tuple[str, ...]


class RaftTimedOut(TraceRecord, frozen=True, kw_only=True, tag="raft.timeout"):
    """A Raft message or snapshot for that manager got no response within 2 s on a slow link."""

    subject: str
    snapshot: bool


class RaftReconnected(TraceRecord, frozen=True, kw_only=True, tag="raft.reconnected"):
    """A simulated connection to that manager works again, `delay` after the outage ended."""

    subject: str
    delay: Seconds


class SnapshotStored(TraceRecord, frozen=True, kw_only=True, tag="raft.snapshot"):
    """A snapshot up to this index is durable. An `installed` one comes from the leader."""

    index: int
    term: int
    action: Literal["made", "installed"]
    bytes: int


class StoreWedged(TraceRecord, frozen=True, kw_only=True, tag="store.wedged"):
    """This leader has waited 30 s for a commit, and transfers leadership if it has a successor."""

    successor: str | None


class EntriesCommitted(TraceRecord, frozen=True, kw_only=True, tag="raft.commit"):
    """The leader has committed the entries up to this index."""

    is_full_only: ClassVar[bool] = True
    index: int
    term: int


class EntriesApplied(TraceRecord, frozen=True, kw_only=True, tag="raft.apply"):
    """A manager has applied the entries up to this index."""

    is_full_only: ClassVar[bool] = True
    index: int
    term: int


class RaftLogChanged(TraceRecord, frozen=True, kw_only=True, tag="raft.log"):
    """A simulated manager boots, or its log, commit index, role, term or membership changes.

    Entries with these `terms` replace all entries from the index `from` on. A snapshot has replaced
    the entries up to `compacted`. `input` is the kind of the step's input, such as `TimerFired`;
    `changes` has `INDEX=TEXT` for new configuration entries.
    """

    is_full_only: ClassVar[bool] = True
    previous: int = field(name="from")
    terms: tuple[int, ...]
    commit: int
    compacted: int
    role: RaftRoleName
    term: int
    input: str
    membership: str
    changes: tuple[str, ...]
