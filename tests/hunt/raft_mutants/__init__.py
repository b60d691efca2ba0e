"""The planted Raft bugs that measure how well hunts detect bugs; each breaks one protocol rule.

Importing this package registers them in the current process, in addition to the few that are
installed with simswarm (`simswarm/hunt/mutants/examples.py`). Ids are those of the catalogue of
published consensus bugs; rules without a public report have our own numbers.
"""

from simswarm.hunt.mutants.patch import ALL
from tests.hunt.raft_mutants import disks, elections, membership, reads, replication, snapshots

__all__ = ["RAFT_MUTANTS", "disks", "elections", "membership", "reads", "replication", "snapshots"]

RAFT_MUTANTS = {id: ALL[id] for id in sorted(ALL) if id[0] in "DELMNR"}
"""All Raft mutants by id, including the installed ones."""
