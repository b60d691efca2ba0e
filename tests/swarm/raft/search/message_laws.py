"""The laws of safety for a message: when it is created, when it is sent, and when it arrives."""

from __future__ import annotations

from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    LeaderHeartbeat,
    Raft,
    RaftID,
    RaftMessage,
    ReadProbe,
    RequestVote,
    RequestVoteReply,
    Term,
    TimeoutNow,
)
from tests.swarm.raft.search.history import History
from tests.swarm.raft.search.host import Host
from tests.swarm.raft.search.network import Acknowledgement, Packet
from tests.swarm.raft.search.violation import require

# These checks run for every message, so they compare types, which is much faster than `match`.
FROM_LEADER = frozenset((AppendEntries, LeaderHeartbeat, InstallSnapshot, ReadProbe, TimeoutNow))


def check_created(raft: Raft, message: RaftMessage) -> Packet:
    """Check a message that a member has created, and return its packet."""
    acknowledgement = None
    if type(message) is AppendEntriesReply and not message.rejected:
        log = raft.log
        acknowledgement = Acknowledgement(
            log.term_at(message.index), log.entries(last=message.index)
        )
    elif type(message) is AppendEntries and len(message.entries) > 1:
        size = sum(len(entry.data) for entry in message.entries)
        require(size <= raft.config.max_message_bytes, "an append respects the size limit")
    return Packet(message, acknowledgement)


def check_sent(history: History, host: Host, packet: Packet) -> None:
    """Check that the sender's disk supports what a message claims, and record the claim."""
    message = packet.message
    disk = host.disk
    if type(message) in FROM_LEADER:
        require(disk.hard_state.term >= message.term, "a leader's term is durable")
    elif claim := packet.acknowledgement:
        assert type(message) is AppendEntriesReply
        require(
            disk.hard_state.term >= message.term
            and disk.has_entry(message.index, claim.last_term)
            and disk.has_entries(claim.entries),
            "an acknowledgement is durable",
        )
        key = message.term, host.id
        history.acknowledged[key] = max(message.index, history.acknowledged[key])
    elif type(message) is RequestVote:
        _check_vote(history, host, message.term, host.id)
    elif type(message) is RequestVoteReply and message.granted:
        _check_vote(history, host, message.term, message.target)


def _check_vote(history: History, voter: Host, term: Term, candidate: RaftID) -> None:
    require(history.votes.setdefault((term, voter.id), candidate) == candidate, "one vote per term")
    stored = voter.disk.hard_state
    require((stored.term, stored.vote) == (term, candidate), "a vote is durable")


def step_and_check(host: Host, packet: Packet) -> None:
    """Pass a message to its receiver, and compare an acknowledgement with the leader's log."""
    message = packet.message
    raft = host.raft
    host.node.step(message)
    if (claim := packet.acknowledgement) and message.term == raft.term and host.is_leader:
        assert type(message) is AppendEntriesReply
        is_matching = raft.log.term_at(message.index) in (None, claim.last_term)
        require(is_matching, "a follower acknowledges only its leader's entries")
