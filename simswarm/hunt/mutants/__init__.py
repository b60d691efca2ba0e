"""Planted bugs of consensus: each breaks one rule of the protocol, at one place.

Reading order: `patch` (how a bug is planted), then the groups: `elections`, `replication`, `disks`,
`snapshots`, `membership`, `reads`. Ids are those of the catalogue of published consensus bugs;
rules without a public report have our own numbers. Planted bugs of the control plane and of gossip
are in `tests/hunt/swarm_mutants/`.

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
    membership,
    reads,
    replication,
    snapshots,
)
from simswarm.hunt.mutants.patch import ALL, Mutant, Patch
from simswarm.swarm.base.errors import Unsupported

MUTANTS: dict[str, Mutant] = {id: ALL[id] for id in sorted(ALL)}
"""The bugs of consensus, without the bugs that tests register later."""

__all__ = ["MUTANTS", "Mutant", "Patch", "mutant", "planted"]


def mutant(id: str) -> Mutant:
    """Return a planted bug by its id.

    Raises:
        Unsupported: there is none.
    """
    found = ALL.get(id.upper())
    if found is None:
        raise Unsupported(
            f"no planted bug {id!r}; expected a bug of consensus: {', '.join(MUTANTS)}"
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
