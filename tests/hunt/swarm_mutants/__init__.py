"""Planted bugs that only appear in a full swarm. They prove that its invariants can fail.

Importing this package registers the bugs in the current process, so that `planted("O17")` and a
scenario's `x-mutant: O17` work. The ids of `gossip` begin with Q, and all others with O.

Three ids are unused because Swarm itself behaves like that: O02 (jobs that overshoot create nothing
more), O24 (attempts within a window no longer than the delay), O37 (tasks lost with their node
count as attempts).
"""

from simswarm.hunt.mutants.patch import ALL
from tests.hunt.swarm_mutants import gossip, orchestration, placement, services, workers

__all__ = [
    "CONTROL_PLANE_MUTANTS",
    "GOSSIP_MUTANTS",
    "SWARM_MUTANTS",
    "gossip",
    "orchestration",
    "placement",
    "services",
    "workers",
]

CONTROL_PLANE_MUTANTS = {id: ALL[id] for id in ALL if id.startswith("O")}
GOSSIP_MUTANTS = {id: ALL[id] for id in ALL if id.startswith("Q")}
SWARM_MUTANTS = CONTROL_PLANE_MUTANTS | GOSSIP_MUTANTS
