"""Pure functions that compute a Raft group's configuration after a membership change.

                 one voter more or less ("simple")
    {voters} ────────────────────────────────────────────────> {voters}
        │                                                          ^
        └── any change ──> {voters} and {outgoing}: JOINT ── leave ┘
                           both majorities decide

A change is an entry of the log and takes effect when it is applied. Four rules make that safe:
- a leader proposes a change only when no other is pending,
- and only after it has committed an entry of its own term (the bug of 2015: leaders of consecutive
  terms could each change the same configuration);
- a member that hasn't applied a committed change starts no election;
- a change in a log proves that all changes before it are committed (`Log.commit_proven_changes`),
  so a member that lost its commit index in a restart is at most one change behind.

Any two majorities of consecutive configurations share a voter.

Invariants:
    I1. There is at least one voter. No member is voter and learner at once; `learners_next` are in
        `outgoing`.
    I2. `change` depends only on its arguments: all members agree on every configuration.
    I3. All tuples are sorted.

Source: THESIS 4; https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E (2015); etcd-io/raft
confchange/.

Proposing and applying a change is implemented in `reconfigure.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum

import msgspec

from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import NO_LEADER, Membership, RaftID


class ChangeKind(IntEnum):
    """The kind of membership change for one member."""

    ADD_VOTER = 0
    """Add a new voter, or promote a learner."""
    ADD_LEARNER = 1
    """Add a new learner, or demote a voter."""
    REMOVE = 2
    """Remove a voter or learner from the group."""


class Transition(IntEnum):
    """The mode of a configuration change: whether and how it uses joint consensus."""

    AUTO = 0
    """Change directly if at most one voter is affected; otherwise behave like `JOINT`."""
    JOINT = 1
    """Use a joint configuration, which the leader leaves automatically."""
    JOINT_EXPLICIT = 2
    """Use a joint configuration until the application proposes an empty `ConfChange`."""


class MemberChange(Value, frozen=True):
    """The addition, promotion, demotion or removal of one member.

    Attributes:
        kind: The change to make.
        id: The id of the member.
    """

    kind: ChangeKind
    id: RaftID


class ConfChange(Value, frozen=True):
    """A configuration change, which is stored as the data of a `CONFIG` entry."""

    changes: tuple[MemberChange, ...] = ()
    """The changes to individual members. If empty, the group leaves its joint configuration."""
    transition: Transition = Transition.AUTO
    """The mode that determines whether and how this change uses joint consensus."""
    context: bytes = b""
    """Opaque application data, for example the address of a new member."""


LEAVE = ConfChange()

_decoder = msgspec.msgpack.Decoder(ConfChange)


def add_voter(id: RaftID, context: bytes = b"") -> ConfChange:
    """Return a change that adds a voter or promotes a learner."""
    return ConfChange((MemberChange(ChangeKind.ADD_VOTER, id),), context=context)


def add_learner(id: RaftID, context: bytes = b"") -> ConfChange:
    """Return a change that adds a learner: a member that gets the log but has no vote."""
    return ConfChange((MemberChange(ChangeKind.ADD_LEARNER, id),), context=context)


def remove(id: RaftID, context: bytes = b"") -> ConfChange:
    """Return a change that removes a member."""
    return ConfChange((MemberChange(ChangeKind.REMOVE, id),), context=context)


def encode_change(change: ConfChange) -> bytes:
    """Encode a change as an entry's data."""
    return msgspec.msgpack.encode(change)


def decode_change(data: bytes) -> ConfChange:
    """Decode an entry's data.

    Raises:
        StorageCorrupt: The data is not a valid configuration change.
    """
    try:
        return _decoder.decode(data)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise StorageCorrupt(f"config entry of an unknown kind: {error}") from None


def member_ids(membership: Membership) -> tuple[RaftID, ...]:
    """Return the ids of all members: incoming voters, outgoing voters and learners."""
    return _sort_unique_ids((*membership.voters, *membership.outgoing, *membership.learners))


def change(membership: Membership, conf_change: ConfChange) -> Membership:
    """Return the configuration that results from applying a configuration change.

    Raises:
        InvalidSpec: The change can't be made to this configuration.
    """
    if not conf_change.changes:
        return _leave_joint_config(membership)
    if membership.outgoing:
        raise InvalidSpec("raft: a joint configuration must be left before the next change")
    voters, learners = _apply_member_changes(membership, conf_change.changes)
    changed_voters = len(frozenset(voters) ^ frozenset(membership.voters))
    if conf_change.transition is Transition.AUTO and changed_voters <= 1:
        return Membership(voters, (), learners)
    outgoing = membership.voters
    # A voter of the outgoing half can become a learner only when the joint configuration ends.
    staged = tuple(id for id in learners if id in outgoing)
    return Membership(
        voters,
        outgoing,
        tuple(id for id in learners if id not in outgoing),
        staged,
        conf_change.transition is not Transition.JOINT_EXPLICIT,
    )


def _apply_member_changes(
    membership: Membership, changes: tuple[MemberChange, ...]
) -> tuple[tuple[RaftID, ...], tuple[RaftID, ...]]:
    """Apply member changes, and return the resulting voters and learners."""
    voters = list(membership.voters)
    learners = list(membership.learners)
    affected_ids = frozenset(item.id for item in changes)
    if len(affected_ids) != len(changes):
        raise InvalidSpec("raft: a member is changed twice at once")
    for member_change in changes:
        if member_change.id == NO_LEADER:
            raise InvalidSpec("raft: 0 is not a valid member id")
        voters = [id for id in voters if id != member_change.id]
        learners = [id for id in learners if id != member_change.id]
        if member_change.kind is ChangeKind.ADD_VOTER:
            voters.append(member_change.id)
        elif member_change.kind is ChangeKind.ADD_LEARNER:
            learners.append(member_change.id)
    if not voters:
        raise InvalidSpec("raft: the last voter can't be removed")
    return _sort_unique_ids(voters), _sort_unique_ids(learners)


def _leave_joint_config(membership: Membership) -> Membership:
    if not membership.outgoing:
        raise InvalidSpec("raft: there is no joint configuration to leave")
    return Membership(
        membership.voters, (), _sort_unique_ids((*membership.learners, *membership.learners_next))
    )


def _sort_unique_ids(ids: Iterable[RaftID]) -> tuple[RaftID, ...]:
    return tuple(sorted(frozenset(ids)))
