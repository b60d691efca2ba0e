"""The fuzzer finds each bug that is planted in Raft's elections and replication.

Two classic mutants are equivalent here, and only the tests of the paper's rules detect them:
"acknowledge the own last index" and "commit up to the own last index". Both need an append that
matches, but ends before the follower's entries from another leader. With a no-op at the start of
each term and both hints on rejection, the first matching append always reaches the conflict.
"""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft import HardState, RawNode, Role, quorum
from simswarm.swarm.raft import follower as follower_rules
from simswarm.swarm.raft import leader as leader_rules
from simswarm.swarm.raft import step as step_rules
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    RequestVote,
)
from simswarm.swarm.raft.progress import Progress
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.step import RULES
from tests.swarm.raft.planted_bugs import Bug, assert_found
from tests.swarm.raft.search import application_laws, message_laws, state_laws
from tests.swarm.raft.search.violation import require


def vote_is_not_stored(patch):
    take = RawNode._take_hard_state

    def mutant(node, entries):
        state = take(node, entries)
        return state and HardState(state.term, 0, state.commit)

    patch.setattr(RawNode, "_take_hard_state", mutant)


def answers_do_not_wait_for_the_disk(patch):
    patch.setattr(Raft, "send_durable", Raft.send)


def acknowledgement_does_not_wait_for_the_disk(patch):
    def mutant(raft, leader, index):
        raft.send(AppendEntriesReply(raft.term, raft.id, leader, index))

    patch.setattr(follower_rules, "_acknowledge_append", mutant)


def entries_of_earlier_terms_are_counted(patch):
    def mutant(raft):
        commit(raft)
        index = quorum.committed_index([voter.match for voter in raft.voting])
        if not raft.outgoing_voting and raft.log.commit_to(index):
            raft.append_due = True

    commit = leader_rules.maybe_commit
    patch.setattr(leader_rules, "maybe_commit", mutant)


def leader_counts_itself_before_its_disk(patch):
    append = leader_rules.append

    def mutant(raft, *entry):
        raft.progress[raft.id].match = append(raft, *entry)
        return raft.log.last_index

    patch.setattr(leader_rules, "append", mutant)


def any_log_is_up_to_date(patch):
    patch.setattr(Log, "is_up_to_date", lambda log, index, term: True)


def longer_log_wins_whatever_its_term(patch):
    patch.setattr(Log, "is_up_to_date", lambda log, index, term: index >= log.last_index)


def stale_append_truncates(patch):
    def mutant(log, entries):
        if entries and entries[0].index <= log.last_index:
            log._truncate(entries[0].index)
        log._entries.extend(entries)
        log.last_index = log.compacted_index + len(log._entries)

    patch.setattr(Log, "merge", mutant)


def previous_entry_is_not_compared(patch):
    on_append = follower_rules.on_append

    def mutant(raft, message):
        term = raft.log.term_at(message.previous_index)
        if term is not None:
            message = replace(message, previous_term=term)
        on_append(raft, message)

    patch.setitem(RULES[Role.FOLLOWER], AppendEntries, mutant)


def conflicting_entry_stays(patch):
    def mutant(log, entries):
        log._entries.extend(entry for entry in entries if entry.index > log.last_index)
        log.last_index = log.compacted_index + len(log._entries)

    patch.setattr(Log, "merge", mutant)


def replies_are_counted_not_voters(patch):
    def mutant(raft, voter, granted):
        if raft.membership.outgoing or not raft.is_voter:
            return record(raft, voter, granted)
        if voter != raft.id:
            raft.votes[1000 + len(raft.votes)] = granted
        yes = sum(raft.votes.values())
        return quorum.vote_result(yes, len(raft.votes) - yes, len(raft.membership.voters))

    record = Raft.record_vote
    patch.setattr(Raft, "record_vote", mutant)


