"""The rules for election timers and campaigns (PAPER figure 2, followers and candidates)."""

from __future__ import annotations

from simswarm.check.raft.rules import format_config, is_quorum
from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import (
    CANDIDATE,
    FOLLOWER,
    LEADER,
    LEADER_MESSAGES,
    PRECANDIDATE,
    Campaign,
    Detachment,
    Input,
    Step,
    Tick,
    describe_input,
    is_voter,
)
from simswarm.hunt.raft.steps.votes import get_last_term, is_granted, is_up_to_date
from simswarm.swarm.raft import (
    EntryKind,
    PreVote,
    PreVoteReply,
    RequestVote,
    RequestVoteReply,
    TimeoutNow,
)


def _has_unapplied_change(step: Step[Input]) -> bool:
    waiting = step.log.entries(step.before.applied + 1, step.before.commit)
    has_entry = any(entry.kind is EntryKind.CONFIG for entry in waiting)
    return has_entry or step.node.raft.pending_snapshot is not None


def is_eligible(step: Step[Input]) -> bool:
    """Return True if the member is a voter in the latest configuration that it knows committed."""
    return is_voter(step.before.membership, step.id) and not _has_unapplied_change(step)


def _is_needed_without_vote(step: Step[Input]) -> bool:
    """Return True if a candidate that is behind still counts on this non-voter (THESIS 4.2.2)."""
    request = step.input
    return (
        isinstance(request, RequestVote | PreVote)
        and not is_voter(step.before.membership, step.id)
        and not is_up_to_date(step, request)
    )


def _has_won_pre_vote(step: Step[Input]) -> bool:
    poll = step.ledger.pre_vote
    is_open = step.before.role is PRECANDIDATE and poll.term == step.term + 1
    return is_open and is_quorum(step.before.membership, poll.supporters)


@rule("election timers restart for a reason", leading=False)
def check_timer(step: Step[Input]) -> str | None:
    """Restart the timer for a leader's message, a vote or a campaign only (figure 2, followers).

    It may also restart in a new term or role.
    """
    before, after = step.before, step.after
    kind = type(step.input)
    if kind in LEADER_MESSAGES or step.is_campaign or (kind is RequestVote and is_granted(step)):
        expected = 0
    elif after.term != before.term or after.role is not before.role or kind is Detachment:
        return None
    else:
        expected = before.timer + (kind is Tick)
    if after.timer == expected:
        return None
    cause = describe_input(step.input)
    return f"has its election timer at {after.timer} after {cause}; expected {expected}"


@rule("election timeouts start elections", Tick, leading=False, campaign=False)
def check_timeout(step: Step[Tick]) -> str | None:
    """Require a campaign when the election timeout elapses (figure 2, followers and candidates)."""
    waited = step.before.timer + 1
    if waited >= step.before.timeout and is_eligible(step):
        return f"started no election after {waited} ticks; its timeout is {step.before.timeout}"
    return None


@rule("election timeouts stay in their range", Tick, leading=False)
def check_timeout_range(step: Step[Tick]) -> str | None:
    """Require a timeout between the minimum and twice that (section 5.2; `RaftConfig`)."""
    lowest, timeout = step.config.election_ticks, step.before.timeout
    if lowest <= timeout < 2 * lowest:
        return None
    return f"has an election timeout of {timeout} ticks; expected {lowest} to {2 * lowest - 1}"


@rule("only voters start elections", campaign=True)
def check_right_to_campaign(step: Step[Input]) -> str | None:
    """Allow a campaign only in a configuration that is up to date (THESIS 4.2.1; etcd's `hup`)."""
    if _has_won_pre_vote(step):
        return None  # The right was checked when the pre-vote began.
    if _has_unapplied_change(step):
        return "started an election before it had applied a committed membership change"
    if is_voter(step.before.membership, step.id) or _is_needed_without_vote(step):
        return None
    return f"started an election, but is not a voter in {format_config(step.before.membership)}"


