"""Raft as a standalone library: a sans-I/O node that has no clock, network or disk of its own.

    from simswarm.raft import Entropy, RaftConfig, RawNode

The code and its guide are in `swarm/raft/`.
"""

from simswarm.swarm.raft import *
from simswarm.swarm.raft import __all__ as __all__
