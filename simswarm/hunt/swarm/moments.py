"""Generates faults that strike at chosen moments, and kinds of fault that `nemesis` lacks.

A fault at a random time rarely hits the few milliseconds of a snapshot, or a new leader's first
steps. These faults wait for a condition (`when`) instead. They may cost the quorum for a while.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from simswarm.runner.faults.dice import Dice
from simswarm.runner.faults.forms import EventData
from simswarm.scenario.model import Event, Scenario
from simswarm.swarm.base.time import SECOND, Instant, format_duration

Moment = Callable[[Dice, Scenario], tuple[str, str]]
"""Draws a condition, and the node that a fault hits when it becomes true."""


def _node(dice: Dice, scenario: Scenario) -> str:
    return dice.choice((*scenario.cluster.manager_names, *scenario.cluster.worker_names))


def _leader_or_node(dice: Dice, scenario: Scenario) -> str:
    return "leader" if dice.one_in(2) else _node(dice, scenario)


def _update_runs(dice: Dice, scenario: Scenario) -> tuple[str, str]:
    state = dice.choice(("updating", "update_state == 'rollback_started'", "versions > 1"))
    conditions = [f"services.{service.name}.{state}" for service in scenario.services]
    return " || ".join(conditions), _leader_or_node(dice, scenario)


def _snapshot_is_made(dice: Dice, scenario: Scenario) -> tuple[str, str]:
    """The managers make their snapshots within milliseconds of each other."""
    condition = f"raft.snapshots > {dice.magnitude(1, 8) - 1}"
    return condition, dice.choice(scenario.cluster.manager_names)


def _leader_changes(dice: Dice, scenario: Scenario) -> tuple[str, str]:
    condition = dice.choice(("raft.leader_changes > 0", "raft.leader == ''"))
    is_leaderless = condition.endswith("''")
    return condition, (_node if is_leaderless else _leader_or_node)(dice, scenario)


def _node_is_marked_down(dice: Dice, scenario: Scenario) -> tuple[str, str]:
    conditions = [f"nodes.{name}.status == 'down'" for name in scenario.cluster.worker_names]
    return " || ".join(conditions), "leader"


MOMENTS: tuple[Moment, ...] = (
    *(_update_runs, _update_runs, _snapshot_is_made, _leader_changes, _node_is_marked_down),
)


def _strike(dice: Dice, kind: str, target: str) -> EventData:
    match kind:
        case "crash":
            return {"crash": {"target": target, "lose": dice.choice(("nothing", "unsynced"))}}
        case "partition":
            return {"partition": [[target]]}
        case _:
            return {kind: target}


def _engine_stops(dice: Dice, scenario: Scenario) -> EventData:
    """Stop dockerd in good order, or kill it while its containers run on."""
    how: EventData = dice.choice(({"graceful": True}, {"containers": "stop"}))
    return {"crash": {"target": _node(dice, scenario), **how}, "for": f"{dice.number(1, 5)}s"}


def _worker_stays_away(dice: Dice, scenario: Scenario) -> EventData:
    """Switch a worker off until gossip has given it up, or until its tasks are orphaned."""
    seconds = dice.choice((12, 12, 45) if scenario.cluster.long_timers else (12,))
    return {"crash": dice.choice(scenario.cluster.worker_names), "for": f"{seconds}s"}


def _gossip_is_lossy(dice: Dice, scenario: Scenario) -> EventData:
    link = {"loss": f"{dice.number(10, 50)}%", "duplicate": "10%", "reorder": "30%"}
    return {"link": link | {"only": "gossip"}, "for": f"{dice.number(3, 10)}s"}


def _gossip_is_cut(dice: Dice, scenario: Scenario) -> EventData:
    cut = {"groups": [[_node(dice, scenario)]], "only": "gossip"}
    return {"partition": cut, "for": f"{dice.number(3, 12)}s"}


FURTHER_FORMS = (
    *(("crash", _engine_stops), ("crash", _worker_stays_away)),
    *(("link", _gossip_is_lossy), ("partition", _gossip_is_cut)),
)
"""Each with its kind of fault."""


def aimed_faults(
    dice: Dice, scenario: Scenario, kinds: Collection[str], window: tuple[Instant, Instant]
) -> list[Event]:
    """Draw up to two faults at chosen moments, and sometimes one of `FURTHER_FORMS`.

    Args:
        dice: The source of all choices.
        scenario: Its nodes and services.
        kinds: The allowed kinds of fault.
        window: The period in which a fault without a condition begins.
    """
    drawn: list[EventData] = []
    strikes = [kind for kind in ("crash", "pause", "partition") if kind in kinds]
    for moment in dice.sample(MOMENTS, dice.number(0, 2)) if strikes else ():
        condition, target = moment(dice, scenario)
        strike = _strike(dice, dice.choice(strikes), target)
        drawn.append({"when": condition, **strike, "for": f"{dice.number(5, 40) * 100}ms"})
    forms = [form for kind, form in FURTHER_FORMS if kind in kinds]
    if forms and dice.one_in(2):
        at = dice.number(window[0] // SECOND, window[1] // SECOND) * SECOND
        drawn.append({"at": format_duration(at), **dice.choice(forms)(dice, scenario)})
    return [Event.model_validate(event) for event in drawn]
