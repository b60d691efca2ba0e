"""Updates a member's ledger with the input and the messages of one step."""

from __future__ import annotations

from typing import Any

from simswarm.check.raft.rules import is_quorum
from simswarm.hunt.raft.steps.ledger import Follower, Leadership, Poll, ReadKey, UnconfirmedRead
from simswarm.hunt.raft.steps.step import (
    CANDIDATE,
    LEADER,
    LEADER_MESSAGES,
    PRECANDIDATE,
    MissedTicks,
    Read,
    Step,
    Tick,
    Transfer,
    is_voter,
)
from simswarm.swarm.raft import (
    AppendEntriesReply,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    PreVoteReply,
    ReadProbe,
    ReadProbeReply,
    ReadReply,
    ReadRequest,
    RequestVoteReply,
    TimeoutNow,
)


def record_step(step: Step[Any], *, is_leading: bool) -> None:
    """Add a step to its member's ledger."""
    input = step.input
    # Comparing types is much faster than `match`, and this runs in every step.
    kind = type(input)
    if kind is Tick:
        step.ledger.silence += 1
    elif kind in LEADER_MESSAGES:
        step.ledger.silence = 0
    elif kind is RequestVoteReply or kind is PreVoteReply:
        _record_vote(step)
    elif kind is ReadReply and input.index:
        key = step.id, input.request
        step.ledger.confirmed_reads[key] = min(
            input.index, step.ledger.confirmed_reads.get(key, input.index)
        )
    if step.is_campaign:
        poll = Poll(step.term + 1, {step.id: True})
        if step.after.term == step.term:
            step.ledger.pre_vote = poll
        else:
            step.ledger.election = poll
    if is_leading:
        _record_leader_step(step)


def _record_vote(step: Step[RequestVoteReply | PreVoteReply]) -> None:
    reply, before = step.input, step.before
    if type(reply) is RequestVoteReply:
        if before.role is CANDIDATE and reply.term == before.term:
            step.ledger.election.responses.setdefault(reply.source, reply.granted)
    # A granted pre-vote carries the term that was asked for, and a refusal the voter's own.
    elif before.role is PRECANDIDATE and reply.term == before.term + reply.granted:
        step.ledger.pre_vote.responses.setdefault(reply.source, reply.granted)


def _record_leader_step(step: Step[Any]) -> None:
    is_new = step.ledger.leadership.term != step.after.term
    if is_new:
        step.ledger.leadership = Leadership(step.after.term, step.before.last_index + 1)
    _record_leader_input(step)
    leadership = step.ledger.leadership
    for message in step.sent:
        if type(message) is LeaderHeartbeat and message.target in leadership.followers:
            leadership.followers[message.target].heartbeat_sent = leadership.ticks
        elif type(message) is ReadProbe and message.round > leadership.last_round:
            leadership.last_round = message.round
            leadership.rounds[message.round] = leadership.ticks + leadership.missed_ticks
        elif type(message) is TimeoutNow:
            leadership.has_sent_timeout_now = True
    if is_new or step.after.membership is not step.before.membership:
        _record_members(step)


def _record_leader_input(step: Step[Any]) -> None:
    input = step.input
    leadership = step.ledger.leadership
    kind = type(input)
    if kind is Tick:
        leadership.ticks += step.before.role is LEADER
    elif kind is AppendEntriesReply or kind is LeaderHeartbeatReply or kind is ReadProbeReply:
        follower = leadership.followers[input.source]
        follower.heard = leadership.ticks
        if kind is AppendEntriesReply and not input.rejected:
            follower.acknowledged = max(follower.acknowledged, input.index)
        elif kind is ReadProbeReply:
            follower.round = max(follower.round, input.round)
            _confirm_reads(step)
    elif kind is Read:
        _record_read(step, (step.id, input.request))
    elif kind is ReadRequest:
        _record_read(step, (input.source, input.request))
    elif kind is MissedTicks:
        leadership.missed_ticks += input.ticks
    elif kind is Transfer and input.is_accepted and input.target != step.id:
        _record_transfer(step)


def _record_members(step: Step[Any]) -> None:
    leadership = step.ledger.leadership
    membership = step.after.membership
    now = leadership.ticks
    leadership.followers = {
        id: leadership.followers.get(id) or Follower(now, now)
        for id in membership.voters + membership.outgoing + membership.learners
        if id != step.id
    }
    if not is_voter(membership, leadership.transferee):
        leadership.transfer_lasts_until = 0
    leadership.last_round_of_old_members = leadership.last_round
    _confirm_reads(step)


def _record_transfer(step: Step[Transfer]) -> None:
    leadership = step.ledger.leadership
    deadline = leadership.ticks + step.config.election_ticks
    # A repeated request needn't extend the transfer that is under way.
    is_repeated = leadership.ticks < leadership.transfer_is_over_at
    if step.input.target != leadership.transferee or not is_repeated:
        leadership.transfer_lasts_until = deadline
    leadership.transferee = step.input.target
    leadership.transfer_is_over_at = deadline + step.config.heartbeat_ticks


def _record_read(step: Step[Any], key: ReadKey) -> None:
    leadership = step.ledger.leadership
    lowest_index = max(step.before.commit, leadership.first_index)
    if grants_lease(step):
        step.ledger.confirmed_reads.setdefault(key, lowest_index)
    else:
        read = UnconfirmedRead(leadership.last_round, lowest_index)
        leadership.unconfirmed_reads.setdefault(key, read)
        _confirm_reads(step)


def _confirm_reads(step: Step[Any]) -> None:
    """Confirm the reads for which a quorum has responded to a probe that followed them."""
    leadership = step.ledger.leadership
    for key, read in list(leadership.unconfirmed_reads.items()):
        followers = leadership.followers.items()
        witnesses = [id for id, follower in followers if follower.round > read.earlier_round]
        if not is_quorum(step.after.membership, [step.id, *witnesses]):
            return  # Later reads need the same round or a later one.
        del leadership.unconfirmed_reads[key]
        step.ledger.confirmed_reads.setdefault(key, read.lowest_index)


def grants_lease(step: Step[Any]) -> bool:
    """Return True if a quorum has promised the leader not to elect another one yet."""
    leadership = step.ledger.leadership
    config = step.config
    if not config.lease_reads or leadership.has_sent_timeout_now:
        return False
    # A follower's first tick and the leader's current one may be all but over.
    promised_ticks = (config.election_ticks - 1) * 100 / (100 + config.drift_percent)
    since = leadership.ticks + leadership.missed_ticks + 1 - promised_ticks
    grantors = [
        id
        for id, follower in leadership.followers.items()
        if follower.round > leadership.last_round_of_old_members
        and leadership.rounds.get(follower.round, since - 1) >= since
    ]
    return is_quorum(step.after.membership, [step.id, *grantors])
