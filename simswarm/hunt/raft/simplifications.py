"""Shrinks a plan (the settings and faults of a Raft run) while it violates the same invariant.

    faults     remove halves, then quarters, … then single faults, until all are needed
    settings   try the simplest value of each: fewer members, a perfect network, one client, …
    details    simplify each fault: no data loss, default values, round times

Not here: the search itself (`shrinker.py`), whole swarms (`swarm/simplifications.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator, Sequence
from operator import attrgetter
from typing import TypeAlias

import msgspec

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
ROUND = (1000, 500, 100, 50)
"""Times are rounded down to multiples of these, in milliseconds."""
PlanShrinker: TypeAlias = Shrinker[Plan, Outcome]


def plan_shrinker(
    plan: Plan,
    outcome: Outcome,
    *,
    budget: int = BUDGET,
    play: Callable[[Plan], Outcome] = play,
    on_best: Callable[[Plan, Outcome, int], None] | None = None,
    sizes: Container[int] | None = None,
) -> PlanShrinker:
    """Return a shrinker for a plan that violates an invariant.

    `play` runs a plan; `sizes` are the numbers of members that it may have (default: any).
    """
    assert outcome.violated, "only a failing run can be shrunk"

    def fails(smaller: Plan) -> tuple[Plan, Outcome] | None:
        found = play(smaller)
        same_violation = found.violated and found.invariant == outcome.invariant
        return (smaller, found) if same_violation else None

    return Shrinker(
        plan,
        outcome,
        FAULTS,
        (_end_early, Shrinker.leave_out, _simplify_settings, _simplify_faults),
        fails,
        allowed=lambda smaller: (sizes is None or smaller.members in sizes) and _is_valid(smaller),
        final=_simplify_seed,
        budget=budget,
        on_best=on_best,
    )


def _with_faults(plan: Plan, faults: Sequence[Fault]) -> Plan:
    return replace(plan, faults=tuple(faults))


FAULTS: Items[Plan] = Items(attrgetter("faults"), _with_faults)


def _end_early(shrinker: PlanShrinker) -> None:
    """Leave out what comes after the violation."""
    best, end = shrinker.best, shrinker.result.at // 1_000_000 + 1
    if end < best.fault_phase:
        early = tuple(fault for fault in best.faults if fault.at <= end)
        shrinker.attempt(replace(best, fault_phase=end, faults=early))


def _simplify_settings(shrinker: PlanShrinker) -> None:
    for members in range(1, shrinker.best.members):
        if shrinker.attempt(_with_members(shrinker.best, members)):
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
        for simpler in _simpler(shrinker.best.faults[position]):
            faults = list(shrinker.best.faults)
            faults[position] = simpler
            if faults == sorted(faults, key=attrgetter("at")):
                shrinker.attempt(_with_faults(shrinker.best, faults))


def _simplify_seed(shrinker: PlanShrinker) -> None:
    # last, because another seed changes all latencies and timeouts
    if shrinker.best.seed not in SEEDS:
        any(shrinker.attempt(replace(shrinker.best, seed=seed)) for seed in SEEDS)


def _with_members(plan: Plan, members: int) -> Plan:
    """Reduce a plan to fewer members, if its faults name none of the others."""
    smaller = replace(plan, members=members, core=0, core_first=0)  # all are healed in the end
    gone = [name for name in plan.names if name not in smaller.names]
    kept = [fault for fault in plan.faults if not any(name in gone for name in targets(fault))]
    return replace(smaller, faults=tuple(kept)) if len(kept) == len(plan.faults) else plan


def _simpler(fault: Fault) -> Iterator[Fault]:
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
        for unit in ROUND:
            if value % unit and value > unit:
                yield replace(fault, **{name: value // unit * unit})
                break


def _is_valid(plan: Plan) -> bool:
    try:
        plan.validate()
    except InvalidSpec:
        return False
    return True
