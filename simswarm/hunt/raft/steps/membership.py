"""The rule for proposing membership changes (THESIS 4.1)."""

from __future__ import annotations

from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import Batch, Proposal, Step
from simswarm.swarm.raft import EntryKind


@rule("one membership change at a time", Proposal, Batch, leading=True)
def check_change(step: Step[Proposal | Batch]) -> str | None:
    """Allow a change only after the previous one, and after a commit in the leader's own term.

    Source of the second condition: https://groups.google.com/g/raft-dev/c/t4xj6dJTP6E.
    """
    after = step.after
    if after.last_index <= step.before.last_index:
        return None
    for entry in step.log.entries(step.before.last_index + 1):
        if entry.kind is not EntryKind.CONFIG:
            continue
        proposed = f"proposed a membership change at index {entry.index} before it had"
        if after.commit < step.ledger.leadership.first_index:
            return f"{proposed} committed an entry of its own term"
        waiting = step.log.entries(after.applied + 1, entry.index - 1)
        if any(earlier.kind is EntryKind.CONFIG for earlier in waiting):
            return f"{proposed} applied the previous change"
    return None


RULES = (check_change,)
