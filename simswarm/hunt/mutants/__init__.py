"""Planted bugs: each breaks one rule of the protocol, at one place.

Reading order: `patch` (how a bug is planted), then the groups. Bugs of consensus: `elections`,
`replication`, `disks`, `snapshots`, `membership`, `reads`. Bugs of the control plane, which only
whole swarms show: `orchestration`, `placement`, `workers`, `services`; their ids begin with O.
Those of `gossip` begin with Q.
Ids are those of the catalogue of published consensus bugs; rules without a public report have our
own numbers. Three of the catalogue are missing because Swarm itself behaves like that: O02 (jobs
that overshoot create nothing more), O24 (attempts within a window no longer than the delay), O37
(tasks lost with their node count as attempts).

    from simswarm.hunt.mutants import planted
    with planted("R06"):
        ...
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module

from simswarm.hunt.mutants import (  # noqa: F401 - they fill the table
    disks,
    elections,
    gossip,
    membership,
    orchestration,
    placement,
    reads,
    replication,
    services,
    snapshots,
    workers,
)
from simswarm.hunt.mutants.patch import ALL, Mutant, Patch
from simswarm.swarm.base.errors import InvalidSpec

CONTROL_PLANE_MUTANTS: dict[str, Mutant] = {id: ALL[id] for id in ALL if id.startswith("O")}
GOSSIP_MUTANTS: dict[str, Mutant] = {id: ALL[id] for id in ALL if id.startswith("Q")}
SWARM_MUTANTS = CONTROL_PLANE_MUTANTS | GOSSIP_MUTANTS
"""Those that are hunted in whole swarms."""
MUTANTS: dict[str, Mutant] = {id: ALL[id] for id in sorted(ALL) if id not in SWARM_MUTANTS}
"""Those that are hunted in managers alone."""

__all__ = [
    "CONTROL_PLANE_MUTANTS",
    "GOSSIP_MUTANTS",
    "MUTANTS",
    "SWARM_MUTANTS",
    "Mutant",
    "Patch",
    "mutant",
    "planted",
]


def mutant(id: str) -> Mutant:
    """Return a planted bug by its id.

    Raises:
        InvalidSpec: there is none.
    """
    found = ALL.get(id.upper())
    if found is None:
        raise InvalidSpec(
            f"hunt: no mutant {id!r}; there are {', '.join((*MUTANTS, *SWARM_MUTANTS))}"
        )
    return found


@contextmanager
def planted(id: str) -> Iterator[None]:
    """Plant a mutant in this process for a while; an empty id plants nothing."""
    patch = Patch()
    try:
        if id:
            # A run loads these checks on demand, and they would then import the buggy functions.
            import_module("simswarm.runner.outcome.checks")
            mutant(id).plant(patch)
        yield
    finally:
        patch.undo()
