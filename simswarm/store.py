"""Swarm's object store without the simulator: view, update, apply, watch.

The code is in `swarm/store/`.
"""

from simswarm.swarm.store import *
from simswarm.swarm.store import __all__ as __all__
