"""Detects when the committed state is out of date because the leader can't commit its writes.

On slow links a leader keeps its quorum while its writes wait behind heartbeats. The committed state
then stops changing, which looks like a stable swarm.
"""

from __future__ import annotations

from simswarm.swarm.manager.dispatcher.dispatcher import Dispatcher
from simswarm.swarm.manager.manager import Manager
from simswarm.swarm.model.objects import Node, NodeState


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
