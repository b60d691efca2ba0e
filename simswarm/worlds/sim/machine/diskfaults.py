"""Defines the faults of a simulated disk. All are off by default, and they can be combined.

    slow      every fsync takes a fixed time longer
    slower    every fsync takes a random time longer
    error     every fsync fails
    failing   some fsyncs fail
    full      no space is left

Their effects are implemented in `disk.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import Distribution


class DiskFault(Value, frozen=True):
    """The faults of a disk. Probabilities are in parts per million."""

    slow: Duration = 0
    """A fixed latency added to every fsync."""
    full: bool = False
    """True if the disk is full, so that every write that needs space fails."""
    error: bool = False
    """True if every fsync fails with an I/O error."""
    failing: int = 0
    """Probability that an fsync fails."""
    slower: Distribution | None = None
    """A random time added to every fsync."""
    uses_preallocation: bool = False
    """True if files on a full disk can use the space that they own (`preallocation.py`).

    Hunts of Raft alone leave this off, so that a full disk fails the very next write.
    """


NO_FAULT = DiskFault()
"""The fault settings of a healthy disk."""
