"""The catalogues of planted bugs, and the targets that are hunted to find them.

    Catalogue = bugs  +  a target for each kind of search  +  targets without a bug, as control

To add a catalogue, add an entry to `CATALOGUES`; searches, journal and pages need no change.

The bugs are defined in `tests/hunt/raft_mutants/` and `tests/hunt/swarm_mutants/`. The searches
are implemented in `detection.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from simswarm.hunt.mutants import Mutant
from simswarm.hunt.raft.draw import PROFILES
from simswarm.hunt.raft.states import PROBES
from simswarm.hunt.target import ManagersTarget, Target
from tests.hunt.fault_kinds import FAULT_KINDS
from tests.hunt.raft_mutants import RAFT_MUTANTS
from tests.hunt.swarm_mutants import SWARM_MUTANTS
from tools.fuzz.states import ALL_STATES
from tools.fuzz.target import build_target

PARTS = ("main", "uniform", "client")
"""Kinds of searches: the normal hunt; the same with uniform random faults; the same with checks of
client responses only."""
LIVENESS = (
    "a leader is elected",
    "progress",
    "members catch up",
    "a stable leader",
    "joint configurations end",
    "leadership transfers end",
    "learners are promoted",
    "no follower is stuck",
    "few probes per term",
    "every read is answered",
    "no endless loop",
    "members follow the leader they hear",
    "live leaders keep their followers",
    "election timeouts start elections",
    "pre-votes are answered",
    "leaders commit what a quorum stores",
    "leaders step down for a reason",
    "every voter can lead",
)
"""The names of the liveness invariants; all other invariants are safety properties."""


def is_safety(mutant: Mutant) -> bool:
    """Return True if a bug violates a safety property, and False if it violates liveness."""
    return mutant.caught_by[0] not in LIVENESS


@dataclass(frozen=True)
class Catalogue:
    """Planted bugs that are hunted in the same way."""

    name: str
    bugs: Mapping[str, Mutant]
    """Bugs by id; ids are unique over all catalogues."""
    targets: Mapping[str, Callable[[str], Target]]
    """For each kind of search, a function from a bug's id to the target; without a bug if the id is
    empty. Kinds that make no sense are left out."""
    control: Mapping[str, Target]
    """The targets without a bug, by a name for the page."""
    faults: tuple[str, ...]
    """Names of counters for kinds of faults; each must occur in the control hunts."""
    probes: tuple[str, ...]
    """Names of counters for situations that must occur sometimes."""

    @property
    def slug(self) -> str:
        """The catalogue's name as used in command-line options and file names."""
        return self.name.replace(" ", "-")


CONSENSUS = Catalogue(
    "consensus",
    RAFT_MUTANTS,
    {
        "main": lambda bug: ManagersTarget("swarm", bug),
        "uniform": lambda bug: ManagersTarget("uniform", bug),
        "client": lambda bug: ManagersTarget("swarm", bug, "clients"),
    },
    {profile: ManagersTarget(profile) for profile in PROFILES},
    FAULT_KINDS,
    PROBES,
)


CONTROL_PLANE = Catalogue(
    "control plane",
    SWARM_MUTANTS,
    {"main": build_target},
    {"control-plane": build_target()},
    (),
    ALL_STATES,
)
CATALOGUES = (CONSENSUS, CONTROL_PLANE)

BUGS = {id: catalogue for catalogue in CATALOGUES for id in catalogue.bugs}
"""Bug id → its catalogue."""
CONTROLS = {name: catalogue for catalogue in CATALOGUES for name in catalogue.control}
"""Control target → its catalogue."""
assert len(BUGS) == sum(len(catalogue.bugs) for catalogue in CATALOGUES)
assert len(CONTROLS) == sum(len(catalogue.control) for catalogue in CATALOGUES)
