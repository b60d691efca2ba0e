"""The members of a group and how a change modifies them: pure functions.

                 one voter more or less ("simple")
    {voters} ────────────────────────────────────────────────> {voters}
        │                                                          ^
        └── any change ──> {voters} and {outgoing}: JOINT ── leave ┘
                           both majorities decide

A change is an entry of the log and comes into force when it is applied. Four rules make that safe:
- a leader proposes a change only when no other is pending,
- and only after it has committed an entry of its own term (the bug of 2015: leaders of consecutive
  terms could each change the same configuration);
- a member that hasn't applied a committed change starts no election;
- a change in a log proves that all changes before it are committed (`Log.commit_proven_changes`),
  so a member that lost its commit index in a restart is at most one change behind.

Any two majorities of neighbouring configurations share a voter.

Invariants:
    I1. There is at least one voter. No member is voter and learner at once; `learners_next` are in
        `outgoing`.
    I2. `change` depends only on its arguments: all members agree on every configuration.
    I3. All tuples are sorted.

Source: THESIS 4; https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E (2015); etcd-io/raft
confchange/.
Not here: when a change may be proposed, and its effects (`reconfigure`).
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import IntEnum

import msgspec

from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.base.values import Value
from simswarm.swarm.raft.messages import NO_LEADER, Membership, RaftID


class ChangeKind(IntEnum):
    """The kind of change to a member."""

    ADD_VOTER = 0
    """Add a new voter, or promote a learner."""
    ADD_LEARNER = 1
    """Add a new learner, or demote a voter."""
    REMOVE = 2


class Transition(IntEnum):
    """The way from the old configuration to the new one."""

    AUTO = 0
    """In one step if it affects at most one voter, otherwise as JOINT."""
    JOINT = 1
    """Through a joint configuration, which the leader leaves automatically."""
    JOINT_EXPLICIT = 2
    """Through a joint configuration that lasts until LEAVE is proposed."""


class MemberChange(Value, frozen=True):
    """A change to one member."""

    kind: ChangeKind
    id: RaftID


class ConfChange(Value, frozen=True):
    """The data of a config entry. Without `changes`: leave the joint configuration."""

    changes: tuple[MemberChange, ...] = ()
    transition: Transition = Transition.AUTO
    context: bytes = b""
    """Data of the owner, for example the address of a new member."""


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
        StorageCorrupt: not a change that this version knows.
    """
    try:
        return _decoder.decode(data)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise StorageCorrupt(f"config entry of an unknown kind: {error}") from None


def member_ids(membership: Membership) -> tuple[RaftID, ...]:
    """Return all members: the voters of both halves, and learners."""
    return _sorted((*membership.voters, *membership.outgoing, *membership.learners))


def change(membership: Membership, wanted: ConfChange) -> Membership:
    """Return the configuration after a change.

    Raises:
        InvalidSpec: the change can't be made to this configuration.
    """
    if not wanted.changes:
        return _leave(membership)
    if membership.outgoing:
        raise InvalidSpec("raft: a joint configuration must be left before the next change")
    voters, learners = _changed(membership, wanted.changes)
    differing = len(frozenset(voters) ^ frozenset(membership.voters))
    if wanted.transition is Transition.AUTO and differing <= 1:
        return Membership(voters, (), learners)
    outgoing = membership.voters
    # A voter of the outgoing half can become a learner only when the joint configuration ends.
    staged = tuple(id for id in learners if id in outgoing)
    return Membership(
        voters,
        outgoing,
        tuple(id for id in learners if id not in outgoing),
        staged,
        wanted.transition is not Transition.JOINT_EXPLICIT,
    )


def _changed(
    membership: Membership, changes: tuple[MemberChange, ...]
) -> tuple[tuple[RaftID, ...], tuple[RaftID, ...]]:
    """Return voters and learners after these changes."""
    voters, learners = list(membership.voters), list(membership.learners)
    concerned = frozenset(single.id for single in changes)
    if len(concerned) != len(changes):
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
    return _sorted(voters), _sorted(learners)


def _leave(membership: Membership) -> Membership:
    if not membership.outgoing:
        raise InvalidSpec("raft: there is no joint configuration to leave")
    return Membership(
        membership.voters, (), _sorted((*membership.learners, *membership.learners_next))
    )


def _sorted(ids: Iterable[RaftID]) -> tuple[RaftID, ...]:
    return tuple(sorted(frozenset(ids)))
