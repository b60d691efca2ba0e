"""Detects when the committed state is out of date because the leader can't commit its writes.

On slow links a leader keeps its quorum while its writes wait behind heartbeats. The committed state
then stops changing, which looks like a stable swarm.
"""

from __future__ import annotations

from collections.abc import Iterable

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace import TraceRecord
from simswarm.swarm.base.words import plural
from simswarm.swarm.manager.dispatcher.dispatcher import Dispatcher
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.defaults import WEDGE_TIMEOUT
from simswarm.swarm.model.objects import Node, NodeState

STORE_STALLED = "the leader's store stalled"
"""The beginning of a run's note, by which a sweep recognizes it."""


def find_expired_ready_nodes(leader: Manager) -> list[str]:
    """Return the nodes that are ready in the store, although the dispatcher has dropped them."""
    dispatcher = leader.find_control_loop(Dispatcher.owner)
    if not isinstance(dispatcher, Dispatcher):
        return []
    # An expiry leaves no trace record until it commits, so only the dispatcher knows of it.
    return sorted(
        node.name
        for node in leader.store.find(Node)
        if node.status.state is NodeState.READY and not dispatcher.has_session(node.id)
    )


def has_uncommitted_entries(leader: Manager) -> bool:
    """Return True if the leader's log has entries that are not committed yet."""
    log = leader.replica.consensus.raw.raft.log
    return log.committed < log.last_index


def format_stall_notes(trace: Iterable[TraceRecord]) -> list[str]:
    """Return a note if a leader has found its store stalled, even before t = 0."""
    stalls = [record for record in trace if record.kind == "store.wedged"]
    if not stalls:
        return []
    first = stalls[0]
    when = "before t = 0" if first.t < 0 else f"at {first.t / SECOND:.1f} s"
    later = f", and {plural(len(stalls) - 1, 'more time')}" if len(stalls) > 1 else ""
    return [
        f"{STORE_STALLED} ({first.node} {when}{later}): a write waited over "
        f"{WEDGE_TIMEOUT // SECOND} s to be committed, so the managers' view was out of date"
    ]
