"""Group the observers whose histories the layers of the page draw."""

from __future__ import annotations

from simswarm.play.gossip_history import GossipHistory
from simswarm.play.raft_history import RaftHistory
from simswarm.play.trust_history import TrustHistory
from simswarm.worlds.sim.world import SimulatedWorld


class LayerHistories:
    """The observers of one session, named after their layers.

    Each has `describe_events`, which lists what its layer has drawn since a time.
    """

    def __init__(self) -> None:
        self.raft = RaftHistory()
        self.gossip = GossipHistory()
        self.trust = TrustHistory()

    def attach(self, world: SimulatedWorld) -> None:
        """Begin to observe a world whose nodes have not booted yet."""
        for history in (self.raft, self.gossip, self.trust):
            history.attach(world)
