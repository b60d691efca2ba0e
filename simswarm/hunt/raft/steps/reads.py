"""The rules for linearizable reads without a log entry: ReadIndex and leases (THESIS 6.4)."""

from __future__ import annotations

from simswarm.hunt.raft.steps.ledger import ReadKey
from simswarm.hunt.raft.steps.recording import grants_lease
from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import Batch, Input, Step, describe_input
from simswarm.swarm.raft import Index, ReadReply


def _check_read_index(step: Step[Input], read: ReadKey, index: Index) -> str | None:
    """Require a quorum's confirmation (step 3), and the commit index of steps 1 and 2."""
    allowed = "served a read" if read[0] == step.id else f"allowed a read on m{read[0]}"
    lowest = step.ledger.confirmed_reads.get(read)
    if lowest is None:
        return f"{allowed}, but {_explain_missing_confirmation(step, read)}"
    if index < lowest:
        return f"{allowed} at index {index}, although entry {lowest} may have been committed"
    if index > step.after.commit:
        return f"{allowed} at the uncommitted index {index}"
    return None


def _explain_missing_confirmation(step: Step[Input], read: ReadKey) -> str:
    leadership = step.ledger.leadership
    if (waiting := leadership.unconfirmed_reads.get(read)) is None:
        return "no leader has confirmed it"
    followers = sorted(leadership.followers.items())
    rounds = ", ".join(f"m{id}: {follower.round}" for id, follower in followers)
    return (
        f"that read needs a quorum's responses to probe round {waiting.earlier_round + 1}, the "
        f"first after it began (latest responses: {rounds})"
    )


@rule("served reads are confirmed", Batch)
def check_served_reads(step: Step[Batch]) -> str | None:
    """Allow a read only at a confirmed index, and once that is applied (steps 1 to 5)."""
    for read in step.input.ready.read_states:
        if read.index is None:
            continue
        if read.index > step.after.applied:
            return f"served a read before it had applied entry {read.index}"
        if mistake := _check_read_index(step, (step.id, read.request), read.index):
            return mistake
    return None


@rule("forwarded reads are confirmed", sends=(ReadReply,))
def check_forwarded_reads(step: Step[Input]) -> str | None:
    """Allow only a confirmed index in the response to a follower (steps 1 to 3)."""
    for reply in step.sent:
        if type(reply) is not ReadReply or not reply.index:
            continue
        if mistake := _check_read_index(step, (reply.target, reply.request), reply.index):
            return mistake
    return None


@rule("a quorum grants each lease", leading=True)
def check_lease(step: Step[Input]) -> str | None:
    """Allow a lease only for an election timeout from a confirmed round of probes (THESIS 6.4.1).

    TimeoutNow and a membership change end it (I4 in `swarm/raft/reads.py`).
    """
    if step.config.lease_reads and step.node.has_lease and not grants_lease(step):
        return f"holds a lease after {describe_input(step.input)}, but no quorum grants it"
    return None


RULES = (check_served_reads, check_forwarded_reads, check_lease)
