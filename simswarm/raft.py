"""Raft without the simulator: a member of a group, with no clock, network or disk of its own.

    from simswarm.raft import Entropy, RaftConfig, RawNode

The code and its guide are in `swarm/raft/`.
"""

from simswarm.swarm.raft import *
from simswarm.swarm.raft import __all__ as __all__
