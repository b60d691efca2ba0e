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


def ids(members: tuple[int, ...]) -> str:
    return " ".join(str(id) for id in members)


def belonging(membership: Membership) -> str:
    """A configuration."""
    text = f"voters {ids(membership.voters)}"
    if membership.outgoing:
        text += f", jointly with {ids(membership.outgoing)}"
    if membership.learners:
        text += f", learners {ids(membership.learners)}"
    if membership.learners_next:
        text += f", later learners {ids(membership.learners_next)}"
    return text


def texts(entries: tuple[Entry, ...]) -> str:
    """Entries: index and content."""
    return " ".join(f"{entry.index}:{_content(entry)}" for entry in entries)


def _content(entry: Entry) -> str:
    if entry.kind is EntryKind.NORMAL:
        return entry.data.decode() or "no-op"
    changes = decode_change(entry.data).changes
    summary = ", ".join(f"{_KINDS[change.kind]} {change.id}" for change in changes)
    return f"[{summary or 'leave joint'}]"


def describe(message: RaftMessage) -> str:
    """A message: from whom to whom, in which term, and what it says."""
    return f"{message.source} -> {message.target}  t{message.term}  {_saying(message)}"


def _saying(message: RaftMessage) -> str:
    match message:
        case RequestVote() | PreVote() | RequestVoteReply() | PreVoteReply() | TimeoutNow():
            return _of_elections(message)
        case ReadProbe() | ReadProbeReply() | ReadRequest() | ReadReply():
            return _of_reads(message)
        case AppendEntries(previous_index=index, previous_term=term):
            what = texts(message.entries) or "nothing"
            return f"append {what} after {index}/t{term}, committed {message.commit}"
        case AppendEntriesReply(rejected=True, index=0):
            return "no, my term is larger"
        case AppendEntriesReply(rejected=True, hint_index=index, hint_term=term):
            return f"no match at {message.index}, perhaps at {index}/t{term}"
        case AppendEntriesReply():
            return f"have {message.index}"
        case InstallSnapshot(snapshot=snapshot):
            return f"snapshot {_covering(snapshot)}"
        case LeaderHeartbeat():
            return f"heartbeat, committed {message.commit}"
        case LeaderHeartbeatReply():
            return "alive"


def _covering(snapshot: Snapshot) -> str:
    return f"up to {snapshot.index}/t{snapshot.term}: {belonging(snapshot.membership)}"


def _of_elections(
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


def _of_reads(message: ReadProbe | ReadProbeReply | ReadRequest | ReadReply) -> str:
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


def standing(id: int, soft: SoftState) -> str:
    """Return a member's role and term as a sentence."""
    if soft.role is Role.FOLLOWER and soft.leader:
        return f"{id} follows {soft.leader} in term {soft.term}"
    return f"{id} is {soft.role.name.lower()} in term {soft.term}"


def log_line(node: RawNode) -> str:
    """Return a member's role, term and commit index, and the terms of its log entries, as a
    line."""
    raft = node.raft
    terms = [str(entry.term) for entry in raft.log.entries()]
    if raft.log.compacted_index:
        terms.insert(0, f"…{raft.log.compacted_index}/t{raft.log.compacted_term} |")
    what = f"term {raft.term} committed {raft.commit} log [{' '.join(terms)}]"
    return f"{raft.id} {raft.role.name.lower()} {what}"


def follower(id: int, peer: Progress, *, learns: bool) -> str:
    """A follower as its leader sees it."""
    under_way = f", {len(peer.inflight)} under way" if peer.inflight else ""
    caught_up = ", caught up" if learns and peer.caught_up else ""
    return f"{id}: {peer.state.name.lower()}, has {peer.match}{under_way}{caught_up}"
