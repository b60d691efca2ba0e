"""The laws of safety for what an application sees: changes, entries, snapshots and reads."""

from __future__ import annotations

from simswarm.swarm.raft import ConfChange, Index, ReadState, Ready, Snapshot
from tests.swarm.raft.search.history import History
from tests.swarm.raft.search.host import Host, encode_state_machine
from tests.swarm.raft.search.violation import require


def propose_change_and_check(host: Host, change: ConfChange) -> Index | None:
    """Propose a membership change, check the member's decision, and return the entry's index."""
    expected = None if host.node.conf_change_refusal(change) else host.raft.last_index + 1
    index = host.node.propose_conf_change(change)
    require(index == expected, "a change is the next entry, or is refused with a reason")
    return index


def apply_and_check(history: History, host: Host, batch: Ready) -> None:
    """Advance the state machine by the snapshot and the committed entries of a batch."""
    if batch.snapshot:
        check_snapshot(history, batch.snapshot)
        require(batch.snapshot.index > host.applied, "a snapshot moves a member forward")
        host.applied = batch.snapshot.index
    for entry in batch.committed:
        host.applied += 1
        is_next = host.applied <= history.commit and entry == history.commits[host.applied].entry
        require(is_next, "state machine safety")


def check_snapshot(history: History, snapshot: Snapshot) -> None:
    """Check a snapshot that a member has taken or is about to load."""
    index = snapshot.index
    require(index <= history.commit, "a snapshot covers only committed entries")
    commit = history.commits[index]
    expected = Snapshot(index, commit.entry.term, commit.membership, encode_state_machine(index))
    require(snapshot == expected, "a snapshot agrees with the log")


def check_read(history: History, host: Host, result: ReadState) -> None:
    """Check and record the end of a read."""
    require(result.request in host.reads, "a read ends once")
    read = host.reads.pop(result.request)
    if result.index is None:
        return
    history.served_reads.add(result.request)
    require(read.commit <= result.index <= host.applied, "reads are linearizable")
