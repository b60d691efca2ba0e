"""The rules for handling a leader's messages (PAPER figure 2, AppendEntries, and figure 13)."""

from __future__ import annotations

from simswarm.hunt.raft.steps.rule import rule
from simswarm.hunt.raft.steps.step import (
    FOLLOWER,
    LEADER_MESSAGES,
    Input,
    LeaderMessage,
    Step,
    describe_input,
)
from simswarm.swarm.raft import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    Index,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    ReadProbe,
    ReadProbeReply,
)


def _get_end(append: AppendEntries) -> Index:
    return append.previous_index + len(append.entries)


def _is_matching(step: Step[Input], append: AppendEntries) -> bool:
    """Return True if the log had the append's previous entry. Committed entries always match."""
    return step.old_terms[0] == append.previous_term or append.previous_index < step.before.commit


def _list_new_entries(step: Step[Input], append: AppendEntries) -> tuple[Entry, ...]:
    """Return the append's entries from the first one that the log didn't have."""
    for position, entry in enumerate(append.entries):
        if step.old_terms[position + 1] != entry.term and entry.index > step.before.commit:
            return append.entries[position:]
    return ()


def _is_skipped(step: Step[Input], append: AppendEntries) -> bool:
    """Return True if the member passed over an append that begins below its commit index.

    It may respond with its commit index alone (etcd-io/raft raft.go, handleAppendEntries).
    """
    before, after = step.before, step.after
    if append.previous_index >= before.commit or after.last_index != before.last_index:
        return False
    if new := _list_new_entries(step, append):
        return step.log.term_at(new[0].index) != new[0].term
    return after.commit == before.commit


@rule("members follow the leader they hear", *LEADER_MESSAGES)
def check_leader(step: Step[LeaderMessage]) -> str | None:
    """Require that a leader's message makes a follower, also of a candidate (section 5.2)."""
    if step.after.role is FOLLOWER and step.after.leader == step.input.source:
        return None
    return f"received {describe_input(step.input)}, but doesn't follow that leader"


@rule("followers reject what doesn't match", AppendEntries)
def check_mismatch(step: Step[AppendEntries]) -> str | None:
    """Require a rejection if the log lacks the previous entry (figure 2, AppendEntries 2)."""
    append = step.input
    if _is_matching(step, append):
        return None
    replies = [reply for reply in step.sent if isinstance(reply, AppendEntriesReply)]
    is_rejected = [(reply.rejected, reply.index) for reply in replies] == [
        (True, append.previous_index)
    ]
    if is_rejected and step.after.last_index == step.before.last_index:
        return None
    previous = f"entry {append.previous_index} of term {append.previous_term}"
    return f"didn't reject {describe_input(append)}, although its log lacks {previous}"


@rule("followers store what matches", AppendEntries)
def check_stored_entries(step: Step[AppendEntries]) -> str | None:
    """Require that only a conflict deletes entries, and new ones are added (AppendEntries 3, 4)."""
    append = step.input
    if not _is_matching(step, append) or _is_skipped(step, append):
        return None
    new = _list_new_entries(step, append)
    expected = new[-1].index if new else step.before.last_index
    if step.after.last_index != expected:
        found = f"has a log up to entry {step.after.last_index}"
        return f"{found} after an append that ends at {_get_end(append)}; expected {expected}"
    if new and step.log.entries(new[0].index) != new:
        return f"didn't store the entries {new[0].index} to {expected} of {describe_input(append)}"
    if new and step.after.persisted >= new[0].index:
        return f"regards entry {new[0].index} as durable, although it has only just received it"
    return None


@rule("snapshots retain later entries", InstallSnapshot)
def check_retained_log(step: Step[InstallSnapshot]) -> str | None:
    """Require that a log with the snapshot's last entry is kept (figure 13, rule 6)."""
    snapshot = step.input.snapshot
    is_installed = step.node.raft.pending_snapshot is snapshot
    is_discarded = is_installed or step.after.last_index != step.before.last_index
    if is_discarded and _has_snapshot_entry(step):
        return f"already has entry {snapshot.index}, but discards its log for a snapshot of it"
    return None


