"""Finds what a scenario's faults have spared with every seed, so that a pass hasn't tested it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.report.facts.quorum import find_lost_roles
from simswarm.runner.results.run import Run
from simswarm.runner.results.schema import Spared


class FaultCoverage(NamedTuple):
    """The managers and single replicas that the faults of one run have hit."""

    lost_roles: frozenset[str]
    """The Raft roles of the managers that were lost."""
    hit_replicas: frozenset[str]
    missed_replicas: frozenset[str]
    """The services whose only replica a fault has hit, and those that it could have hit."""


def measure_coverage(run: Run) -> FaultCoverage:
    """Return what the faults of a finished run have hit."""
    roles = frozenset(find_lost_roles(run._records))
    return FaultCoverage(roles, run._hit_replicas, run._missed_replicas)


def find_spared(seeds: Sequence[FaultCoverage]) -> Spared | None:
    """Return what a fault could have hit but did with no seed, or None if there is nothing."""
    roles = {role for seed in seeds for role in seed.lost_roles}
    hit = {name for seed in seeds for name in seed.hit_replicas}
    missed = {name for seed in seeds for name in seed.missed_replicas}
    spared = Spared(leader=bool(roles) and "leader" not in roles, services=sorted(missed - hit))
    return spared if spared["leader"] or spared["services"] else None
