"""Rules that planted bugs of replication and durability break (groups R and D)."""

from __future__ import annotations

from simswarm.swarm.base.values import replace
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
)
from simswarm.swarm.raft.progress import Progress
from tests.hunt.mutants.rules import rule
from tests.swarm.raft.harness import Group, build_log, deliver, drain, list_terms, member, settle


def entries(*terms, first=1):
    return tuple(replace(e, index=e.index + first - 1) for e in build_log(terms))


def leading(size=3, **settings):
    group = Group.of(size, **settings)
    group.elect(1)
    return group


def alone(terms=(), **settings):
    """A leader whose followers answer nothing but their votes."""
    from simswarm.swarm.raft.messages import RequestVoteReply

    node = member(1, (1, 2, 3), terms=terms, **settings)
    node.campaign()
    drain(node)
    term = node.raft.term
    return node, deliver(node, RequestVoteReply(term, 2, 1, True))


@rule("R01")
def an_old_append_cuts_nothing():
    node = member(terms=(1, 1, 1))
    deliver(node, AppendEntries(1, 2, 1, 0, 0, 0, entries(1)))
    return list_terms(node) == [1, 1, 1]


@rule("R02")
def a_previous_entry_of_another_term_is_refused():
    (answer,) = deliver(member(terms=(1, 1)), AppendEntries(3, 2, 1, 2, 2, 0, entries(3, first=3)))
    return answer.rejected


@rule("R03")
def commit_goes_no_further_than_what_was_proved():
    node = member(terms=(1, 1))
    deliver(node, AppendEntries(2, 2, 1, 1, 1, 5))
    return node.raft.commit == 1


@rule("R04")
def an_acknowledgement_names_what_was_proved():
    (answer,) = deliver(member(terms=(1, 1)), AppendEntries(2, 2, 1, 1, 1, 0))
    return answer.index == 1


@rule("R06")
def an_earlier_terms_entry_waits_for_one_of_its_own():
    node, _ = alone(terms=(1, 1))
    deliver(node, AppendEntriesReply(2, 2, 1, 2))
    return node.raft.commit == 0


@rule("R11")
def what_is_cut_is_gone():
    log = Log(build_log((1, 1, 1)))
    log.merge(entries(2, first=2))
    log.check_invariants()
    return log.last_index == 2


@rule("R12")
def a_heartbeat_tells_what_the_follower_holds():
    group = leading()
    group.isolate(3)
    group.propose(1, b"x")
    group.seen.clear()
    group.tick(1)
    told = {m.target: m.commit for m in group.seen if isinstance(m, LeaderHeartbeat)}
    return told == {2: 2, 3: 1}


@rule("R17")
def what_conflicts_goes():
    node = member(terms=(1, 1))
    deliver(node, AppendEntries(2, 2, 1, 1, 1, 0, entries(2, first=2)))
    return list_terms(node) == [1, 2]


@rule("R20")
def one_of_five_commits_nothing():
    group = leading(5)
    for id in (3, 4, 5):
        group.isolate(id)
    group.propose(1, b"x")
    return group[1].raft.commit == 1


@rule("R21")
def an_old_terms_append_is_refused():
    node = member(term=3)
    deliver(node, AppendEntries(2, 2, 1, 0, 0, 0, entries(1)))
    return node.raft.last_index == 0


@rule("R22")
def an_old_terms_acknowledgement_counts_for_nothing():
    node, _ = alone(terms=(1,))
    node.step(AppendEntriesReply(1, 3, 1, 2))
    return node.raft.progress[3].match == 0


@rule("R23")
def what_is_sent_is_not_held():
    progress = Progress(1, 10)
    progress.become_replicate()
    progress.on_sent(2)
    return progress.match == 0


# ── flow ─────────────────────────────────────────────────────────────────────────────────────


@rule("R05")
def an_old_rejection_changes_nothing():
    group = leading()
    group.propose(1, b"x")
    following = group[1].raft.progress[2].next
    group[1].step(AppendEntriesReply(1, 2, 1, 1, True, 0, 0))
    return group[1].raft.progress[2].next == following


@rule("R08")
def a_term_begins_with_an_entry():
    return leading()[1].raft.last_index == 1


@rule("R09")
def a_full_window_probes():
    group = leading(max_inflight=1)
    group.isolate(2)
    group[1].propose(b"x")
    group.deliver_all()
    sent = deliver(group[1], LeaderHeartbeatReply(1, 2, 1))
    return any(isinstance(m, AppendEntries) for m in sent)


@rule("R13")
def an_append_without_entries_stands_on_the_last_one():
    group = leading()
    group.seen.clear()
    group.propose(1, b"x")
    empty = [m for m in group.seen if isinstance(m, AppendEntries) and not m.entries]
    return bool(empty) and all(m.previous_index == 2 for m in empty)


def probes_after_divergence():
    node, first = alone(terms=(1, 2, 2, 2, 2))
    (probe,) = [m for m in first if isinstance(m, AppendEntries) and m.target == 2]
    rejection = AppendEntriesReply(node.raft.term, 2, 1, probe.previous_index, True, 4, 1)
    return [m.previous_index for m in deliver(node, rejection) if isinstance(m, AppendEntries)]


@rule("R15")
def a_probe_skips_a_whole_term():
    return probes_after_divergence() == [1]


@rule("R18")
def a_rejection_is_followed_up():
    return bool(probes_after_divergence())


@rule("R19")
def a_heartbeats_answer_renews_what_was_lost():
    group = leading()
    group.isolate(2)
    group.propose(1, b"x")
    group.heal()
    group.tick(1)
    return group[2].raft.last_index == 2


@rule("R24")
def a_heartbeat_tells_the_commit_index():
    group = leading()
    group.seen.clear()
    group.tick(1)
    return {m.commit for m in group.seen if isinstance(m, LeaderHeartbeat)} == {1}


# ── durability ───────────────────────────────────────────────────────────────────────────────


@rule("D01")
def a_leader_counts_itself_when_its_disk_has_it():
    node, _ = alone()
    node.propose(b"x")
    return node.raft.progress[1].match == 1


@rule("D03", "D14")
def an_acknowledgement_waits():
    node = member()
    node.step(AppendEntries(1, 2, 1, 0, 0, 0, entries(1)))
    return all(out.durable_first for out in node.ready().messages)


def overwritten():
    node = member()
    node.step(AppendEntries(1, 2, 1, 0, 0, 0, entries(1)))
    node.ready()
    node.step(AppendEntries(2, 3, 1, 0, 0, 0, entries(2)))
    return node


@rule("D04")
def a_late_write_proves_nothing_of_what_took_its_place():
    node = overwritten()
    node.persisted(1, 1)
    return node.raft.log.persisted == 0


@rule("D15")
def what_replaces_something_is_written():
    return [entry.term for entry in overwritten().ready().entries] == [2]


@rule("D07")
def a_restart_applies_from_the_beginning():
    batches = settle(member(terms=(1, 1), commit=2))
    return sum(len(batch.committed) for batch in batches) == 2
