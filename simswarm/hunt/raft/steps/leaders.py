"""The rules for leading a term (PAPER figure 2, leaders; THESIS 6.2)."""

from __future__ import annotations

from simswarm.check.raft.rules import is_quorum
from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import (
    LEADER,
    LEADER_MESSAGES,
    Batch,
    CompletedWrite,
    Detachment,
    Input,
    Step,
    Tick,
    describe_input,
    is_voter,
)
from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    Index,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    RaftID,
    TimeoutNow,
)


def _list_replicas(step: Step[Input], index: Index) -> list[RaftID]:
    """Return the members that the leader knows to have an entry on their disks."""
    followers = step.ledger.leadership.followers.items()
    replicas = [id for id, follower in followers if follower.acknowledged >= index]
    return [step.id, *replicas] if step.after.persisted >= index else replicas


def _has_heard_quorum(step: Step[Input], since: int) -> bool:
    followers = step.ledger.leadership.followers.items()
    active = [id for id, follower in followers if follower.heard >= since]
    return is_quorum(step.after.membership, [step.id, *active])


@rule("only leaders act as leaders", sends=(*LEADER_MESSAGES, TimeoutNow))
def check_sender(step: Step[Input]) -> str | None:
    """Allow a leader's messages only from the leader of their term (section 5.2)."""
    before, after = step.before, step.after
    if after.role is LEADER or (before.role is LEADER and before.term == after.term):
        return None
    kinds = ", ".join(dict.fromkeys(type(message).__name__ for message in step.sent))
    return f"sent {kinds}, but doesn't lead term {after.term}"


@rule("a term begins with an entry", leading=True, transition=True)
def check_first_entry(step: Step[Input]) -> str | None:
    """Require a no-op after a victory, which commits the entries of earlier terms (section 8)."""
    if step.after.last_index >= step.ledger.leadership.first_index:
        return None
    return f"began term {step.after.term} without an entry of its own"


@rule("leaders send heartbeats", Tick, leading=True)
def check_heartbeats(step: Step[Tick]) -> str | None:
    """Require a heartbeat to each member in every interval (figure 2, leaders 1)."""
    leadership = step.ledger.leadership
    for id, follower in leadership.followers.items():
        waited = leadership.ticks - follower.heartbeat_sent
        if waited >= step.config.heartbeat_ticks and step.after.role is LEADER:
            return f"has sent m{id} no heartbeat for {waited} ticks"
    return None


@rule("appends come from the log", sends=(AppendEntries,), leading=True)
def check_appends(step: Step[Input]) -> str | None:
    """Require the leader's own entries and commit index in an append (figure 2, AppendEntries)."""
    for append in step.sent:
        if type(append) is not AppendEntries:
            continue
        previous, entries = append.previous_index, append.entries
        if step.log.term_at(previous) != append.previous_term or (
            entries and entries != step.log.entries(previous + 1, previous + len(entries))
        ):
            return (
                f"sent m{append.target} an append after entry {previous} that its log contradicts"
            )
        if append.commit > step.after.commit:
            return f"told m{append.target} that entry {append.commit} is committed, which it isn't"
    return None


@rule("heartbeats commit only what matches", sends=(LeaderHeartbeat,), leading=True)
def check_heartbeat_commit(step: Step[Input]) -> str | None:
    """Allow at most min(commitIndex, matchIndex), as a heartbeat has no previous entry (etcd)."""
    followers = step.ledger.leadership.followers
    for heartbeat in step.sent:
        if type(heartbeat) is LeaderHeartbeat and heartbeat.target in followers:
            limit = min(step.after.commit, followers[heartbeat.target].acknowledged)
            if heartbeat.commit > limit:
                order = f"told m{heartbeat.target} to commit entry {heartbeat.commit}"
                return f"{order}, but may allow only entry {limit}"
    return None


@rule("match indexes are acknowledged", AppendEntriesReply, LeaderHeartbeatReply, leading=True)
def check_match_index(step: Step[AppendEntriesReply | LeaderHeartbeatReply]) -> str | None:
    """Require that matchIndex is the highest acknowledged index (figure 2, leaders 3)."""
    id = step.input.source
    progress = step.node.raft.progress.get(id)
    expected = step.ledger.leadership.followers[id].acknowledged
    if progress is None or progress.match == expected:
        return None
    return f"records the match index {progress.match} for m{id}, which acknowledged {expected}"


@rule("leaders commit only what a quorum stores", leading=True)
def check_commit(step: Step[Input]) -> str | None:
    """Allow only an index of the own term that a majority matches (figure 2, leaders 4)."""
    commit = step.after.commit
    if commit == step.before.commit:
        return None
    if commit < step.before.commit:
        return f"lowered its commit index from {step.before.commit} to {commit}"
    if commit < step.ledger.leadership.first_index:
        return f"committed entry {commit} by counting replicas, but it is of an earlier term"
    replicas = _list_replicas(step, commit)
    if is_quorum(step.after.membership, replicas):
        return None
    names = ", ".join(f"m{id}" for id in sorted(replicas)) or "no member"
    return f"committed entry {commit}, but knows it to be stored only on {names}"


@rule(
    "leaders commit what a quorum stores", AppendEntriesReply, CompletedWrite, Batch, leading=True
)
def check_due_commit(step: Step[Input]) -> str | None:
    """Require the commit as soon as a majority matches (figure 2, leaders 4)."""
    after = step.after
    index = max(after.commit + 1, step.ledger.leadership.first_index)
    is_unchanged = type(step.input) is Batch and after.membership is step.before.membership
    if index > after.last_index or is_unchanged:
        return None
    if is_quorum(after.membership, _list_replicas(step, index)):
        return f"knows that a quorum stores entry {index}, but hasn't committed it"
    return None


@rule("leaders step down for a reason", leading=True, transition=True)
def check_stepping_down(step: Step[Input]) -> str | None:
    """Allow a leader to leave its term only without a vote or a quorum (THESIS 4.2.2, 6.2)."""
    if step.after.role is LEADER or type(step.input) is Detachment:
        return None
    since = step.ledger.leadership.ticks - step.config.election_ticks + 1
    if is_voter(step.after.membership, step.id) and _has_heard_quorum(step, since):
        return f"stepped down after {describe_input(step.input)}, although a quorum responds to it"
    return None


@rule("leaders without a quorum step down", Tick, leading=True)
def check_quorum(step: Step[Tick]) -> str | None:
    """With CheckQuorum, require a quorum's responses in each election timeout (THESIS 6.2)."""
    ticks, timeout = step.ledger.leadership.ticks, step.config.election_ticks
    is_due = step.config.check_quorum and ticks % timeout == 0 and step.after.role is LEADER
    if is_due and not _has_heard_quorum(step, ticks - timeout):
        return "remains the leader after an election timeout without a quorum"
    return None


RULES = (
    check_sender,
    check_first_entry,
    check_heartbeats,
    check_appends,
    check_heartbeat_commit,
    check_match_index,
    check_commit,
    check_due_commit,
    check_stepping_down,
    check_quorum,
)
