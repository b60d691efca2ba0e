"""Raft membership changes: the conditions for proposing one, and the effects of applying it.

    propose ──> entry ──> committed ──> applied: active ────┬─> joint: the leader proposes to leave
                                                            ├─> newcomers are probed
                                                            └─> a removed leader steps down

A leader that has applied its own removal (or demotion) stays until the remaining members have
committed one more, empty entry. By then they know that the change is committed, and can elect the
next leader without its vote and its log. If it crashes before that, they may still need it
(`candidate._campaign_as_removed_voter`), so transfer leadership before you remove a leader.

Invariants:
    I1. A leader proposes a change only after committing an entry of its own term, and only when all
        changes before it are applied. Otherwise leaders of consecutive terms could each change the
        same configuration, and their majorities need not overlap.
    I2. A member that is removed is sent the commit index of its removal, if it can be reached.
    I3. A joint configuration with `auto_leave` is left, whichever member leads when it is applied.

`force_new_cluster` is the only exception to these rules: when a majority is lost permanently, an
operator declares one member's log to be the group's.

Source: THESIS 4; https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E; etcd-io/raft raft.go
(applyConfChange, switchToConfig); swarmkit manager/state/raft/storage.go (loadAndStart), for
`force_new_cluster`.

The resulting configurations are computed in `membership.py`.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.raft import leader, reads
from simswarm.swarm.raft import membership as members
from simswarm.swarm.raft.membership import ConfChange
from simswarm.swarm.raft.messages import NO_LEADER, Entry, EntryKind, Index, Membership
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Role


def get_refusal_reason(raft: Raft, change: ConfChange) -> str:
    """Return the reason why this member can't propose the change now, or "" if it can."""
    if not raft.config.dynamic:
        return "raft: the membership of this group is fixed"
    if raft.role is not Role.LEADER:
        return "raft: only the leader changes the membership"
    if raft.transferee:
        return "raft: the leader is transferring leadership"
    if not raft.is_voter:
        return "raft: the leader has lost its vote"
    if raft.log.term_at(raft.log.committed) != raft.term:
        return "raft: this leader has not committed an entry of its own term yet"
    if raft.pending_change > raft.log.applied:
        return "raft: another change may be under way"
    try:
        members.change(raft.membership, change)
    except InvalidSpec as error:
        return error.message
    return ""


def propose(raft: Raft, change: ConfChange) -> Index | None:
    """Append a change to the leader's log and return its index, or None if it is refused."""
    if get_refusal_reason(raft, change):
        return None
    data = members.encode_change(change)
    index = leader.append(raft, data, EntryKind.CONFIG)
    raft.unapplied_bytes += len(data)
    raft.pending_change = index
    return index


def apply(raft: Raft, committed: Sequence[Entry]) -> None:
    """Apply the configuration changes that newly committed entries contain."""
    for entry in committed:
        if entry.kind is EntryKind.CONFIG:
            after = compute_next_config(raft, raft.membership, entry)
            if after is not None:
                _switch_to_config(raft, after)
    leave_joint(raft)
    if not raft.is_voter and raft.role is Role.LEADER and raft.log.applied >= raft.steps_down_at:
        leader.replicate(raft, send_commit=True)
        raft.become_follower(raft.term, NO_LEADER)


def force_new_cluster(raft: Raft) -> bool:
    """Make this member the only member of the group, without requiring a quorum.

    Return False if this member isn't a voter, or if the configuration is joint.

    Committed entries are kept, and the rest of the log is discarded. Each member is removed by an
    entry of its own, so that a restart never finds a joint configuration. These entries count as
    committed as soon as they are written.
    """
    membership = raft.membership
    log = raft.log
    if not raft.is_voter or membership.outgoing:
        return False
    raft.become_follower(raft.term + 1, NO_LEADER)
    if raft.peers:
        log.remove_uncommitted()
        for peer in raft.peers:
            data = members.encode_change(members.remove(peer))
            log.append(Entry(raft.term, log.last_index + 1, data, EntryKind.CONFIG))
        log.commit_to(log.last_index)
    return True


def recover(raft: Raft) -> None:
    """Restore the configuration at the applied index, after a restart."""
    log = raft.log
    base = raft.snapshot.index if raft.snapshot is not None else 0
    for entry in log.entries(max(base, log.compacted_index) + 1, log.applied):
        if entry.kind is EntryKind.CONFIG:
            after = compute_next_config(raft, raft.membership, entry)
            if after is not None:
                raft.adopt(after)
    log.commit_proven_changes()


def compute_next_config(raft: Raft, before: Membership, entry: Entry) -> Membership | None:
    """Return the configuration after a `CONFIG` entry, or None if the entry is invalid."""
    try:
        return members.change(before, members.decode_change(entry.data))
    except InvalidSpec:
        # No correct leader proposes such a change, and all members ignore it alike.
        raft.ignored += 1
    except StorageCorrupt as error:
        raft.fatal_error = f"entry {entry.index}: {error.message}"
    return None


def leave_joint(raft: Raft) -> None:
    """Propose to leave a joint configuration, if this member leads and `auto_leave` is set."""
    if raft.membership.auto_leave and raft.role is Role.LEADER:
        propose(raft, members.LEAVE)


def _switch_to_config(raft: Raft, after: Membership) -> None:
    leads = raft.role is Role.LEADER
    if leads:
        # Removed members get no further messages, so send them the commit index of their removal.
        leader.replicate(raft, send_commit=True)
    raft.adopt(after)
    if not leads:
        return
    raft.track_members()
    # A leader elected without a vote (`candidate._campaign_as_removed_voter`) may have one now.
    raft.steps_down_at = 0 if raft.is_voter else leader.append(raft, leader.NO_OP)
    if raft.transferee not in raft.voter_peers:
        raft.transferee = NO_LEADER
    raft.append_due = True
    leader.maybe_commit(raft)
    reads.on_members_changed(raft)
