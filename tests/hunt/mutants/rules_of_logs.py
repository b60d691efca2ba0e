"""Rules that planted bugs of replication and durability break (groups R and D)."""

from __future__ import annotations

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    RequestVoteReply,
)
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import build_log, deliver, drain, member


def build_entries(*terms, first=1):
    return tuple(replace(e, index=e.index + first - 1) for e in build_log(terms))


def create_unacknowledged_leader(terms=(), **settings):
    """A leader whose followers answer nothing but their votes."""
    node = member(1, (1, 2, 3), terms=terms, **settings)
    node.campaign()
    drain(node)
    term = node.raft.term
    return node, deliver(node, RequestVoteReply(term, 2, 1, True))


@rule("R03")
def is_commit_limited_to_matched_entries():
    node = member(terms=(1, 1))
    deliver(node, AppendEntries(2, 2, 1, 1, 1, 5))
    return node.raft.commit == 1


def list_probes_after_divergence():
    node, first = create_unacknowledged_leader(terms=(1, 2, 2, 2, 2))
    (probe,) = [m for m in first if isinstance(m, AppendEntries) and m.target == 2]
    rejection = AppendEntriesReply(node.raft.term, 2, 1, probe.previous_index, True, 4, 1)
    return [m.previous_index for m in deliver(node, rejection) if isinstance(m, AppendEntries)]


@rule("R15")
def is_conflicting_term_skipped_by_probe():
    return list_probes_after_divergence() == [1]


def create_member_with_replaced_entry():
    node = member()
    node.step(AppendEntries(1, 2, 1, 0, 0, 0, build_entries(1)))
    node.ready()
    node.step(AppendEntries(2, 3, 1, 0, 0, 0, build_entries(2)))
    return node


@rule("D04")
def is_write_of_replaced_entry_ignored():
    node = create_member_with_replaced_entry()
    node.persisted(1, 1)
    return node.raft.log.persisted == 0
