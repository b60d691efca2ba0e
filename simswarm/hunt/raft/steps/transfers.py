"""The rules for leadership transfers, and for the proposals that they hold up (THESIS 3.10)."""

from __future__ import annotations

from simswarm.hunt.raft.steps.elections import is_eligible
from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import (
    CANDIDATE,
    LEADER,
    Input,
    Proposal,
    Step,
    Transfer,
    describe_input,
    is_voter,
)
from simswarm.swarm.raft import TimeoutNow


@rule("transfers go to voters", Transfer, leading=True)
def check_target(step: Step[Transfer]) -> str | None:
    """Allow only a target that can win an election."""
    target = step.input.target
    if (
        step.input.is_accepted
        and target != step.id
        and not is_voter(step.before.membership, target)
    ):
        return f"began a transfer to m{target}, which is not a voter"
    return None


@rule("only active leaders accept proposals", Proposal)
def check_accepted_proposal(step: Step[Proposal]) -> str | None:
    """Allow no new entry during a transfer (step 1), or after a removal (THESIS 4.2.2)."""
    before, leadership = step.before, step.ledger.leadership
    if not step.input.is_accepted:
        return None
    if before.role is not LEADER or not is_voter(before.membership, step.id):
        return f"accepted {describe_input(step.input)}, but is not a leader with a vote"
    if leadership.ticks < leadership.transfer_lasts_until:
        return (
            f"accepted {describe_input(step.input)} during a transfer to m{leadership.transferee}"
        )
    return None


@rule("active leaders accept proposals", Proposal, leading=True)
def check_refused_proposal(step: Step[Proposal]) -> str | None:
    """Require that a transfer is given up after an election timeout, and commands are accepted."""
    before, leadership = step.before, step.ledger.leadership
    if step.input.is_accepted or step.input.is_change or not is_voter(before.membership, step.id):
        return None
    may_be_full = step.config.max_uncommitted_bytes and before.applied < before.last_index
    if may_be_full or leadership.ticks < leadership.transfer_is_over_at:
        return None
    return "refused a proposal, although no transfer is under way"


@rule("transfers wait for the target's log", sends=(TimeoutNow,), leading=True)
def check_timeout_now(step: Step[Input]) -> str | None:
    """Allow TimeoutNow only to the target, once it has every entry (steps 2 and 3)."""
    leadership = step.ledger.leadership
    for target in [message.target for message in step.sent if type(message) is TimeoutNow]:
        if target != leadership.transferee or leadership.ticks >= leadership.transfer_is_over_at:
            return f"sent TimeoutNow to m{target}, which is not the target of a transfer"
        follower = leadership.followers.get(target)
        stored, last = follower.acknowledged if follower else 0, step.before.last_index
        if stored < last:
            return f"sent TimeoutNow to m{target}, which has acknowledged entry {stored} of {last}"
    return None


@rule("targets start an election at once", TimeoutNow, leading=False)
def check_election_of_target(step: Step[TimeoutNow]) -> str | None:
    """Require an election without a pre-vote, which the others would refuse (step 3)."""
    is_candidate = step.before.role is CANDIDATE and step.term == step.before.term
    if step.after.term == step.term and not is_candidate and is_eligible(step):
        return f"started no election after {describe_input(step.input)}"
    return None


RULES = (
    check_target,
    check_accepted_proposal,
    check_refused_proposal,
    check_timeout_now,
    check_election_of_target,
)
