"""Targets of a hunt: managers alone (here), or a scenario's whole swarm (`swarm/target.py`).

    target.outcomes(seeds)        the outcome of each seed's run        (in a worker)
    target.counterexample(seed)   the failed run of a seed, as a file   (in the process that asks)
    target.shrink(…)              the smallest file that fails in the same way

A target is a plain value, so that it can be sent to workers, and the same seed gives the same run
there.

Not here: which seeds, on which workers (`search.py`).
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, ClassVar, Protocol

from simswarm.hunt.mutants import planted
from simswarm.hunt.planfile import Finding, in_words, write
from simswarm.hunt.raft.draw import plan_of
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.raft.run import OracleSet, Outcome, play
from simswarm.hunt.raft.simplifications import plan_shrinker
from simswarm.hunt.raft.states import PROBES
from simswarm.hunt.shrinker import BUDGET
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.values import replace

OnText = Callable[[str, int], None]
"""Called with the text of every smaller file, and the number of runs so far."""


@dataclass(frozen=True)
class Counterexample:
    """A run that failed, as a scenario file that shows it again."""

    seed: int
    text: str
    invariant: str
    message: str
    at: int
    digest: str
    original_count: int
    """The number of faults and events before shrinking."""
    faults: tuple[str, ...]
    """The remaining faults and events, as the file has them."""
    necessary: tuple[bool, ...] = ()
    """For each, True if the failure needs it; empty if the run wasn't shrunk."""
    runs: int = 0
    """The number of runs for shrinking."""
    is_unfinished: bool = False
    """True if the time for shrinking was over before the end."""
    finding: Finding | None = None
    """The plan, if managers run alone."""
    found: Plan | None = None
    """The plan before shrinking, if managers run alone."""
    outcome: Outcome | None = field(default=None, compare=False)
    """The result with its trace, if managers run alone."""


class NotReproducible(SimswarmError):
    """A seed failed on a worker, and doesn't fail here."""

    def __init__(self, seed: int) -> None:
        super().__init__(f"seed {seed} failed on a worker, and holds here: it is not deterministic")


class Target(Protocol):
    """Something to hunt."""

    @property
    def label(self) -> str:
        """The prefix of its files' names."""

    @property
    def about(self) -> dict[str, Any]:
        """The settings; a search continues a journal only if they are equal."""

    @property
    def states(self) -> tuple[str, ...]:
        """The counters of `Outcome` that a thorough search leaves above zero."""

    chunk: ClassVar[int]
    """Number of seeds that a worker gets at a time."""

    def outcomes(self, seeds: Iterable[int]) -> Iterator[tuple[int, Outcome]]:
        """Return the result of each seed's run."""

    def counterexample(self, seed: int) -> Counterexample:
        """Return the failing run of a seed, without shrinking it.

        Raises:
            NotReproducible: it doesn't fail.
        """

    def shrink(self, seed: int, on_text: OnText | None = None) -> Counterexample:
        """Return the smallest file that fails in the same way as a seed's run."""


@dataclass(frozen=True)
class Managers:
    """Managers alone, under the faults of a profile, perhaps with a planted bug."""

    profile: str = "swarm"
    mutant: str = ""
    watch: OracleSet = "all"
    chunk: ClassVar[int] = 10
    """Takes some tenths of a second."""

    @property
    def label(self) -> str:
        """Bug and profile."""
        return f"{self.mutant.lower()}-{self.profile}" if self.mutant else self.profile

    @property
    def about(self) -> dict[str, Any]:
        """All fields."""
        return dataclasses.asdict(self)

    @property
    def states(self) -> tuple[str, ...]:
        """Events at the members."""
        return PROBES

    def outcomes(self, seeds: Iterable[int]) -> Iterator[tuple[int, Outcome]]:
        """Play each seed's plan."""
        with planted(self.mutant):
            for seed in seeds:
                yield seed, play(plan_of(seed, self.profile), oracles=self.watch, digest=False)

    def counterexample(self, seed: int) -> Counterexample:
        """Return the plan of a seed, without shrinking it."""
        finding = self._finding(seed)
        with planted(self.mutant):
            outcome = play(finding.plan, oracles=self.watch)
        if not outcome.violated:
            raise NotReproducible(seed)
        return _counterexample(finding, finding.plan, outcome, seed)

    def shrink(
        self, seed: int, on_text: OnText | None = None, budget: int = BUDGET
    ) -> Counterexample:
        """Leave out and simplify until nothing more can go."""
        caught = smallest_of(self._finding(seed), on_text, seed=seed, budget=budget)
        if caught is None:
            raise NotReproducible(seed)
        return caught

    def _finding(self, seed: int) -> Finding:
        plan = plan_of(seed, self.profile)
        return Finding(plan, "", self.mutant, f"{self.label}-{seed}")


def smallest_of(
    finding: Finding,
    on_text: OnText | None = None,
    *,
    seed: int | None = None,
    budget: int = BUDGET,
) -> Counterexample | None:
    """Return the smallest plan that fails in the same way as this one; None if it doesn't fail.

    Args:
        finding: The plan, and the bug that is planted.
        on_text: Called with every smaller file.
        seed: The seed from which the plan was drawn; by default the plan's own.
        budget: The maximum number of runs.
    """

    def on_best(best: Plan, outcome: Outcome, runs: int) -> None:
        if on_text is not None:
            on_text(write(_with(finding, best, outcome)), runs)

    with planted(finding.mutant):
        outcome = play(finding.plan)
        if not outcome.violated:
            return None
        shrinker = plan_shrinker(finding.plan, outcome, budget=budget, on_best=on_best)
        small = shrinker.shrink()
        necessary = shrinker.necessary()
        outcome = play(small, keep_trace=True)
    caught = _counterexample(finding, small, outcome, seed)
    return dataclasses.replace(caught, necessary=necessary, runs=shrinker.runs)


def _with(finding: Finding, plan: Plan, outcome: Outcome) -> Finding:
    return replace(finding, plan=plan, violated=outcome.invariant)


def _counterexample(
    finding: Finding, plan: Plan, outcome: Outcome, seed: int | None
) -> Counterexample:
    showing = _with(finding, plan, outcome)
    return Counterexample(
        plan.seed if seed is None else seed,
        write(showing),
        outcome.invariant,
        outcome.message,
        outcome.at,
        outcome.digest,
        len(finding.plan.faults),
        tuple(in_words(fault, plan) for fault in plan.faults),
        finding=showing,
        found=finding.plan,
        outcome=outcome,
    )
