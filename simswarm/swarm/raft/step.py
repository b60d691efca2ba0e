"""Dispatch an incoming Raft message: check its term, then call the handler for the current role.

    larger term    adopt it and follow; but a vote request within a leader's lease is ignored,
                   and a pre-vote (asked or granted) changes no term
    smaller term   drop it; an old leader is told our term, so that it steps down
    same term      the table below

Invariants:
    I1. No message causes an exception: invalid messages are dropped and counted.

Source: PAPER figure 2 (rules for all servers), section 6; THESIS 9.6; etcd-io/raft raft.go (Step).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, get_args

from simswarm.swarm.raft import candidate, follower, leader, reads
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    AppendEntries,
    AppendEntriesReply,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    PreVote,
    PreVoteReply,
    RaftMessage,
    ReadProbe,
    ReadProbeReply,
    ReadReply,
    ReadRequest,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
)
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.ready import Role

TERM_LIMIT = 1 << 60
"""The upper bound for valid terms, which prevents overflow. No real term comes close to it."""

FROM_LEADER = AppendEntries | LeaderHeartbeat | InstallSnapshot | ReadProbe
"""The message types that only a leader sends."""
FROM_UNKNOWN_MEMBERS = (*get_args(FROM_LEADER), PreVote, RequestVote, TimeoutNow)
"""The messages that are accepted from unknown members if membership is dynamic."""

Rule = Callable[[Raft, Any], None]

RULES: Mapping[Role, Mapping[type, Rule]] = {
    Role.FOLLOWER: {
        AppendEntries: follower.on_append,
        InstallSnapshot: follower.on_snapshot,
        ReadProbe: reads.on_probe,
        ReadReply: reads.on_reply,
        LeaderHeartbeat: follower.on_heartbeat,
        PreVote: candidate.on_pre_vote,
        ReadRequest: reads.refuse_request,
        RequestVote: candidate.on_vote_request,
        TimeoutNow: candidate.on_timeout_now,
    },
    Role.PRECANDIDATE: {
        PreVote: candidate.on_pre_vote,
        ReadRequest: reads.refuse_request,
        PreVoteReply: candidate.on_pre_vote_reply,
        RequestVote: follower.on_vote_request,
        TimeoutNow: candidate.on_timeout_now,
    },
    Role.CANDIDATE: {
        PreVote: candidate.on_pre_vote,
        ReadRequest: reads.refuse_request,
        RequestVote: follower.on_vote_request,
        RequestVoteReply: candidate.on_vote_reply,
    },
    Role.LEADER: {
        AppendEntriesReply: leader.on_append_reply,
        ReadProbeReply: reads.on_probe_reply,
        LeaderHeartbeatReply: leader.on_heartbeat_reply,
        PreVote: candidate.on_pre_vote,
        ReadRequest: reads.on_request,
        RequestVote: follower.on_vote_request,
    },
}
"""The messages that each role handles in its own term. A candidate also follows the leader of its
term on its first message; all other messages are outdated and dropped."""


def step(raft: Raft, message: RaftMessage) -> None:
    """Handle one message from a peer."""
    is_known = message.source in raft.peers or _may_be_new_member(raft, message)
    if message.target != raft.id or not is_known:
        raft.ignored += 1
        return
    if message.term < raft.term:
        _on_stale_term_message(raft, message)
        return
    if message.term > raft.term and not _adopt_term(raft, message):
        return
    rule = RULES[raft.role].get(type(message))
    if rule is not None:
        rule(raft, message)
    elif isinstance(message, FROM_LEADER) and raft.role is not Role.LEADER:
        # A candidate follows the leader that has won this term.
        raft.become_follower(raft.term, message.source)
        RULES[Role.FOLLOWER][type(message)](raft, message)


def _may_be_new_member(raft: Raft, message: RaftMessage) -> bool:
    """Return True if the sender may have been added by an entry that isn't applied here yet."""
    is_valid_id = message.source not in (raft.id, NO_LEADER)
    return raft.config.dynamic and is_valid_id and isinstance(message, FROM_UNKNOWN_MEMBERS)


def _adopt_term(raft: Raft, message: RaftMessage) -> bool:
    """Become a follower in the higher term of a received message.

    Return False if the message must not be processed further.
    """
    if message.term > TERM_LIMIT:
        raft.ignored += 1
        return False
    if isinstance(message, PreVote):
        candidate.on_pre_vote(raft, message)
        return False
    if isinstance(message, PreVoteReply) and message.granted:
        candidate.on_pre_vote_reply(raft, message)
        return False
    if isinstance(message, RequestVote) and raft.in_lease and not message.transfer:
        return False
    # The rule for the message sets the leader of the new term, if the message is from it.
    raft.become_follower(message.term, NO_LEADER)
    return True


def _on_stale_term_message(raft: Raft, message: RaftMessage) -> None:
    # A candidate with a stale term needs no response, because it keeps incrementing its term. A
    # pre-candidate doesn't, so it would retry forever. And if followers ignore vote requests, a
    # member whose term is ahead can only rejoin once the leader learns of that term.
    if isinstance(message, PreVote):
        candidate.on_pre_vote(raft, message)
        return
    ignores_votes = raft.config.check_quorum or raft.config.pre_vote
    if ignores_votes and isinstance(message, FROM_LEADER):
        raft.send_durable(
            AppendEntriesReply(raft.term, raft.id, message.source, index=0, rejected=True)
        )
