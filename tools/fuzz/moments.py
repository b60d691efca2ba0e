"""Generates faults triggered by conditions such as a leader change, and extra fault variants.

A fault at a random time rarely hits the few milliseconds of a snapshot, or a new leader's first
steps. These faults wait for a condition (`when`) instead. They may cause a temporary loss of
quorum.
"""

from __future__ import annotations

from collections.abc import Callable, Collection

from simswarm.runner.faults.forms import EventData
from simswarm.runner.faults.random_stream import RandomStream
from simswarm.scenario.model import Event, Scenario
from simswarm.swarm.base.time import SECOND, Instant, format_duration

Moment = Callable[[RandomStream, Scenario], tuple[str, str]]
"""A function that draws a fault's trigger condition and its target node."""


def _draw_node(rng: RandomStream, scenario: Scenario) -> str:
    return rng.choice((*scenario.cluster.manager_names, *scenario.cluster.worker_names))


def _draw_leader_or_node(rng: RandomStream, scenario: Scenario) -> str:
    return "leader" if rng.one_in(2) else _draw_node(rng, scenario)


def _trigger_on_update(rng: RandomStream, scenario: Scenario) -> tuple[str, str]:
    state = rng.choice(("updating", "update_state == 'rollback_started'", "versions > 1"))
    conditions = [f"services.{service.name}.{state}" for service in scenario.services]
    return " || ".join(conditions), _draw_leader_or_node(rng, scenario)


def _trigger_on_snapshot(rng: RandomStream, scenario: Scenario) -> tuple[str, str]:
    """Return a condition that triggers on a Raft snapshot, and a random manager as the target.

    Any manager will do, because all managers take snapshots at nearly the same time.
    """
    condition = f"raft.snapshots > {rng.log_uniform(1, 8) - 1}"
    return condition, rng.choice(scenario.cluster.manager_names)


def _trigger_on_leader_change(rng: RandomStream, scenario: Scenario) -> tuple[str, str]:
    condition = rng.choice(("raft.leader_changes > 0", "raft.leader == ''"))
    is_leaderless = condition.endswith("''")
    if is_leaderless:
        return condition, _draw_node(rng, scenario)
    return condition, _draw_leader_or_node(rng, scenario)


def _trigger_on_node_down(rng: RandomStream, scenario: Scenario) -> tuple[str, str]:
    conditions = [f"nodes.{name}.status == 'down'" for name in scenario.cluster.worker_names]
    return " || ".join(conditions), "leader"


MOMENTS: tuple[Moment, ...] = (
    *(
        _trigger_on_update,
        _trigger_on_update,
        _trigger_on_snapshot,
        _trigger_on_leader_change,
        _trigger_on_node_down,
    ),
)


def _build_fault(rng: RandomStream, kind: str, target: str) -> EventData:
    match kind:
        case "crash":
            return {"crash": {"target": target, "lose": rng.choice(("nothing", "unsynced"))}}
        case "partition":
            return {"partition": [[target]]}
        case _:
            return {kind: target}


def _stop_engine(rng: RandomStream, scenario: Scenario) -> EventData:
    """Generate an event that stops or kills dockerd on a random node for a few seconds.

    If dockerd is killed, its containers keep running until it restarts.
    """
    how: EventData = rng.choice(({"graceful": True}, {"containers": "stop"}))
    return {"crash": {"target": _draw_node(rng, scenario), **how}, "for": f"{rng.number(1, 5)}s"}


def _draw_long_worker_outage(rng: RandomStream, scenario: Scenario) -> EventData:
    """Generate a worker outage long enough to mark the node dead in gossip or orphan its tasks."""
    seconds = rng.choice((12, 12, 45) if scenario.cluster.long_timers else (12,))
    return {"crash": rng.choice(scenario.cluster.worker_names), "for": f"{seconds}s"}


def _degrade_gossip(rng: RandomStream, scenario: Scenario) -> EventData:
    link = {"loss": f"{rng.number(10, 50)}%", "duplicate": "10%", "reorder": "30%"}
    return {"link": link | {"only": "gossip"}, "for": f"{rng.number(3, 10)}s"}


def _partition_gossip(rng: RandomStream, scenario: Scenario) -> EventData:
    cut = {"groups": [[_draw_node(rng, scenario)]], "only": "gossip"}
    return {"partition": cut, "for": f"{rng.number(3, 12)}s"}


EXTRA_FAULTS = (
    *(("crash", _stop_engine), ("crash", _draw_long_worker_outage)),
    *(("link", _degrade_gossip), ("partition", _partition_gossip)),
)
"""Generators of additional fault variants, each paired with its kind of fault."""


def draw_targeted_faults(
    rng: RandomStream, scenario: Scenario, kinds: Collection[str], window: tuple[Instant, Instant]
) -> list[Event]:
    """Draw up to two faults with a trigger condition, and sometimes one of `EXTRA_FAULTS`.

    Args:
        rng: The random number generator.
        scenario: The scenario whose nodes and services the faults refer to.
        kinds: The allowed kinds of fault.
        window: The period in which a fault without a condition begins.
    """
    drawn: list[EventData] = []
    allowed_kinds = [kind for kind in ("crash", "pause", "partition") if kind in kinds]
    for moment in rng.sample(MOMENTS, rng.number(0, 2)) if allowed_kinds else ():
        condition, target = moment(rng, scenario)
        fault = _build_fault(rng, rng.choice(allowed_kinds), target)
        drawn.append({"when": condition, **fault, "for": f"{rng.number(5, 40) * 100}ms"})
    forms = [form for kind, form in EXTRA_FAULTS if kind in kinds]
    if forms and rng.one_in(2):
        at = rng.number(window[0] // SECOND, window[1] // SECOND) * SECOND
        drawn.append({"at": format_duration(at), **rng.choice(forms)(rng, scenario)})
    return [Event.model_validate(event) for event in drawn]
