"""Swarm's object store as a standalone library, with transactions and watches.

The implementation is in `swarm/store/`.
"""

from simswarm.swarm.store import *
from simswarm.swarm.store import __all__ as __all__