@rule("snapshots replace other logs", InstallSnapshot)
def check_replaced_log(step: Step[InstallSnapshot]) -> str | None:
    """Require that any other log is discarded for the snapshot (figure 13, rules 7 and 8)."""
    snapshot, after = step.input.snapshot, step.after
    if _has_snapshot_entry(step):
        return None
    if after.last_index != snapshot.index or step.log.term_at(snapshot.index) != snapshot.term:
        return f"kept its log, which lacks entry {snapshot.index} of a snapshot that it received"
    if after.membership != snapshot.membership:
        return f"didn't adopt the configuration of the snapshot at entry {snapshot.index}"
    return None


def _has_snapshot_entry(step: Step[InstallSnapshot]) -> bool:
    snapshot = step.input.snapshot
    return step.old_terms[0] == snapshot.term or snapshot.index <= step.before.commit


def _find_commit_index(step: Step[LeaderMessage]) -> Index:
    """Return the commit index that a leader's message establishes."""
    message = step.input
    told = 0
    if type(message) is LeaderHeartbeat:
        told = message.commit
    elif type(message) is InstallSnapshot:
        told = message.snapshot.index
    elif type(message) is AppendEntries and _is_matching(step, message):
        told = 0 if _is_skipped(step, message) else min(message.commit, _get_end(message))
    return max(told, step.before.commit)


@rule("followers commit only what matches", *LEADER_MESSAGES)
def check_highest_commit(step: Step[LeaderMessage]) -> str | None:
    """Allow at most min(leaderCommit, index of last new entry) (figure 2, AppendEntries 5)."""
    message, commit = step.input, step.after.commit
    if commit == step.before.commit or commit <= _find_commit_index(step):
        return None
    if isinstance(message, AppendEntries) and commit > _get_end(message):
        return f"committed entry {commit} on an append that ends at entry {_get_end(message)}"
    allowed = _find_commit_index(step)
    return f"committed entry {commit} on {describe_input(message)}, which allows only {allowed}"


@rule("followers commit when told", *LEADER_MESSAGES)
def check_lowest_commit(step: Step[LeaderMessage]) -> str | None:
    """Require that the commit index follows the leader's, and never falls (AppendEntries 5)."""
    commit, expected = step.after.commit, _find_commit_index(step)
    if commit >= expected:
        return None
    return f"has the commit index {commit} after {describe_input(step.input)}; expected {expected}"


@rule("followers acknowledge what matches", AppendEntries, InstallSnapshot)
def check_acknowledgement(step: Step[AppendEntries | InstallSnapshot]) -> str | None:
    """Require an acknowledgement of the message's last entry, and of no later one (section 5.3)."""
    message, commit = step.input, step.before.commit
    if isinstance(message, InstallSnapshot):
        end = message.snapshot.index
    elif _is_matching(step, message):
        end = commit if _is_skipped(step, message) else _get_end(message)
    else:
        return None
    for reply in step.sent:
        if type(reply) is AppendEntriesReply and not reply.rejected:
            if reply.index in (end, max(end, commit)):
                return None
            return f"acknowledged entry {reply.index} on {describe_input(message)}; expected {end}"
    return f"didn't acknowledge {describe_input(message)}"


@rule("heartbeats and probes are answered", LeaderHeartbeat, ReadProbe)
def check_response(step: Step[LeaderHeartbeat | ReadProbe]) -> str | None:
    """Require the response with which a leader confirms its leadership (THESIS 6.2, 6.4)."""
    message = step.input
    expected = (
        ReadProbeReply(message.term, step.id, message.source, message.round)
        if isinstance(message, ReadProbe)
        else LeaderHeartbeatReply(message.term, step.id, message.source)
    )
    return None if expected in step.sent else f"didn't respond to {describe_input(message)}"


@rule("only leaders change logs", leading=False)
def check_log_is_kept(step: Step[Input]) -> str | None:
    """Allow a follower's log to change only for a leader's message (section 5.3)."""
    before, after = step.before, step.after
    kind = type(step.input)
    if after.last_index != before.last_index and kind not in (AppendEntries, InstallSnapshot):
        return (
            f"changed the end of its log to {after.last_index} after {describe_input(step.input)}"
        )
    if after.commit != before.commit and kind not in LEADER_MESSAGES:
        return f"changed its commit index to {after.commit} after {describe_input(step.input)}"
    return None


RULES = (
    check_leader,
    check_mismatch,
    check_stored_entries,
    check_retained_log,
    check_replaced_log,
    check_highest_commit,
    check_lowest_commit,
    check_acknowledgement,
    check_response,
    check_log_is_kept,
)
