"""Aims a counterexample's faults at the failing service, so that it works as a regression test.

    crash: w1, seed: 7   ──>   crash: random(running(db))

A node's name fits only one placement, and any edit of the stack may move the task. Tasks also move
with the seed, so a target that fails with every seed has hit the cause, and needs no seed. Any
other file should also do without its seed, because an edit changes the timing as a seed does.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import TypeAlias

from simswarm.hunt.swarm.deadlines import postpone_deadlines
from simswarm.hunt.swarm.failures import Failure, RunOutcome
from simswarm.hunt.swarm.simplifications import FAULTS, ScenarioShrinker
from simswarm.runner.faults.budget import keeps_quorum
from simswarm.runner.seeds import SEEDS
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.model import Event, Scenario
from simswarm.swarm.base.errors import SimswarmError

_Found: TypeAlias = tuple[Scenario, RunOutcome]
_PROLONGATIONS = (1, 2, 4)
"""The factors to try for a fault's duration. The smallest is the least likely to do other harm."""


def aim_faults(
    shrinker: ScenarioShrinker, failure: Failure, is_drawn: Callable[[Event], bool]
) -> None:
    """Replace the nodes that the drawn faults of `shrinker.best` name, if the failure stays."""
    scenario = shrinker.best
    hit = _find_hit_nodes(scenario, is_drawn)
    if failure.kind != "expectation" or not hit:
        return

    may_overlap = sum(event.verb in FAULTS for event in scenario.events) > 1 and keeps_quorum(
        scenario
    )

    def reproduce(base: Scenario, target: str, seed: int | None) -> _Found | None:
        aimed = None if shrinker.is_past_deadline else _aim(base, hit, target, seed)
        # Several faults that follow their targets may hit more managers than the named nodes were.
        if aimed is None or (may_overlap and not keeps_quorum(aimed)):
            return None
        return shrinker.play(aimed)

    failure = shrinker.result.find_matching_failure(failure)
    words = re.findall(r"[\w-]+", f"{failure.name} {failure.message}")
    targets = {name: f"random(running({name}))" for name in shrinker.result.services}
    failing = [target for name, target in targets.items() if name in words]
    leader = ["leader"] if set(hit.values()) <= set(scenario.cluster.manager_names) else []
    kept = None
    # The other services come last: the failing one may depend on them.
    for target in dict.fromkeys((*failing, *leader, *targets.values())):
        if not (found := reproduce(scenario, target, scenario.seed)):
            continue
        always_fails = all(reproduce(scenario, target, seed) for seed in SEEDS[1:])
        if always_fails and (unseeded := reproduce(scenario, target, None)):
            kept = unseeded
            break
        # Several random choices may have agreed only by chance.
        if kept is None and target in failing and len(hit) == 1:
            # Without `seed` and `until`, a rerun tries several seeds, each to its end.
            [position] = hit
            variants = (_prolong(scenario, position, factor) for factor in _PROLONGATIONS)
            kept = next(filter(None, (reproduce(v, target, None) for v in variants)), found)
    if kept is not None:
        shrinker.best, shrinker.result = kept
        if shrinker.on_best is not None:
            shrinker.on_best(*kept, shrinker.runs)


def _find_hit_nodes(scenario: Scenario, is_drawn: Callable[[Event], bool]) -> dict[int, str]:
    """Return the position and the node of each drawn fault or drain that names exactly one node."""
    nodes = [machine.name for machine in scenario.cluster.machines]
    hit = {}
    for position, event in enumerate(scenario.events):
        if is_drawn(event) and event.verb in (*FAULTS, "drain"):
            action = json.dumps(event.model_dump(exclude_none=True)[event.verb])
            named = [node for node in nodes if f'"{node}"' in action]
            if len(named) == 1:
                hit[position] = named[0]
    return hit


def _prolong(scenario: Scenario, position: int, factor: int) -> Scenario:
    """Return the scenario with an open end, and with the `for` of one event multiplied."""
    events = list(scenario.events)
    event = events[position]
    if (duration := event.undo_after) is not None:
        events[position] = event.model_copy(update={"undo_after": factor * duration})
        # A deadline that began after the fault must not begin during it: no stack could meet it.
        end = (event.at or 0) + duration
        scenario = postpone_deadlines(scenario, end, by=(factor - 1) * duration)
    return scenario.model_copy(update={"events": tuple(events), "until": None})


def _aim(scenario: Scenario, hit: dict[int, str], target: str, seed: int | None) -> Scenario | None:
    """Return the scenario with another target and seed, or None if a fault refuses that target."""
    data = scenario.model_dump(exclude_none=True, exclude_defaults=True)
    for position, node in hit.items():
        event, verb = data["events"][position], scenario.events[position].verb
        event[verb] = json.loads(json.dumps(event[verb]).replace(f'"{node}"', f'"{target}"'))
    data.pop("seed", None)
    try:
        return load_locked(format_scenario_data(data if seed is None else data | {"seed": seed}))
    except SimswarmError:
        return None
