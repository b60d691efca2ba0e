"""The laws of safety for a member's state: its term, log, commit index and leadership."""

from __future__ import annotations

from collections.abc import Collection

from simswarm.swarm.raft import EntryKind, Role
from simswarm.swarm.raft import membership as members
from tests.swarm.raft.search.history import Commit, Election, History, is_quorum
from tests.swarm.raft.search.host import Host, MemberState
from tests.swarm.raft.search.violation import Violation, require


def check_state(history: History, host: Host, hosts: Collection[Host]) -> None:
    """Check how a member's state has changed, and record its commits and its election."""
    require(not host.raft.fatal_error, "no member stops")
    check_steps(host)
    old, new = host.checked, host.capture_state()
    if new == old:
        return
    host.checked = new
    if new.role is not old.role or new.membership != old.membership:
        history.transitions += 1
    _check_counters(old, new)
    if new.commit > history.commit:
        _check_commit(history, host, hosts)
    if new.entries != old.entries or new.compacted != old.compacted:
        _check_log(history, host, old)
    _check_agreement(history, host)
    if host.is_leader and history.get_leader(new.term) != host.id:
        _check_election(history, host, hosts)


def check_steps(host: Host) -> None:
    """Report the rule of `simswarm.hunt.raft.steps` that a member has broken, if any."""
    if broken := host.node.violation:
        raise Violation(broken.invariant) from broken


def check_restart(history: History, host: Host) -> None:
    """Check that a member has restored the terms and the vote that other members rely on."""
    raft = host.raft
    terms = [term for term, id in (*history.votes, *history.acknowledged) if id == host.id]
    vote = history.votes.get((raft.term, host.id))
    is_restored = raft.term >= max(terms, default=0) and vote in (None, raft.vote)
    require(is_restored, "term and vote survive a crash")


def check_persisted_index(host: Host) -> None:
    """Compare the index that a member regards as durable with its disk."""
    log = host.raft.log
    if log.persisted >= log.compacted_index:
        is_stored = host.disk.has_entry(log.persisted, log.term_at(log.persisted))
        require(is_stored, "the persisted index is durable")


def _check_counters(old: MemberState, new: MemberState) -> None:
    require(new.applied >= old.applied, "the applied index never falls")
    last_index = new.compacted + len(new.entries)
    require(new.compacted <= new.applied <= new.commit <= last_index, "a log's indexes are ordered")


def _check_commit(history: History, host: Host, hosts: Collection[Host]) -> None:
    """Check and record entries that no member has committed before."""
    raft = host.raft
    require(history.get_leader(raft.term) == host.id, "a leader commits first")
    replicas = [other.id for other in hosts if other.disk.has_entry(raft.commit, raft.term)]
    require(is_quorum(raft.membership, replicas), "a quorum stores what is committed")
    for entry in raft.log.entries(history.commit + 1, raft.commit):
        membership = history.membership
        if entry.kind is EntryKind.CONFIG:
            require(membership == raft.membership, "the previous configuration commits a change")
            membership = members.change(membership, members.decode_change(entry.data))
        history.commits.append(Commit(entry, raft.term, membership))
    for term, election in history.elections.items():
        if term > raft.term:
            _check_completeness(election.state, history.commits[-1])


def _check_log(history: History, host: Host, old: MemberState) -> None:
    new = host.checked
    kept = old.entries[new.compacted - old.compacted :]
    is_extension = new.entries[: len(kept)] == kept
    if old.role is Role.LEADER and new.term == old.term:
        require(is_extension, "a leader only appends")
    # After a snapshot, the kept entries may have another predecessor.
    unchanged = len(kept) if is_extension and new.compacted == old.compacted else 0
    for entry in new.entries[unchanged:]:
        link = entry, host.raft.log.term_at(entry.index - 1)
        require(history.entries[entry.term].setdefault(entry.index, link) == link, "log matching")
    uncommitted = [entry.kind for entry in new.entries[new.commit - new.compacted :]]
    require(uncommitted.count(EntryKind.CONFIG) <= 1, "a log has one uncommitted change at most")


def _check_agreement(history: History, host: Host) -> None:
    raft = host.raft
    log = raft.log
    require(
        log.term_at(log.committed) == history.commits[log.committed].entry.term
        and log.compacted_term == history.commits[log.compacted_index].entry.term,
        "all members commit the same entries",
    )
    membership = history.commits[log.applied].membership
    is_voter = host.id in membership.voters + membership.outgoing
    require(
        raft.membership == membership and raft.is_voter == is_voter,
        "the applied entries determine the configuration",
    )


def _check_election(history: History, host: Host, hosts: Collection[Host]) -> None:
    state = host.checked
    require(state.term not in history.elections, "election safety")
    history.elections[state.term] = Election(host.id, state)
    newest = next(commit for commit in reversed(history.commits) if commit.term < state.term)
    _check_completeness(state, newest)
    unapplied = history.commits[state.applied + 1 : newest.entry.index + 1]
    changes = sum(commit.entry.kind is EntryKind.CONFIG for commit in unapplied)
    require(changes <= 1, "a new leader is at most one change behind")
    for other in hosts:
        if other.raft.term < state.term:
            require(not other.node.has_lease, "no leader is elected during a lease")


def _check_completeness(leader: MemberState, commit: Commit) -> None:
    """Check that a leader won with a commit of an earlier term, and so with all before it."""
    require(leader.has_entry(commit.entry), "leader completeness")
