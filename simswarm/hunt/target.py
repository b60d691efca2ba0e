"""Defines the interface for fuzzing targets (systems under test), and the Raft-only target.

    target.run_seeds(seeds)        the outcome of each seed's run        (in a worker)
    target.reproduce_failure(seed)   the failed run of a seed, as a file   (in the calling process)
    target.shrink(…)              the smallest file that fails in the same way

A target is a plain value, so that it can be sent to workers, and the same seed gives the same run
there.

The target for complete swarms is in `swarm/target.py`. Seeds are distributed to workers by
`search.py`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol

from simswarm.hunt.mutants import planted
from simswarm.hunt.planfile import Finding, format_fault, write
from simswarm.hunt.raft.draw import generate_plan
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import OracleSet, Outcome, play
from simswarm.hunt.raft.simplifications import build_plan_shrinker
from simswarm.hunt.raft.states import PROBES
from simswarm.hunt.shrinker import Limit
from simswarm.scenario.recorded_digest import add_model_version
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.strategies import SPREAD, Strategy

OnText = Callable[[str, int], None]
"""Called with the text of every smaller file, and the number of runs so far."""


@dataclass(frozen=True)
class Counterexample:
    """A failed run, with the text of a scenario file that reproduces it."""

    seed: int
    text: str
    invariant: str
    message: str
    at: int
    digest: str
    original_count: int
    """The number of faults and events before shrinking."""
    faults: tuple[str, ...]
    """The remaining faults and events, formatted as in the file."""
    necessary: tuple[bool | None, ...] = ()
    """For each of `faults`, whether the failure depends on it, or None if it can't be removed for a
    test. Empty if the run wasn't shrunk, or if the time for shrinking ran out.
    """
    runs: int = 0
    """The number of runs that shrinking took."""
    reached_limit: Limit | None = None
    """The limit that cut shrinking short, if any."""
    original_message: str | None = None
    """The failure's message before shrinking, if it differs in more than numbers and node names."""
    is_fault_free: bool = False
    """True if shrinking has left no fault."""
    strategy: Strategy = SPREAD
    """The placement strategy. Of a user's function, `text` has only the name."""


class NotReproducible(SimswarmError):
    """A seed failed in a worker process, but passed when the calling process reran it."""

    def __init__(self, seed: int) -> None:
        super().__init__(
            f"seed {seed} failed in a worker process, but passed when rerun, "
            "so the run is not deterministic"
        )


class Target(Protocol):
    """The interface of a system under test, which the fuzzer runs once per seed."""

    @property
    def label(self) -> str:
        """The prefix of the names of the target's output files."""

    @property
    def about(self) -> dict[str, Any]:
        """The target's settings. A saved search is resumed only if they are unchanged."""

    @property
    def states(self) -> tuple[str, ...]:
        """The coverage counters in `Outcome` that a thorough search should make nonzero."""

    chunk: ClassVar[int]
    """Number of seeds that a worker gets at a time."""

    def run_seeds(self, seeds: Iterable[int]) -> Iterator[tuple[int, Outcome]]:
        """Run the system once per seed, and yield (seed, outcome) pairs."""

    def reproduce_failure(self, seed: int) -> Counterexample:
        """Rerun a failing seed, and return the run as a counterexample, without shrinking.

        Raises:
            NotReproducible: The seed doesn't fail in this process.
        """

    def shrink(self, seed: int, on_text: OnText | None = None) -> Counterexample:
        """Minimize the failing run of a seed, and return the smallest counterexample found."""


@dataclass(frozen=True)
class ManagersTarget:
    """A fuzzing target that runs only the managers' Raft group, optionally with a mutant."""

    profile: str = "swarm"
    mutant: str = ""
    watch: OracleSet = "all"
    chunk: ClassVar[int] = 10
    """The number of seeds per job; a job takes a few tenths of a second."""

    @property
    def label(self) -> str:
        """The profile's name, preceded by the id of the planted bug if there is one."""
        return f"{self.mutant.lower()}-{self.profile}" if self.mutant else self.profile

    @property
    def about(self) -> dict[str, Any]:
        """The target's fields as a dictionary."""
        return dataclasses.asdict(self)

    @property
    def states(self) -> tuple[str, ...]:
        """The names of the Raft events that a thorough search should cover."""
        return PROBES

    def run_seeds(self, seeds: Iterable[int]) -> Iterator[tuple[int, Outcome]]:
        """Generate and run one fault plan per seed, and yield (seed, outcome) pairs."""
        with planted(self.mutant):
            for seed in seeds:
                yield (
                    seed,
                    play(generate_plan(seed, self.profile), oracles=self.watch, digest=False),
                )

    def reproduce_failure(self, seed: int) -> Counterexample:
        """Rerun a failing seed, and return its plan as a counterexample, without shrinking."""
        finding = self._generate_finding(seed)
        with planted(self.mutant):
            outcome = play(finding.plan, oracles=self.watch)
        if not outcome.violated:
            raise NotReproducible(seed)
        return _build_counterexample(finding, finding.plan, outcome, seed)

    def shrink(self, seed: int, on_text: OnText | None = None) -> Counterexample:
        """Shrink the failing plan of a seed."""
        minimal = shrink_finding(self._generate_finding(seed), on_text, seed=seed)
        if minimal is None:
            raise NotReproducible(seed)
        return minimal

    def _generate_finding(self, seed: int) -> Finding:
        plan = generate_plan(seed, self.profile)
        return Finding(plan, "", self.mutant, f"{self.label}-{seed}")


def shrink_finding(
    finding: Finding, on_text: OnText | None = None, *, seed: int | None = None
) -> Counterexample | None:
    """Minimize a saved Raft test case; return the counterexample, or None if it doesn't fail.

    Args:
        finding: The plan, and the bug that is planted.
        on_text: Called with every smaller file.
        seed: The seed from which the plan was drawn; by default the plan's own.
    """

    def on_best(best: Plan, outcome: Outcome, runs: int) -> None:
        if on_text is not None:
            on_text(write(_copy_finding_with_plan(finding, best, outcome)), runs)

    with planted(finding.mutant):
        outcome = play(finding.plan)
        if not outcome.violated:
            return None
        shrinker = build_plan_shrinker(finding.plan, outcome, on_best=on_best)
        small = shrinker.shrink()
        necessary = shrinker.check_which_items_are_required()
        outcome = play(small)
    minimal = _build_counterexample(finding, small, outcome, seed)
    return dataclasses.replace(
        minimal, necessary=necessary, runs=shrinker.runs, reached_limit=shrinker.reached_limit
    )


def _copy_finding_with_plan(finding: Finding, plan: Plan, outcome: Outcome) -> Finding:
    return replace(finding, plan=plan, violated=outcome.invariant)


def _build_counterexample(
    finding: Finding, plan: Plan, outcome: Outcome, seed: int | None
) -> Counterexample:
    return Counterexample(
        plan.seed if seed is None else seed,
        add_model_version(write(_copy_finding_with_plan(finding, plan, outcome))),
        outcome.invariant,
        outcome.message,
        outcome.at_ns,
        outcome.digest,
        len(finding.plan.faults),
        tuple(format_fault(fault, plan) for fault in plan.faults),
    )
