"""Tests a user's node with the fault plans of many seeds, and shrinks the first failing plan.

    seed ──> plan ──> play ──violated──> shrink ──> the smallest plan ──> Report

Invariants:
    I1. A violation is reported only if a second run of its plan shows it, too; otherwise the report
        says that the node is not deterministic.

Not here: a single run (`run.py`), the text of a report (`report.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.base.entropy import Entropy
from simswarm.base.errors import InvalidSpec
from simswarm.base.values import replace
from simswarm.hunt.plan import Plan
from simswarm.hunt.run import Outcome
from simswarm.hunt.shrinker import BUDGET
from simswarm.hunt.simplifications import plan_shrinker
from simswarm.lab.hangs import HANGS
from simswarm.lab.planning import (
    MAX_ELECTION_TIMEOUT,
    PlanOptions,
    plan_for_seed,
    with_election_timeout,
)
from simswarm.lab.recorder import MAX_STEPS, record
from simswarm.lab.report import Counterexample, Report
from simswarm.lab.run import Promises, play
from simswarm.lab.vocabulary import MakeNode
from simswarm.lab.watching import ENDLESS


def hunt(
    node: MakeNode,
    *,
    members: int | Sequence[int] = 3,
    seeds: int | Iterable[int] = 200,
    profile: str = "swarm",
    max_election_timeout: int = MAX_ELECTION_TIMEOUT,
    stable_leader: bool = False,
    budget: int = BUDGET,
    promises: Promises = "all",
    step_budget: int | None = None,
) -> Report:
    """Search for a run in which a user's node violates an invariant.

    Args:
        node: Creates a member from a `Setup`; usually the node's class.
        members: Number of members, or several: `range(1, 6)`. A failing plan shrinks only to these.
        seeds: Number of seeds, or the seeds themselves; each gives one plan.
        profile: The possible kinds of faults: `swarm` (all), `process`, `network`, `disk`,
            `clock`, `churn`, `calm` (none).
        max_election_timeout: The node's longest election timeout in milliseconds. Time limits and
            the clients' pace are proportional to it.
        stable_leader: True if a leader must also stay while isolated members keep campaigning.
        budget: Maximum number of runs for shrinking a failing plan.
        promises: `safety` doesn't require that the group recovers from its faults.
        step_budget: Shrink with fewer runs if they would take more steps than this, supposing
            that each is as long as the failing one.

    Returns:
        A report; `report.check()` raises an error if a run violated an invariant.
    """
    sizes = [members] if isinstance(members, int) else list(members)
    if not sizes or min(sizes) < 1:
        raise InvalidSpec(f"lab: a group has at least one member, found members={members!r}")
    chosen = range(seeds) if isinstance(seeds, int) else seeds
    report = Report(getattr(node, "__qualname__", repr(node)), members, profile, promises=promises)
    for seed in chosen:
        size = Entropy(seed, "/size").choice(sizes)
        plan = plan_for_seed(seed, PlanOptions(size, profile, max_election_timeout, stable_leader))
        outcome = play(node, plan, promises=promises)
        report.add(outcome)
        if outcome.violated:
            if step_budget is not None:
                budget = min(budget, step_budget // max(outcome.steps, 1))
            report.counterexample = shrink(
                node,
                plan,
                outcome,
                max_election_timeout=max_election_timeout,
                budget=budget,
                promises=promises,
                sizes=sizes,
            )
            report.counterexample.seed = seed
            break
    if not report.runs:
        raise InvalidSpec(f"lab: a hunt needs at least one seed, found seeds={seeds!r}")
    return report


def shrink(
    node: MakeNode,
    plan: Plan,
    outcome: Outcome,
    *,
    max_election_timeout: int = MAX_ELECTION_TIMEOUT,
    budget: int = BUDGET,
    promises: Promises = "all",
    sizes: Sequence[int] = (),
) -> Counterexample:
    """Remove from a plan everything that its violation doesn't need.

    The group keeps its size, unless `sizes` allows smaller ones.

    Raises:
        InvalidSpec: nothing was violated.
    """
    if not outcome.violated:
        raise InvalidSpec("lab: this plan violated nothing, so it can't be shrunk")

    def again_with(plan: Plan) -> Outcome:
        return play(node, with_election_timeout(plan, max_election_timeout), promises=promises)

    if outcome.invariant == HANGS:  # every further run would take as long
        return Counterexample(plan, plan, outcome, ())
    if outcome.invariant == ENDLESS:
        shorter = replace(plan, max_steps=min(outcome.steps, MAX_STEPS))
        return Counterexample(
            plan, plan, outcome, (), transcript=record(node, shorter, promises)[1]
        )
    again = play(node, plan, promises=promises)
    if (again.digest, again.invariant) != (outcome.digest, outcome.invariant):
        return Counterexample(plan, plan, outcome, (), is_deterministic=False)
    if outcome.at == 0:  # it fails while booting, which rarely needs a fault
        calm = Plan(seed=plan.seed, members=plan.members)
        calm = with_election_timeout(calm, max_election_timeout)
        last, transcript = record(node, calm, promises)
        if (last.invariant, last.at) == (outcome.invariant, 0):
            return Counterexample(plan, calm, last, (), transcript=transcript)
        budget = min(budget, 1)
    shrinker = plan_shrinker(
        plan, outcome, budget=budget, play=again_with, sizes=(plan.members, *sizes)
    )
    small = with_election_timeout(shrinker.shrink(), max_election_timeout)
    necessary = () if shrinker.is_over else shrinker.necessary()
    last, transcript = record(node, small, promises)
    if last.invariant != outcome.invariant:
        return Counterexample(plan, plan, outcome, (), is_deterministic=False)
    return Counterexample(plan, small, last, necessary, transcript=transcript)
