"""Planted Raft bugs (mutants) for mutation testing: each one breaks a single protocol rule.

`patch` shows how a bug is planted, and `examples` defines the bugs. The project's own tests have
many more, in `tests/hunt/raft_mutants/` and `tests/hunt/swarm_mutants/`.

    from simswarm.hunt.mutants import planted
    with planted("R06"):
        ...
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from simswarm.hunt.mutants import examples  # noqa: F401 - it fills the table
from simswarm.hunt.mutants.patch import ALL, Mutant, Patch
from simswarm.swarm.base.errors import Unsupported

MUTANTS: dict[str, Mutant] = {id: ALL[id] for id in sorted(ALL)}
"""The Raft mutants by id. Mutants that tests register later are not included."""

__all__ = ["MUTANTS", "Mutant", "Patch", "mutant", "planted"]


def mutant(id: str) -> Mutant:
    """Return the planted bug with the given id (case-insensitive).

    Raises:
        Unsupported: No planted bug has this id.
    """
    match = ALL.get(id.upper())
    if match is None:
        raise Unsupported(
            f"no planted bug {id!r}; expected one of these Raft bugs: {', '.join(MUTANTS)}"
        )
    return match


@contextmanager
def planted(id: str) -> Iterator[None]:
    """Return a context manager that patches a mutant (a deliberate bug) into this process.

    An empty id applies no mutant.
    """
    patch = Patch()
    try:
        if id:
            mutant(id).plant(patch)
        yield
    finally:
        patch.undo()
