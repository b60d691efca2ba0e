"""The catalogues of planted bugs, and the targets that are hunted to find them.

    Catalogue = bugs  +  a target for each kind of search  +  targets without a bug, as control

To add a catalogue, add an entry to `CATALOGUES`; searches, journal and pages need no change.

The bugs are defined in `simswarm/hunt/mutants/` and `tests/hunt/swarm_mutants/`. The searches are
implemented in `detection.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from simswarm.hunt.mutants import MUTANTS, Mutant
from simswarm.hunt.raft.draw import PROFILES
from simswarm.hunt.raft.states import FAULT_KINDS, PROBES
from simswarm.hunt.swarm.states import ALL_STATES
from simswarm.hunt.swarm.target import SwarmTarget
from simswarm.hunt.target import ManagersTarget, Target
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.shipped import find_scenario
from tests.hunt.swarm_mutants import SWARM_MUTANTS

PARTS = ("main", "uniform", "client")
"""Kinds of searches: the normal hunt; the same with uniform random faults; the same with checks of
client responses only."""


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
    MUTANTS,
    {
        "main": lambda bug: ManagersTarget("swarm", bug),
        "uniform": lambda bug: ManagersTarget("uniform", bug),
        "client": lambda bug: ManagersTarget("swarm", bug, "client"),
    },
    {profile: ManagersTarget(profile) for profile in PROFILES},
    FAULT_KINDS,
    PROBES,
)


def _swarm(bug: str) -> Target:
    """Return the swarm in which bugs of the control plane and of gossip are hunted."""
    scenario = load_scenario(find_scenario("control-plane"), {"x-mutant": bug} if bug else {})
    return SwarmTarget(format_locked_scenario(scenario))


CONTROL_PLANE = Catalogue(
    "control plane", SWARM_MUTANTS, {"main": _swarm}, {"control-plane": _swarm("")}, (), ALL_STATES
)
CATALOGUES = (CONSENSUS, CONTROL_PLANE)

BUGS = {id: catalogue for catalogue in CATALOGUES for id in catalogue.bugs}
"""Bug id → its catalogue."""
CONTROLS = {name: catalogue for catalogue in CATALOGUES for name in catalogue.control}
"""Control target → its catalogue."""
assert len(BUGS) == sum(len(catalogue.bugs) for catalogue in CATALOGUES)
assert len(CONTROLS) == sum(len(catalogue.control) for catalogue in CATALOGUES)