def half_is_a_majority(patch):
    patch.setattr(quorum, "majority", lambda voters: max(1, voters // 2))


def vote_is_forgotten_when_stepping_down(patch):
    def mutant(raft, term, leader):
        become(raft, term, leader)
        raft.vote = 0

    become = Raft.become_follower
    patch.setattr(Raft, "become_follower", mutant)


def second_vote_in_a_term(patch):
    on_vote_request = follower_rules.on_vote_request

    def mutant(raft, message):
        if raft.role is Role.FOLLOWER:
            raft.vote = 0
        on_vote_request(raft, message)

    for role in Role:
        patch.setitem(RULES[role], RequestVote, mutant)


def replaced_entries_are_not_written_again(patch):
    take = Log.take_unwritten

    def truncate(log, index):
        del log._entries[index - log.compacted_index - 1 :]
        log.last_index = log.compacted_index + len(log._entries)

    def take_beyond(log):
        log.submitted_index = min(log.submitted_index, log.last_index)
        return take(log)

    patch.setattr(Log, "_truncate", truncate)
    patch.setattr(Log, "take_unwritten", take_beyond)


def restart_skips_what_is_committed(patch):
    start = Log.__init__

    def mutant(log, entries, committed, applied, snapshot):
        start(log, entries, committed, min(committed, len(entries)), snapshot)

    patch.setattr(Log, "__init__", mutant)


def heartbeat_tells_the_whole_commit(patch):
    def mutant(raft):
        for peer in raft.peers:
            raft.send(LeaderHeartbeat(raft.term, raft.id, peer, raft.log.committed))

    patch.setattr(leader_rules, "_send_heartbeats", mutant)


def term_stays_when_standing_again(patch):
    def mutant(raft):
        become(raft)
        if raft.term > 1:
            raft.term -= 1

    become = Raft.become_candidate
    patch.setattr(Raft, "become_candidate", mutant)


def leader_drops_uncommitted_entries(patch):
    patch.setattr(leader_rules, "report_unreachable", lambda raft, _: raft.log.remove_uncommitted())


# ── rules without which the group gets stuck ─────────────────────────────────────────────────


def old_leader_is_not_told_of_the_larger_term(patch):
    patch.setattr(step_rules, "_on_stale_term_message", lambda raft, message: None)


def full_window_is_silent(patch):
    send = leader_rules._send_append
    patch.setattr(
        leader_rules,
        "_send_append",
        lambda raft, peer, progress: not progress.is_full() and send(raft, peer, progress),
    )


def rejection_is_ignored(patch):
    patch.setattr(leader_rules, "_on_append_rejected", lambda raft, message, progress: None)


def heartbeat_answer_does_not_renew_appends(patch):
    def mutant(raft, message):
        raft.progress[message.source].last_contact = raft.ticks

    patch.setitem(RULES[Role.LEADER], LeaderHeartbeatReply, mutant)


def time_out_is_always_the_same(patch):
    reset = Raft._reset

    def mutant(raft, term):
        reset(raft, term)
        raft.election_timeout = raft.config.election_ticks

    patch.setattr(Raft, "_reset", mutant)


def commit_waits_for_a_heartbeat(patch):
    patch.setattr(Progress, "can_advance_commit_index", lambda progress, committed: False)


def quorum_is_always_active(patch):
    patch.setattr(leader_rules, "_check_quorum_active", lambda raft: True)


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


BUGS = [
    Bug(vote_is_not_stored, "a vote is durable"),
    Bug(answers_do_not_wait_for_the_disk, "a vote is durable"),
    Bug(acknowledgement_does_not_wait_for_the_disk, "an acknowledgement is durable"),
    Bug(entries_of_earlier_terms_are_counted, "a leader commits an entry of its term"),
    Bug(leader_counts_itself_before_its_disk, "a quorum stores what is committed"),
    Bug(any_log_is_up_to_date, "only an up-to-date log gets a vote"),
    Bug(longer_log_wins_whatever_its_term, "only an up-to-date log gets a vote", 63),
    Bug(stale_append_truncates, "a quorum stores what is committed", 15),
    Bug(previous_entry_is_not_compared, "log matching", 63),
    Bug(conflicting_entry_stays, "a follower acknowledges only its leader's entries", 13),
    Bug(replies_are_counted_not_voters, "a quorum elects a leader", 65),
    Bug(half_is_a_majority, "a quorum elects a leader"),
    Bug(vote_is_forgotten_when_stepping_down, "a vote lasts for its term"),
    Bug(second_vote_in_a_term, "a vote lasts for its term"),
    Bug(replaced_entries_are_not_written_again, "the persisted index is durable", 13),
    Bug(restart_skips_what_is_committed, "state machine safety"),
    Bug(heartbeat_tells_the_whole_commit, "no member stops"),
    Bug(term_stays_when_standing_again, "a vote lasts for its term"),
    Bug(old_leader_is_not_told_of_the_larger_term, "a quorum elects a lasting leader", 143),
    Bug(full_window_is_silent, "at rest, all members have applied everything", 10),
    Bug(rejection_is_ignored, "at rest, all members have applied everything"),
    Bug(heartbeat_answer_does_not_renew_appends, "at rest, all members have applied everything"),
    Bug(time_out_is_always_the_same, "a quorum elects a lasting leader"),
    Bug(leader_drops_uncommitted_entries, "a leader only appends", 16),
    Bug(commit_waits_for_a_heartbeat, "a write needs no tick"),
    Bug(quorum_is_always_active, "a leader without a quorum steps down"),
    Bug(heartbeat_response_is_no_contact, "a group stays at rest"),
    Bug(every_acknowledgement_causes_an_append, "the members fall silent between two ticks"),
    Bug(batch_is_always_ready, "a member's batches end"),
]


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS, ids=str)
def test_the_fuzzer_finds_the_bug(bug, monkeypatch):
    assert_found(bug, monkeypatch)


LATER_HARM = [
    Bug(half_is_a_majority, "election safety"),
    Bug(any_log_is_up_to_date, "leader completeness"),
    Bug(conflicting_entry_stays, "all members commit the same entries", 13),
    Bug(second_vote_in_a_term, "one vote per term"),
    Bug(vote_is_not_stored, "term and vote survive a crash"),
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
