"""Tests a user's node with the fault plans of many seeds, and shrinks the first failing plan.

    seed ──> plan ──> play ──violated──> shrink ──> the smallest plan ──> Report

Invariants:
    I1. A violation is reported only if a second run of its plan shows it, too; otherwise the report
        says that the node is not deterministic.
    I2. A hunt holds only if the node has served clients for every seed, with its faults or without.

Not here: a single run (`run.py`), the text of a report (`report.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from simswarm.experiments.hunt.raft.plan import Plan
from simswarm.experiments.hunt.raft.run import HELD, Outcome
from simswarm.experiments.hunt.raft.simplifications import plan_shrinker
from simswarm.experiments.hunt.shrinker import BUDGET
from simswarm.experiments.lab.hangs import HANGS
from simswarm.experiments.lab.planning import (
    MAX_ELECTION_TIMEOUT,
    PlanOptions,
    plan_for_seed,
    postponed,
    without_faults,
)
from simswarm.experiments.lab.recorder import MAX_STEPS, record
from simswarm.experiments.lab.report import Counterexample, Report
from simswarm.experiments.lab.run import Promises, play
from simswarm.experiments.lab.vocabulary import MakeNode
from simswarm.experiments.lab.watching import ENDLESS
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace

MAX_DELAY = 3_000_000
"""Milliseconds by which faults can be postponed: those of a plan end within an hour."""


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
        A report; `report.check()` raises an error unless it has held.
    """
    sizes = [members] if isinstance(members, int) else list(members)
    if not sizes or min(sizes) < 1:
        raise InvalidSpec(f"lab: a group has at least one member, found members={members!r}")
    chosen = range(seeds) if isinstance(seeds, int) else seeds
    report = Report(getattr(node, "__qualname__", repr(node)), members, profile, promises=promises)
    for seed in chosen:
        size = Entropy(seed, "/size").choice(sizes)
        plan = plan_for_seed(seed, PlanOptions(size, profile, max_election_timeout, stable_leader))
        plan, outcome = _play_while_serving(node, plan, promises)
        report.add(outcome)
        if outcome.violated:
            if step_budget is not None:
                budget = min(budget, step_budget // max(outcome.steps, 1))
            report.counterexample = shrink(
                node, plan, outcome, budget=budget, promises=promises, sizes=sizes
            )
            report.counterexample.seed = seed
            break
    if not report.runs:
        raise InvalidSpec(f"lab: a hunt needs at least one seed, found seeds={seeds!r}")
    return report


def _play_while_serving(node: MakeNode, plan: Plan, promises: Promises) -> tuple[Plan, Outcome]:
    """Run a plan so that its faults meet a node that serves; return the run that counts.

    A node that acknowledges nothing has nothing to lose. If it has served too little, it must serve
    without faults, and then the faults are repeated from the time at which it has done so.
    """
    outcome = play(node, plan, promises=promises)
    has_written = outcome.counters["writes before the recovery"] > 0
    has_recovered = outcome.verdict == HELD and not outcome.counters["stalled runs"]
    if outcome.violated or (has_written and has_recovered):
        return plan, outcome
    calm = without_faults(plan)
    serving = play(node, calm, promises=promises)
    if serving.violated:
        return calm, serving
    if has_written and outcome.verdict == HELD:
        return plan, outcome
    later = postponed(plan, min(serving.at // MILLISECOND, MAX_DELAY))
    return later, play(node, later, promises=promises)


def shrink(
    node: MakeNode,
    plan: Plan,
    outcome: Outcome,
    *,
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

    def paced(smaller: Plan) -> Plan:
        """Undo simplifications that suit only a node with the default timeouts."""
        think = max(smaller.think, min(plan.think, plan.tick))
        return replace(smaller, tick=plan.tick, election_ticks=plan.election_ticks, think=think)

    def again_with(smaller: Plan) -> Outcome:
        return play(node, paced(smaller), promises=promises)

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
        calm = paced(Plan(seed=plan.seed, members=plan.members))
        last, transcript = record(node, calm, promises)
        if (last.invariant, last.at) == (outcome.invariant, 0):
            return Counterexample(plan, calm, last, (), transcript=transcript)
        budget = min(budget, 1)
    shrinker = plan_shrinker(
        plan, outcome, budget=budget, play=again_with, sizes=(plan.members, *sizes)
    )
    small = paced(shrinker.shrink())
    necessary = () if shrinker.is_over else shrinker.necessary()
    last, transcript = record(node, small, promises)
    if last.invariant != outcome.invariant:
        return Counterexample(plan, plan, outcome, (), is_deterministic=False)
    return Counterexample(plan, small, last, necessary, transcript=transcript)