@rule("elections follow a pre-vote", campaign=True)
def check_pre_vote(step: Step[Input]) -> str | None:
    """Allow a new term only after a quorum's pre-votes, or in a transfer (THESIS 9.6, 3.10)."""
    if not step.config.pre_vote or step.after.term == step.term or type(step.input) is TimeoutNow:
        return None
    if _has_won_pre_vote(step) or is_quorum(step.before.membership, [step.id]):
        return None
    return f"started an election in term {step.after.term} without the pre-votes of a quorum"


@rule("elections start for a reason", campaign=True)
def check_cause_of_campaign(step: Step[Input]) -> str | None:
    """Allow a campaign only after a timeout (figure 2), a won pre-vote, or a request for one."""
    kind, before = type(step.input), step.before
    is_due = kind is Tick and before.timer + 1 >= before.timeout and before.role is not LEADER
    is_requested = kind is Campaign or kind is TimeoutNow
    if is_due or is_requested or _has_won_pre_vote(step) or _is_needed_without_vote(step):
        return None
    return f"started an election after {describe_input(step.input)}, before its timeout"


@rule("candidates ask every voter", campaign=True)
def check_requests(step: Step[Input]) -> str | None:
    """Require the next term, the own vote, and a request to each voter (figure 2, candidates)."""
    before, after = step.before, step.after
    term = step.term + 1
    is_pre_vote = after.role is PRECANDIDATE and step.config.pre_vote
    if after.term != (step.term if is_pre_vote else term) or after.role is FOLLOWER:
        return f"asks for votes as {after.role.name.lower()} in term {after.term}"
    if not is_pre_vote and after.vote != step.id:
        return f"didn't vote for itself in term {term}"
    end = before.last_index, get_last_term(step)
    expected = {
        PreVote(term, step.id, id, *end)
        if is_pre_vote
        else RequestVote(term, step.id, id, *end, type(step.input) is TimeoutNow)
        for id in before.membership.voters + before.membership.outgoing
        if id != step.id
    }
    sent = {message for message in step.sent if isinstance(message, RequestVote | PreVote)}
    if wrong := sorted(sent - expected, key=repr):
        return f"sent {wrong[0]}, whose receiver or content doesn't fit its state"
    if missing := sorted(message.target for message in expected - sent):
        return f"didn't ask m{missing[0]} for its vote in term {term}"
    return None


@rule("elected by a majority", leading=True, transition=True)
def check_victory(step: Step[Input]) -> str | None:
    """Allow a victory only with the votes of a majority of each voter set (figure 2; section 6)."""
    before, term = step.before, step.after.term
    if before.role is LEADER and before.term == term:
        return None
    poll = step.ledger.election
    supporters = sorted(poll.supporters) if poll.term == term else []
    if is_quorum(before.membership, supporters):
        return None
    names = ", ".join(f"m{id}" for id in supporters) or "nobody"
    return f"leads term {term} with only the votes of {names}"


@rule("a majority elects", RequestVoteReply, PreVoteReply, leading=False, campaign=False)
def check_counting(step: Step[RequestVoteReply | PreVoteReply]) -> str | None:
    """Require that a majority makes a leader (figure 2), or starts the election (THESIS 9.6)."""
    before = step.before
    if _has_won_pre_vote(step):
        return (
            f"started no election, although a quorum grants its pre-vote for term {step.term + 1}"
        )
    is_open = before.role is CANDIDATE and step.term == before.term
    if is_open and is_quorum(before.membership, step.ledger.election.supporters):
        return f"didn't become leader, although a quorum has voted for it in term {step.term}"
    return None


RULES = (
    check_timeout,
    check_timeout_range,
    check_right_to_campaign,
    check_pre_vote,
    check_cause_of_campaign,
    check_victory,
    check_requests,
    check_timer,
    check_counting,
)
