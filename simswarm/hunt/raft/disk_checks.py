"""Checks that a Raft member discards neither too much of its durable data, nor too little.

A member may crash at any moment, so it must always be able to start from its disk. The next
snapshot repairs a disk from which too much was deleted, so a random crash seldom exposes that bug.

A member that never compacts its log is correct until its disk is full, which no run is long enough
to show. `recovery.py` therefore waits for the compaction.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.hunt.raft.node import HuntNode
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.violations import Checks
from simswarm.swarm.base.effects import Effect, Outbox, Write, WriteMode, Written
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.time import Now
from simswarm.swarm.raftmember.keys import KEYS_FILE, KEYS_OWNER
from simswarm.swarm.raftmember.snapshots import snapshot_file_name
from simswarm.swarm.wire import codec
from simswarm.worlds.sim.driver import Host


class DiskChecker:
    """Starts a throwaway member from a copy of a member's disk."""

    def __init__(self, plan: Plan, checks: Checks) -> None:
        self._plan = plan
        self._require = checks.require

    def check(
        self, host: Host, node: HuntNode, written: Written, effects: Sequence[Effect]
    ) -> None:
        """Check the disk if a completed write has replaced the keys, or lets files be deleted.

        Raises:
            InvariantViolated: The member couldn't start once these files are gone.
        """
        writes = (effect for effect in effects if type(effect) is Write)
        deleted = [write.file for write in writes if write.mode is WriteMode.REMOVE]
        if not deleted and written.owner != KEYS_OWNER:
            return
        disk = {file: data for file, data in host.disk.peek().items() if file not in deleted}
        refusal = ""
        try:
            HuntNode(self._plan, node.config, disk, Outbox(codec.encode, Now(0, 0)), Entropy(0))
        except StorageCorrupt as error:
            refusal = error.message
        text = "{} couldn't start if it crashed now: {}"
        self._require("durable data is read back", not refusal, text, host.name, refusal)


def explain_missing_compaction(plan: Plan, host: Host, applied: int) -> str | None:
    """Return the reason why a member keeps more than its settings allow, or None if it doesn't.

    `applied` is an index that the member had applied before a write that it has applied by now.
    """
    node = host.node
    assert isinstance(node, HuntNode), "only a running member can have caught up"
    raft = node.raw.raft
    index = 0 if raft.snapshot is None else raft.snapshot.index
    if plan.snapshot_every and index <= applied - plan.snapshot_every:
        return f"{host.name} has made no snapshot since entry {index}"
    if raft.log.compacted_index < index - plan.snapshot_keep:
        return f"{host.name} keeps the entries of its snapshot in its log"
    needed = (KEYS_FILE, snapshot_file_name(index), *node.wal.segments)
    obsolete = [file for file in host.disk.peek() if file not in needed]
    return f"{host.name} hasn't deleted the obsolete file {obsolete[0]}" if obsolete else None
