"""The rules of candidates: election timeout, pre-vote, campaign, counting votes.

Followers and candidates share one timer: a member that has heard no leader for `election_timeout`
ticks starts an election, and another one if that fails. With pre-vote it first asks, in its old
term, whether it would win, so that a member that can't win doesn't disrupt the others with a new
term.

    campaign ──> PreVote ──────── majority would ────────> RequestVote ─── majority does ──> leader
                 (pre_vote on)                             (term + 1)

Invariants:
    I1. Each voter counts once, with its first answer, and only in the election that it answered.
    I2. A pre-vote request changes neither the term nor the vote nor the timer of its receiver.
    I3. A member that still has to apply a committed change of membership starts no election. Nor
        does one without a vote, unless another member still counts on its vote and has a log that
        is behind.
    I4. Answers to pre-votes and to vote requests are never counted for each other.

Source: PAPER 5.2, figure 2 (candidates); THESIS 3.10 (TimeoutNow), 9.6 (PreVote); etcd-io/raft
raft.go (tickElection, hup, campaign, stepCandidate).
Not here: granting a vote (`follower`).
"""

from __future__ import annotations

from simswarm.swarm.raft import follower, leader
from simswarm.swarm.raft.messages import (
    NO_LEADER,
    PreVote,
    PreVoteReply,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
)
from simswarm.swarm.raft.quorum import VoteResult
from simswarm.swarm.raft.raft import NO_VOTE, Raft
from simswarm.swarm.raft.ready import Role


def tick(raft: Raft) -> None:
    """Advance the clock of a follower or candidate by one tick."""
    raft.ticks += 1
    raft.election_elapsed += 1
    if raft.uses_leases:
        raft.leader_elapsed += 1
    if raft.election_elapsed >= raft.election_timeout:
        campaign(raft)


def campaign(raft: Raft) -> None:
    """Start an election, with pre-vote if it is configured."""
    if may_campaign(raft):
        _campaign(raft)


def _campaign(raft: Raft) -> None:
    if not raft.config.pre_vote:
        start_election(raft)
        return
    raft.become_precandidate()
    if raft.record_vote(raft.id, True) is VoteResult.WON:
        start_election(raft)
        return
    last_index, last_term = raft.log.last_index, raft.log.last_term
    for peer in raft.voter_peers:
        raft.send(PreVote(raft.term + 1, raft.id, peer, last_index, last_term))


def may_campaign(raft: Raft) -> bool:
    """True if this member is a voter in the newest configuration that it knows to be committed."""
    return raft.is_voter and _is_informed(raft)


def _is_informed(raft: Raft) -> bool:
    """True if the configuration in force is the newest one known to be committed."""
    if raft.pending_snapshot is not None:
        return False
    log = raft.log
    return log.applied == log.committed or not log.has_config(log.applied, log.committed)


def start_election(raft: Raft, *, transfer: bool = False) -> None:
    """Become a candidate in the next term and request votes."""
    raft.become_candidate()
    if raft.record_vote(raft.id, True) is VoteResult.WON:
        leader.start_leadership(raft)
        # Nobody else knows of this term, and it isn't on disk yet. After a crash the member would
        # use the same term again, so no message of this term may leave before the write has ended.
        raft.term_unwritten = True
        return
    last_index, last_term = raft.log.last_index, raft.log.last_term
    for peer in raft.voter_peers:
        raft.send_durable(RequestVote(raft.term, raft.id, peer, last_index, last_term, transfer))


def on_timeout_now(raft: Raft, message: TimeoutNow) -> None:
    """Start an election at once, because the leader hands over. Voters ignore their lease."""
    if may_campaign(raft):
        start_election(raft, transfer=True)


def on_vote_request(raft: Raft, message: RequestVote) -> None:
    """Answer a candidate's request for a vote; campaign instead if only this member can win."""
    follower.on_vote_request(raft, message)
    _campaign_as_removed_voter(raft, message)


def _campaign_as_removed_voter(raft: Raft, message: RequestVote | PreVote) -> None:
    """Campaign although this member has lost its vote, if the others can't elect anyone without it.

    The sender still counts on this member's vote, and its log is behind: it lacks the entry that
    removed the vote, or doesn't know that the entry is committed. Example: of two voters, one
    demotes the other and is the only one to know it; the other can't be elected then (etcd-io/raft
    doc.go lists this as a limitation).
    """
    behind = not raft.log.is_up_to_date(message.last_index, message.last_term)
    outsider = not raft.is_voter and bool(raft.membership.voters)
    # Also if it is campaigning already: its requests may be lost, and no timeout repeats them.
    if behind and outsider and raft.role is not Role.LEADER and _is_informed(raft):
        _campaign(raft)


def on_vote_reply(raft: Raft, message: RequestVoteReply) -> None:
    """Count a voter's answer to this election."""
    result = raft.record_vote(message.source, message.granted)
    if result is VoteResult.WON:
        leader.start_leadership(raft)
    elif result is VoteResult.LOST:
        raft.become_follower(raft.term, NO_LEADER)


def on_pre_vote(raft: Raft, message: PreVote) -> None:
    """Answer whether the sender would get this member's vote in the term it names."""
    asked = message.term
    if asked > raft.term:
        may_vote = not _hears_a_leader(raft)
    else:
        may_vote = asked == raft.term and raft.vote == NO_VOTE and raft.leader == NO_LEADER
        may_vote = may_vote or (asked == raft.term and raft.vote == message.source)
    granted = may_vote and raft.log.is_up_to_date(message.last_index, message.last_term)
    # Refuse explicitly, also towards a smaller term: the sender must learn of the larger one.
    term = asked if granted else raft.term
    raft.send(PreVoteReply(term, raft.id, message.source, granted))
    if not granted and may_vote:
        _campaign_as_removed_voter(raft, message)


def on_pre_vote_reply(raft: Raft, message: PreVoteReply) -> None:
    """Count an answer to the pre-vote under way; ignore older ones."""
    if raft.role is not Role.PRECANDIDATE:
        return
    if message.term != raft.term + (1 if message.granted else 0):
        return
    result = raft.record_vote(message.source, message.granted)
    if result is VoteResult.WON:
        start_election(raft)
    elif result is VoteResult.LOST:
        raft.become_follower(raft.term, NO_LEADER)


def _hears_a_leader(raft: Raft) -> bool:
    """True if a leader was heard within the minimum election timeout, CheckQuorum or not."""
    return raft.leader != NO_LEADER and raft.election_elapsed < raft.config.election_ticks
