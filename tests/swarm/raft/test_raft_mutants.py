"""The fuzzer finds each bug that is planted in Raft.

Most bugs come from the catalog in `tests/hunt/raft_mutants/`; this file plants the others.
"""

from __future__ import annotations

import pytest

from simswarm.swarm.raft import RawNode, Role, reads, reconfigure
from simswarm.swarm.raft import follower as follower_rules
from simswarm.swarm.raft import leader as leader_rules
from simswarm.swarm.raft.messages import (
    AppendEntriesReply,
    InstallSnapshot,
    LeaderHeartbeatReply,
)
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.step import RULES
from tests.swarm.raft.planted_bugs import CATALOG_BUGS, Bug, assert_found
from tests.swarm.raft.search import application_laws, message_laws, state_laws
from tests.swarm.raft.search.violation import require


def leader_drops_uncommitted_entries(patch):
    patch.setattr(leader_rules, "report_unreachable", lambda raft, _: raft.log.remove_uncommitted())


def commit_waits_for_a_heartbeat(patch):
    patch.setattr(Progress, "can_advance_commit_index", lambda progress, committed: False)


def heartbeat_response_is_no_contact(patch):
    def mutant(raft, message):
        before = raft.progress[message.source].last_contact
        leader_rules.on_heartbeat_reply(raft, message)
        raft.progress[message.source].last_contact = before

    patch.setitem(RULES[Role.LEADER], LeaderHeartbeatReply, mutant)


def every_acknowledgement_causes_an_append(patch):
    def mutant(raft, message):
        leader_rules.on_append_reply(raft, message)
        leader_rules._send_append(raft, message.source, raft.progress[message.source])

    patch.setitem(RULES[Role.LEADER], AppendEntriesReply, mutant)


def batch_is_always_ready(patch):
    patch.setattr(RawNode, "has_ready", lambda node: True)


def membership_is_not_restored(patch):
    on_snapshot = follower_rules.on_snapshot

    def mutant(raft, message):
        before = raft.membership
        on_snapshot(raft, message)
        raft.adopt(before)

    patch.setitem(RULES[Role.FOLLOWER], InstallSnapshot, mutant)


def old_snapshot_is_installed(patch):
    def mutant(raft, message):
        raft.leader = message.source
        log, snapshot = raft.log, message.snapshot
        log._entries.clear()
        log.compacted_index, log.compacted_term = snapshot.index, snapshot.term
        log.committed = log.applied = log.last_index = log.submitted_index = snapshot.index
        log.persisted = min(log.persisted, snapshot.index)
        raft.adopt(snapshot.membership)
        raft.snapshot = raft.pending_snapshot = snapshot
        raft.needs_slow_path = True

    patch.setitem(RULES[Role.FOLLOWER], InstallSnapshot, mutant)


def compaction_passes_what_is_applied(patch):
    def mutant(node, index):
        log = node.raft.log
        if log.last_index > log.compacted_index:
            log.applied = log.committed = max(log.committed, log.last_index)
            log.compact(log.last_index)

    patch.setattr(RawNode, "compact", mutant)


def transfer_waits_for_a_heartbeat(patch):
    def mutant(raft, target):
        raft.transferee = target
        raft.transfer_ends = raft.ticks + raft.config.election_ticks

    patch.setattr(leader_rules, "transfer", mutant)


def read_waits_for_a_heartbeat(patch):
    patch.setattr(reads, "on_heartbeat_due", reads._begin_probe_round)
    patch.setattr(reads, "confirm_waiting_reads", lambda raft: None)


def change_waits_for_a_heartbeat(patch):
    propose = reconfigure.propose

    def mutant(raft, change):
        was_due = raft.append_due
        index = propose(raft, change)
        raft.append_due = was_due
        return index

    patch.setattr(reconfigure, "propose", mutant)


OTHER_BUGS = [
    Bug(leader_drops_uncommitted_entries, "a leader only appends", 16),
    Bug(commit_waits_for_a_heartbeat, "a write needs no tick"),
    Bug(heartbeat_response_is_no_contact, "a group stays at rest"),
    Bug(every_acknowledgement_causes_an_append, "the members fall silent between two ticks"),
    Bug(batch_is_always_ready, "a member's batches end"),
    Bug(membership_is_not_restored, "the applied entries determine the configuration"),
    Bug(old_snapshot_is_installed, "a snapshot moves a member forward"),
    Bug(compaction_passes_what_is_applied, "a quorum stores what is committed"),
    Bug(transfer_waits_for_a_heartbeat, "a transfer needs no tick"),
    Bug(read_waits_for_a_heartbeat, "a read needs no tick"),
    Bug(change_waits_for_a_heartbeat, "a change needs no tick"),
]


@pytest.mark.slow
@pytest.mark.parametrize("bug", CATALOG_BUGS + OTHER_BUGS, ids=str)
def test_the_fuzzer_finds_the_bug(bug, monkeypatch):
    assert_found(bug, monkeypatch)


LATER_HARM = [
    Bug("R07", "election safety"),
    Bug("E22", "leader completeness"),
    Bug("R17", "all members commit the same entries", 13),
    Bug("E24", "one vote per term"),
    Bug("E01", "term and vote survive a crash"),
]
"""Laws that these bugs violate only after another law has ended the run."""


@pytest.mark.slow
@pytest.mark.parametrize("bug", LATER_HARM, ids=str)
def test_a_law_finds_the_bug_without_the_other_laws_of_safety(bug, monkeypatch):
    for laws in (application_laws, message_laws, state_laws):
        monkeypatch.setattr(
            laws, "require", lambda holds, law: require(holds or law != bug.law, law)
        )
    assert_found(bug, monkeypatch)
