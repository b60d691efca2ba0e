"""Describes each Raft message, configuration and membership change in one line, for the trace."""

from __future__ import annotations

from collections.abc import Callable

from simswarm.swarm.raft import messages as raft
from simswarm.swarm.raft.membership import ChangeKind, ConfChange
from simswarm.swarm.wire.consensus import MemberRemoved, SnapshotChunk, SnapshotStatus

GetName = Callable[[raft.RaftID], str]
_CHANGE_VERBS = {
    ChangeKind.ADD_VOTER: "add voter",
    ChangeKind.ADD_LEARNER: "add learner",
    ChangeKind.REMOVE: "remove",
}


def summarize_membership(membership: raft.Membership, get_name: GetName) -> str:
    """Summarize a configuration in one line, such as `voters m1 m2, learners m3`."""
    groups = {
        "voters": membership.voters,
        "outgoing voters": membership.outgoing,
        "learners": membership.learners,
    }
    parts = [f"{label} {' '.join(map(get_name, ids))}" for label, ids in groups.items() if ids]
    return ", ".join(parts) or "no voters"


def summarize_change(change: ConfChange, get_name: GetName) -> str:
    """Summarize a membership change in one line, such as `remove m2 and add voter m4`."""
    parts = [f"{_CHANGE_VERBS[part.kind]} {get_name(part.id)}" for part in change.changes]
    return " and ".join(parts) or "leave the joint configuration"


def summarize_raft_message(message: object) -> str | None:
    """Summarize a Raft message in one line; return None for any other message.

    An example is `term 2, last entry 5 of term 1`.
    """
    if isinstance(message, MemberRemoved):
        return "the receiver was removed from the group"
    if not isinstance(message, raft.PeerMessage):
        return None
    return ", ".join([f"term {message.term}", *_format_details(message)])


def _format_details(message: raft.PeerMessage) -> list[str]:
    match message:
        case raft.RequestVote() | raft.PreVote():
            return [f"last entry {message.last_index} of term {message.last_term}"]
        case raft.RequestVoteReply() | raft.PreVoteReply():
            return ["granted" if message.granted else "refused"]
        case raft.AppendEntries():
            count = len(message.entries)
            entries = "1 entry" if count == 1 else f"{count or 'no'} entries"
            previous = f"{message.previous_index} of term {message.previous_term}"
            return [f"{entries} after {previous}", f"commit {message.commit}"]
        case raft.AppendEntriesReply(rejected=True):
            hint = f"try {message.hint_index} of term {message.hint_term}"
            return [f"no match at {message.index}", hint]
        case raft.AppendEntriesReply():
            return [f"has entries up to {message.index}"]
        case raft.LeaderHeartbeat():
            return [f"commit {message.commit}"]
        case raft.ReadProbe() | raft.ReadProbeReply():
            return [f"round {message.round}"]
        case raft.ReadRequest():
            return [f"read {message.request}"]
        case raft.ReadReply():
            return [
                f"read {message.request}",
                f"at {message.index}" if message.index else "refused",
            ]
        case SnapshotChunk():
            done = message.offset + len(message.data)
            return [f"snapshot up to {message.index}", f"{done} of {message.size} bytes"]
        case SnapshotStatus():
            return [f"snapshot up to {message.index}", "complete" if message.arrived else "damaged"]
        case _:
            return []
