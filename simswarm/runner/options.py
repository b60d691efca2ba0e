"""The options of a run, which its caller chooses in addition to the scenario."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from simswarm.runner.simulation import Observer, Simulation
from simswarm.swarm.base.time import Duration


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOptions:
    """The options of a `ScenarioRunner`. Only the first three change what happens in the run."""

    seed: int | None = None
    """The random seed, or None for the scenario's seed."""
    until: Duration | None = None
    """The end time in nanoseconds, or None for the scenario's `until`."""
    static_arp: bool = False
    """True to simulate the LAN of live hosts, whose ARP entries never expire."""
    planted: str | None = None
    """The bug that the caller has planted. A scenario with another `x-mutant` is refused."""

    # What is recorded
    keeps_summaries: bool = False
    """True to keep periodic summaries of the swarm's state, for seeking in a bundle."""
    record_steps: tuple[int, int] | None = None
    """The first and last step to describe, for finding the difference between two runs."""
    digest: bool = True
    """False saves the time for computing both digests of the result."""
    hashes_trace: bool = True
    """False leaves only the result's `trace_digest` empty."""

    # What is checked
    checks_invariants: bool = True
    """False saves the time for checking invariants. The scenario must then have no expectation
    about lost Raft entries, and `observers` must be empty.
    """
    observers: tuple[Callable[[Simulation], Observer], ...] = ()
    """Functions that each create an additional observer of the simulation."""
    shares_objects: bool = True
    """True lets the nodes share equal objects once the swarm is large, to save memory. Hunts, tests
    and checks of determinism do without.
    """
    ends_at_rest: bool = True
    """False if the caller ends the run, so that `advance` needn't follow the work under way."""


DEFAULT_OPTIONS = RunOptions()
