"""The rules for granting votes and pre-votes (PAPER figure 2, RequestVote; THESIS 9.6)."""

from __future__ import annotations

from typing import TypeAlias

from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import LEADER, Input, Outdated, Step, describe_input, is_member
from simswarm.swarm.raft import PreVote, PreVoteReply, RequestVote, RequestVoteReply, Term

Request: TypeAlias = RequestVote | PreVote


def get_last_term(step: Step[Input]) -> Term:
    """Return the term of the entry with which the log ended before a step that removed none."""
    return step.log.term_at(step.before.last_index) or 0


def is_up_to_date(step: Step[Input], request: Request) -> bool:
    """Compare logs by their last terms, and then by their lengths (section 5.4.1)."""
    return (request.last_term, request.last_index) >= (get_last_term(step), step.before.last_index)


def _has_live_leader(step: Step[Input]) -> bool:
    return bool(step.before.leader) and step.before.timer < step.config.election_ticks


def _must_ignore(step: Step[Input], request: Request) -> bool:
    """Return True if granting a request would disrupt a live leader, or break its lease."""
    config = step.config
    is_disruptive = request.term > step.before.term and _has_live_leader(step)
    if isinstance(request, PreVote):
        # Without CheckQuorum, only an unknown member's pre-vote may reveal an outdated leader.
        is_known = is_member(step.before.membership, request.source)
        return is_disruptive and (config.check_quorum or is_known)
    if request.transfer:
        return False
    if config.lease_reads:
        return step.before.role is LEADER or step.ledger.silence < config.election_ticks
    return is_disruptive and config.check_quorum


def may_ignore(step: Step[Input], request: Request) -> bool:
    """Return True if a member may withhold its vote for the sake of a leader or a lease."""
    if isinstance(request, PreVote):
        return request.term > step.before.term and _has_live_leader(step)
    # A promise that lasts longer than necessary is safe.
    return _must_ignore(step, request) or (step.config.lease_reads and not request.transfer)


def is_granted(step: Step[Input]) -> bool:
    """Return True if the input is a request for a vote or a pre-vote, and was granted."""
    request = step.input
    return isinstance(request, RequestVote | PreVote) and any(
        _is_response(request, reply, granted=True) for reply in step.sent
    )


def _is_response(request: Request, reply: object, *, granted: bool) -> bool:
    if isinstance(request, RequestVote):
        return reply == RequestVoteReply(request.term, request.target, request.source, granted)
    # A granted pre-vote names the term that was asked for.
    return (
        isinstance(reply, PreVoteReply)
        and (reply.target, reply.granted) == (request.source, granted)
        and (reply.term == request.term or not granted)
    )


def _is_answered(step: Step[Input], request: Request) -> bool:
    return any(
        _is_response(request, reply, granted=True) or _is_response(request, reply, granted=False)
        for reply in step.sent
    )


@rule("live leaders keep their followers", RequestVote, PreVote)
def check_loyalty(step: Step[Request]) -> str | None:
    """Allow no vote and no new term soon after a leader's message (section 6; THESIS 6.4.1)."""
    if not _must_ignore(step, step.input):
        return None
    if is_granted(step):
        return f"granted {describe_input(step.input)}, although its leader may be alive"
    if step.term > step.before.term:
        return f"abandoned its leader for {describe_input(step.input)}"
    return None


@rule("only free votes are granted", RequestVote, PreVote)
def check_vote_is_free(step: Step[Request]) -> str | None:
    """Allow a vote only if votedFor is null or candidateId (figure 2, RequestVote 2)."""
    request, before = step.input, step.before
    if request.term == before.term and before.vote not in (0, request.source) and is_granted(step):
        return f"granted {describe_input(request)}, but has voted for m{before.vote}"
    return None


@rule("only up-to-date logs get votes", RequestVote, PreVote)
def check_candidate_log(step: Step[Request]) -> str | None:
    """Allow a vote only for a log that is at least as up to date (figure 2, RequestVote 2)."""
    request = step.input
    if is_up_to_date(step, request) or not is_granted(step):
        return None
    return (
        f"granted {describe_input(request)}, whose log ends at entry {request.last_index} of term "
        f"{request.last_term}; its own ends at {step.before.last_index} of term "
        f"{get_last_term(step)}"
    )


@rule("pre-votes are answered", PreVote, Outdated)
def check_pre_vote_response(step: Step[PreVote | Outdated]) -> str | None:
    """Require a response in any term, or the sender never learns of a higher one (THESIS 9.6)."""
    request = step.input.message if isinstance(step.input, Outdated) else step.input
    if isinstance(request, PreVote) and not _is_answered(step, request):
        return f"didn't respond to {describe_input(request)}"
    return None


@rule("deserved votes are granted", RequestVote, PreVote)
def check_deserved_vote(step: Step[Request]) -> str | None:
    """Require the vote if both conditions hold (figure 2, RequestVote 2), and else a refusal."""
    request, before = step.input, step.before
    if may_ignore(step, request):
        return None
    is_undecided = request.term > before.term or not (before.vote or before.leader)
    is_deserved = (is_undecided or before.vote == request.source) and is_up_to_date(step, request)
    if is_deserved and not is_granted(step):
        return f"didn't grant {describe_input(request)}, whose log is up to date"
    return None if _is_answered(step, request) else f"didn't respond to {describe_input(request)}"


@rule("granted votes are recorded", RequestVote, campaign=False)
def check_recorded_vote(step: Step[RequestVote]) -> str | None:
    """Require that votedFor names the candidate that got the vote (figure 2, state)."""
    if step.after.vote != step.input.source and is_granted(step):
        return f"granted {describe_input(step.input)}, but doesn't record that vote"
    return None


@rule("a vote lasts for its term", transition=True)
def check_changed_vote(step: Step[Input]) -> str | None:
    """Allow votedFor to change only by a vote, and clear it in a new term (figure 2, state)."""
    input, before, after = step.input, step.before, step.after
    kept = before.vote if after.term == before.term else 0
    has_voted_for_itself = step.is_campaign and after.term > step.term
    has_granted = type(input) is RequestVote and after.vote == input.source and is_granted(step)
    if after.vote == kept or has_voted_for_itself or has_granted:
        return None
    found, given = (f"m{id}" if id else "nobody" for id in (after.vote, kept))
    return (
        f"records a vote for {found} after {describe_input(input)}, but has voted for {given} in "
        f"term {after.term}"
    )


RULES = (
    check_loyalty,
    check_vote_is_free,
    check_candidate_log,
    check_pre_vote_response,
    check_deserved_vote,
    check_recorded_vote,
    check_changed_vote,
)
