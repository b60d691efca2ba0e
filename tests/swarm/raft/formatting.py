"""Formats Raft's messages, logs and members as text, for the golden tests."""

from __future__ import annotations

from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    ChangeKind,
    Entry,
    EntryKind,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    Membership,
    PreVote,
    PreVoteReply,
    RaftMessage,
    RawNode,
    ReadProbe,
    ReadProbeReply,
    ReadReply,
    ReadRequest,
    RequestVote,
    RequestVoteReply,
    Role,
    Snapshot,
    SoftState,
    TimeoutNow,
)
from simswarm.swarm.raft.membership import decode_change
from simswarm.swarm.raft.progress import Progress

_KINDS = {
    ChangeKind.ADD_VOTER: "add",
    ChangeKind.ADD_LEARNER: "learner",
    ChangeKind.REMOVE: "remove",
}


def format_ids(members: tuple[int, ...]) -> str:
    return " ".join(str(id) for id in members)


def format_membership(membership: Membership) -> str:
    """Format the voters and learners of a configuration."""
    text = f"voters {format_ids(membership.voters)}"
    if membership.outgoing:
        text += f", jointly with {format_ids(membership.outgoing)}"
    if membership.learners:
        text += f", learners {format_ids(membership.learners)}"
    if membership.learners_next:
        text += f", later learners {format_ids(membership.learners_next)}"
    return text


def format_entries(entries: tuple[Entry, ...]) -> str:
    """Format the index and content of each entry."""
    return " ".join(f"{entry.index}:{_format_content(entry)}" for entry in entries)


def _format_content(entry: Entry) -> str:
    if entry.kind is EntryKind.NORMAL:
        return entry.data.decode() or "no-op"
    changes = decode_change(entry.data).changes
    summary = ", ".join(f"{_KINDS[change.kind]} {change.id}" for change in changes)
    return f"[{summary or 'leave joint'}]"


def format_message(message: RaftMessage) -> str:
    """Format a message's source, target, term and content."""
    return f"{message.source} -> {message.target}  t{message.term}  {_format_body(message)}"


def _format_body(message: RaftMessage) -> str:
    match message:
        case RequestVote() | PreVote() | RequestVoteReply() | PreVoteReply() | TimeoutNow():
            return _format_election_message(message)
        case ReadProbe() | ReadProbeReply() | ReadRequest() | ReadReply():
            return _format_read_message(message)
        case AppendEntries(previous_index=index, previous_term=term):
            what = format_entries(message.entries) or "nothing"
            return f"append {what} after {index}/t{term}, committed {message.commit}"
        case AppendEntriesReply(rejected=True, index=0):
            return "no, my term is larger"
        case AppendEntriesReply(rejected=True, hint_index=index, hint_term=term):
            return f"no match at {message.index}, perhaps at {index}/t{term}"
        case AppendEntriesReply():
            return f"have {message.index}"
        case InstallSnapshot(snapshot=snapshot):
            return f"snapshot {_format_snapshot(snapshot)}"
        case LeaderHeartbeat():
            return f"heartbeat, committed {message.commit}"
        case LeaderHeartbeatReply():
            return "alive"


def _format_snapshot(snapshot: Snapshot) -> str:
    return f"up to {snapshot.index}/t{snapshot.term}: {format_membership(snapshot.membership)}"


def _format_election_message(
    message: RequestVote | PreVote | RequestVoteReply | PreVoteReply | TimeoutNow,
) -> str:
    match message:
        case RequestVote(last_index=index, last_term=term):
            asked = " (the leader asked me to stand)" if message.transfer else ""
            return f"vote for me{asked}, my log ends with {index}/t{term}"
        case PreVote(last_index=index, last_term=term):
            return f"would you vote for me? my log ends with {index}/t{term}"
        case RequestVoteReply(granted=granted):
            return "yes" if granted else "no"
        case PreVoteReply(granted=granted):
            return "I would" if granted else "I would not"
        case TimeoutNow():
            return "stand for election now"


def _format_read_message(message: ReadProbe | ReadProbeReply | ReadRequest | ReadReply) -> str:
    match message:
        case ReadProbe():
            return f"do you follow me? round {message.round}"
        case ReadProbeReply():
            return f"I follow, round {message.round}"
        case ReadRequest():
            return f"where may I read? number {message.request}"
        case ReadReply(index=0):
            return f"number {message.request}: I don't lead"
        case ReadReply():
            return f"number {message.request}: at {message.index}"


def format_role(id: int, soft: SoftState) -> str:
    """Return a member's role and term as a sentence."""
    if soft.role is Role.FOLLOWER and soft.leader:
        return f"{id} follows {soft.leader} in term {soft.term}"
    return f"{id} is {soft.role.name.lower()} in term {soft.term}"


def format_status(node: RawNode) -> str:
    """Format a member's role, term and commit index, and the terms of its log entries."""
    raft = node.raft
    terms = [str(entry.term) for entry in raft.log.entries()]
    if raft.log.compacted_index:
        terms.insert(0, f"…{raft.log.compacted_index}/t{raft.log.compacted_term} |")
    what = f"term {raft.term} committed {raft.commit} log [{' '.join(terms)}]"
    return f"{raft.id} {raft.role.name.lower()} {what}"


def format_progress(id: int, peer: Progress, *, is_learner: bool) -> str:
    """Format a follower's replication progress, as its leader tracks it."""
    in_flight = f", {len(peer.inflight)} under way" if peer.inflight else ""
    caught_up = ", caught up" if is_learner and peer.caught_up else ""
    return f"{id}: {peer.state.name.lower()}, has {peer.match}{in_flight}{caught_up}"
