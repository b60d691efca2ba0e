"""The rules for terms and roles, which hold for all servers (PAPER figure 2, section 5.1)."""

from __future__ import annotations

from typing import get_args

from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import (
    CANDIDATE,
    FOLLOWER,
    LEADER_MESSAGES,
    Detachment,
    Input,
    Outdated,
    Step,
    describe_input,
)
from simswarm.hunt.raft.steps.votes import may_ignore
from simswarm.swarm.raft import (
    AppendEntriesReply,
    PreVote,
    PreVoteReply,
    RaftMessage,
    RequestVote,
    RequestVoteReply,
)


def is_hypothetical(message: RaftMessage) -> bool:
    """Return True if a message carries the term of a pre-vote, which nobody has entered."""
    return type(message) is PreVote or (type(message) is PreVoteReply and message.granted)


@rule("outdated messages change nothing", Outdated)
def check_outdated_message(step: Step[Outdated]) -> str | None:
    """Allow only a refusal if term < currentTerm (figure 2, rule 1 of both RPCs)."""
    is_refused = all(_is_refusal(message) for message in step.sent)
    if is_refused and step.after == step.before and not step.input.is_counted:
        return None
    return f"acted on {describe_input(step.input)}, although it is in term {step.before.term}"


def _is_refusal(message: RaftMessage) -> bool:
    if isinstance(message, AppendEntriesReply):
        return message.rejected
    return isinstance(message, RequestVoteReply | PreVoteReply) and not message.granted


@rule("deposed leaders are told", Outdated)
def check_response_to_old_leader(step: Step[Outdated]) -> str | None:
    """Require a response to an old leader if it would ignore our elections (THESIS 4.2.3, 9.6)."""
    is_owed = step.config.check_quorum or step.config.pre_vote
    if is_owed and type(step.input.message) in LEADER_MESSAGES and not step.sent:
        return f"didn't respond to {describe_input(step.input)} with its term {step.before.term}"
    return None


@rule("higher terms are adopted", *get_args(RaftMessage))
def check_higher_term(step: Step[RaftMessage]) -> str | None:
    """Require that a message of a higher term makes a follower (figure 2, all servers)."""
    message = step.input
    if message.term <= step.before.term or is_hypothetical(message):
        return None
    if step.term < message.term:
        if type(message) is RequestVote and may_ignore(step, message):
            return None
        return f"stayed in term {step.after.term} after {describe_input(message)}"
    if step.after.role is not FOLLOWER and not step.is_campaign:
        return f"is {step.after.role.name.lower()} after {describe_input(message)}"
    return None


@rule("terms change for a reason", campaign=False, transition=True)
def check_term(step: Step[Input]) -> str | None:
    """Allow a new term only from a message or an election (figure 2, currentTerm; THESIS 9.6)."""
    if step.after.term == step.term:
        return None
    return f"went from term {step.term} to {step.after.term} after {describe_input(step.input)}"


@rule("roles change for a reason", leading=False, campaign=False, transition=True)
def check_role(step: Step[Input]) -> str | None:
    """Within a term, allow a new role or leader only after a leader's message or a lost election.

    Source: figure 4. Victories are checked in `elections`, and leaders' steps in `leaders`.
    """
    before, after = step.before, step.after
    if (after.role is before.role and after.leader == before.leader) or after.term != before.term:
        return None
    if type(step.input) in (*LEADER_MESSAGES, Detachment):
        return None
    cause = describe_input(step.input)
    if after.role is before.role:
        return f"changed its leader within term {after.term} after {cause}"
    poll = step.ledger.election if before.role is CANDIDATE else step.ledger.pre_vote
    if after.role is FOLLOWER and poll.is_lost(before.membership):
        return None
    return f"went from {before.role.name.lower()} to {after.role.name.lower()} after {cause}"


@rule("messages carry their sender's term", sends=get_args(RaftMessage))
def check_sent_terms(step: Step[Input]) -> str | None:
    """Require currentTerm in every request and response (figure 2), except in pre-votes."""
    for message in step.sent:
        if message.term not in (step.term, step.after.term) and not is_hypothetical(message):
            kind = type(message).__name__
            return f"sent {kind} with term {message.term}, but is in term {step.after.term}"
    return None


RULES = (
    check_outdated_message,
    check_response_to_old_leader,
    check_higher_term,
    check_term,
    check_role,
    check_sent_terms,
)
