"""Minimizes a failing Raft test case (settings and faults) while preserving its violation.

    faults     remove halves, then quarters, … then single faults, until all are needed
    settings   try the simplest value of each: fewer members, a perfect network, one client, …
    details    simplify each fault: no data loss, default values, round times

The shrinking loop is in `shrinker.py`. The passes for complete swarms are in
`swarm/simplifications.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from operator import attrgetter
from typing import TypeAlias

import msgspec

from simswarm.hunt.raft.fixed_settings import NOTHING_FIXED, FixedSettings
from simswarm.hunt.raft.plan import (
    Crash,
    CrashOnEvent,
    Fault,
    Isolate,
    Plan,
    PowerLoss,
    targets,
)
from simswarm.hunt.raft.run import Outcome, play
from simswarm.hunt.shrinker import BUDGET, Items, Shrinker
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.values import replace

SIMPLEST = Plan()
SEEDS = (1, 2, 3)
"""Seeds that the shrinker prefers, because they are easier to read."""
ROUNDING_UNITS = (1000, 500, 100, 50)
"""Times are rounded down to multiples of these, in milliseconds."""
PlanShrinker: TypeAlias = Shrinker[Plan, Outcome]


def build_plan_shrinker(
    plan: Plan,
    outcome: Outcome,
    *,
    budget: int = BUDGET,
    play: Callable[[Plan], Outcome] = play,
    on_best: Callable[[Plan, Outcome, int], None] | None = None,
    sizes: Container[int] | None = None,
    fixed: FixedSettings = NOTHING_FIXED,
) -> PlanShrinker:
    """Return a shrinker for a plan that violates an invariant.

    `play` runs a plan; `sizes` are the numbers of members that it may have (default: any), and
    `fixed` the settings that it must keep.
    """
    assert outcome.violated, "only a failing run can be shrunk"

    def fails(smaller: Plan) -> tuple[Plan, Outcome] | None:
        result = play(smaller)
        same_violation = result.violated and result.invariant == outcome.invariant
        return (smaller, result) if same_violation else None

    return Shrinker(
        # Once the bug is fixed, the faults of the counterexample may miss their targets.
        replace(plan, required=()),
        outcome,
        FAULTS,
        (_shorten_fault_phase, Shrinker.remove_items, _simplify_settings, _simplify_faults),
        fails,
        allowed=lambda smaller: (
            (sizes is None or smaller.members in sizes)
            and _is_valid_plan(smaller)
            and fixed.are_kept_by(smaller)
        ),
        final=_simplify_seed,
        budget=budget,
        on_best=on_best,
    )


def _copy_plan_with_faults(plan: Plan, faults: Sequence[Fault]) -> Plan:
    return replace(plan, faults=tuple(faults))


FAULTS: Items[Plan] = Items(attrgetter("faults"), _copy_plan_with_faults)


def _shorten_fault_phase(shrinker: PlanShrinker) -> None:
    """Try to end the fault phase at the violation, removing all later faults."""
    best = shrinker.best
    end = shrinker.result.at_ns // 1_000_000 + 1
    if end < best.fault_phase:
        early = tuple(fault for fault in best.faults if fault.at <= end)
        shrinker.attempt(replace(best, fault_phase=end, faults=early))


def _simplify_settings(shrinker: PlanShrinker) -> None:
    for members in range(1, shrinker.best.members):
        if shrinker.attempt(_reduce_member_count(shrinker.best, members)):
            break
    for field in msgspec.structs.fields(Plan):
        if field.name not in ("faults", "members", "seed", "fault_phase"):
            simplest = getattr(SIMPLEST, field.name)
            shrinker.attempt(replace(shrinker.best, **{field.name: simplest}))
    shrinker.attempt(replace(shrinker.best, clients=0))
    shrinker.attempt(replace(shrinker.best, clients=1))
    for part in (8, 4, 2):
        if shrinker.attempt(replace(shrinker.best, fault_phase=shrinker.best.fault_phase // part)):
            break


def _simplify_faults(shrinker: PlanShrinker) -> None:
    for position in range(len(shrinker.best.faults)):
        for simpler in _generate_simpler_faults(shrinker.best.faults[position]):
            faults = list(shrinker.best.faults)
            faults[position] = simpler
            if faults == sorted(faults, key=attrgetter("at")):
                shrinker.attempt(_copy_plan_with_faults(shrinker.best, faults))


def _simplify_seed(shrinker: PlanShrinker) -> None:
    # last, because another seed changes all latencies and timeouts
    if shrinker.best.seed not in SEEDS:
        any(shrinker.attempt(replace(shrinker.best, seed=seed)) for seed in SEEDS)


def _reduce_member_count(plan: Plan, members: int) -> Plan:
    """Return a copy of the plan with fewer members.

    If a fault targets a member that would be removed, return the plan unchanged.
    """
    smaller = replace(plan, members=members, core=0, core_first=0)  # all are healed in the end
    gone = [name for name in plan.names if name not in smaller.names]
    is_targeted = any(name in gone for fault in plan.faults for name in targets(fault))
    return plan if is_targeted else smaller


def _generate_simpler_faults(fault: Fault) -> Iterator[Fault]:
    """Yield simpler forms of a fault, each with one simplification of the original."""
    match fault:
        case Crash(lose="unsynced") | CrashOnEvent(lose="unsynced"):
            yield replace(fault, lose="nothing")
        case Isolate(way=way, company=company) if way != "both" and company:
            yield replace(fault, way="both", company=0)
        case PowerLoss(nodes=nodes) if len(nodes) > 1:
            for name in nodes:
                yield replace(fault, nodes=tuple(node for node in nodes if node != name))
    for field in msgspec.structs.fields(type(fault)):
        if not field.required and getattr(fault, field.name) != field.default:
            yield replace(fault, **{field.name: field.default})
    for name in ("at", "span", "down"):
        value = getattr(fault, name, 0)
        for unit in ROUNDING_UNITS:
            if value % unit and value > unit:
                yield replace(fault, **{name: value // unit * unit})
                break


def _is_valid_plan(plan: Plan) -> bool:
    try:
        plan.validate()
    except InvalidSpec:
        return False
    return True
