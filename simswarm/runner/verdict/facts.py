"""Defines the input of the functions that find remarks."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from simswarm.runner.simulation import Simulation
from simswarm.runner.verdict.assumptions import Usage
from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import Instant
from simswarm.worlds.world import World


@dataclass(frozen=True, slots=True)
class RunFacts:
    """The facts about a run so far."""

    scenario: Scenario
    world: World
    simulation: Simulation
    usage: Usage
    assumptions: Sequence[Assumption]
    """All assumptions that the run has used, including those that can't affect its verdict."""
    has_begun: bool
    """False if `begin: converged` failed, so that no event has fired."""
    end: Instant | None
    """The end of the scenario, before any wait for requests; None until the run has ended."""
    unsettled_gossip: str | None
    """The state that gossip still lacked when the scenario began; None if it had settled."""
    real_images: Collection[str]
    """The short names of the images whose own programs ran; the model's assumptions don't apply."""
