"""The result of a run as other programs read it: one JSON object (`result.json`, `--format json`).

A field may be added, never renamed or given another meaning. Times are seconds since the swarm
was up, or since `begin: converged`; only `timing` and `bundle` depend on the machine.

Not here: how verdicts are reached (`runner/expectations/`), the file it is kept in (`bundle.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING, Any, TypeAlias

import msgspec

from simswarm.check.invariant import Invariant
from simswarm.runner.expectations.checker import ExpectationResult, Verdict
from simswarm.runner.premises import UnmetPremise
from simswarm.runner.state.committed import ServiceFacts
from simswarm.runner.state.ground_truth import GroundTruth
from simswarm.runner.state.variables import update_word
from simswarm.runner.state.view import ClusterView
from simswarm.runner.traffic import TrafficRunner
from simswarm.scenario.guesses import Guess
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.edition import ENGINE as ENGINE
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import label
from simswarm.swarm.model.objects import STATE_NAMES
from simswarm.swarm.model.specs import ServiceSpec, mode_word
from simswarm.swarm.model.versions import is_at_least

if TYPE_CHECKING:
    from simswarm.runner.outcome.checks import OutcomeChecks

Json: TypeAlias = dict[str, Any]


def seconds(instant: Instant | None) -> float | None:
    """Convert an instant or duration to seconds."""
    return None if instant is None else instant / 1e9


def overall(
    expectations: Sequence[ExpectationResult],
    invariants: Sequence[Invariant],
    unmet: Sequence[UnmetPremise],
) -> Verdict:
    """Return the verdict of a run: one failure fails it, one undecided expectation or unmet
    premise leaves it undecided."""
    verdicts = [outcome.verdict for outcome in expectations]
    if "fail" in verdicts or any(invariant.violations for invariant in invariants):
        return "fail"
    if unmet or "undecided" in verdicts or any(invariant.stopped for invariant in invariants):
        return "undecided"
    return "pass"


def expectation_json(outcome: ExpectationResult) -> Json:
    """Return an expectation's result as JSON. `seen_by`: managers or engines, where the two may
    differ; `waited`: the lower bound of an unfinished time; `partial`: only if true."""
    found: Json = {**msgspec.structs.asdict(outcome), "at": seconds(outcome.at)}
    if not outcome.seen_by:
        del found["seen_by"]
    if outcome.waited is None:
        del found["waited"]
    if not outcome.partial:
        del found["partial"]
    return found


def invariant_json(invariant: Invariant) -> Json:
    """Return an invariant's result as JSON. `stopped`: the reason why its checker gave up, if it
    did."""
    found: Json = {
        "name": invariant.name,
        "checked": invariant.checked,
        "violations": [
            {"at": seconds(violation.at), "message": violation.message}
            for violation in invariant.violations
        ],
    }
    if invariant.suppressed:
        found["suppressed"] = invariant.suppressed
    if invariant.stopped:
        found["stopped"] = invariant.stopped
    return found


def outcome_json(outcome: OutcomeChecks | None) -> Json:
    """Return the key `outcome`, if it was checked: the time at which the settling phase began, the
    reason why the end wasn't judged or null, and the quirks of Docker that were allowed for."""
    if outcome is None:
        return {}
    found = {
        "settling_began": seconds(outcome.settling_began),
        "not_judged": outcome.unsettled or None,
        "quirks": outcome.excused,
    }
    return {"outcome": found}


def nodes_json(view: ClusterView) -> Json:
    """Return all nodes by name."""
    leader = view.truth.leader
    members = view.members
    found: Json = {}
    known = view.committed.nodes.values()
    for facts in sorted(known, key=lambda facts: _natural_order(facts.node.name)):
        node, name = facts.node, facts.node.name
        reachability = None
        if name in members:
            is_cut_off = not leader or not view.truth.is_up(name)
            is_reachable = not is_cut_off and (name == leader or view.can_talk(name, leader))
            reachability = "reachable" if is_reachable else "unreachable"
        found[name] = {
            "role": node.role.name.lower(),
            "status": node.status.state.name.lower(),
            "availability": node.spec.availability.name.lower(),
            "leader": name == leader,
            "reachability": reachability,
            "tasks": facts.occupied,
            "up": view.truth.is_up(name),
            "labels": dict(node.spec.labels),
        }
    return found


def _natural_order(name: str) -> tuple[str, int]:
    """Return a sort key that puts w2 before w10."""
    head = name.rstrip("0123456789")
    return head, int(name[len(head) :] or 0)


def services_json(view: ClusterView, *, with_tasks: bool = True) -> Json:
    """Return all services by name, optionally with their tasks, ended ones included."""
    services = sorted(view.committed.services_by_name.items())
    return {name: _service(view, facts, with_tasks=with_tasks) for name, facts in services}


def _service(view: ClusterView, facts: ServiceFacts, *, with_tasks: bool) -> Json:
    spec = facts.service.spec
    found: Json = {
        "mode": mode_word(spec.mode),
        "replicas": facts.desired,
        "running": facts.running,
        "update_state": update_word(facts.update),
        "image": spec.task.container.image,
    }
    if facts.is_job:
        found["completed"] = facts.completed
    if with_tasks:
        found["update_message"] = facts.update.message if facts.update else ""
        found["tasks"] = _tasks(view, facts)
    return found


def _tasks(view: ClusterView, facts: ServiceFacts) -> list[Json]:
    """Return the tasks of a service in order of slot and age."""
    times = view.committed.times
    tasks = sorted(
        facts.tasks.values(), key=lambda task: (task.slot, times[task.id].created, task.id)
    )
    return [
        {
            "id": task.id,
            "slot": None if facts.has_node_tasks else task.slot,
            "node": view.committed.node_name(task.node_id) or None,
            "image": task.spec.container.image,
            "state": STATE_NAMES[task.status.state],
            "desired_state": STATE_NAMES[task.desired_state],
            "error": task.status.error,
            "created": seconds(times[task.id].created),
            "started": seconds(times[task.id].started),
            "ended": seconds(times[task.id].ended),
        }
        for task in tasks
    ]


def view_json(view: ClusterView) -> Json:
    """Summarise the swarm's present state."""
    return {
        "t": seconds(view.now),
        "nodes": nodes_json(view),
        "services": services_json(view, with_tasks=False),
        "raft": {"leader": view.truth.leader or None, "term": view.truth.term},
    }


def state_json(view: ClusterView) -> Json:
    """Return the final state of the swarm: nodes, services with their tasks, Raft."""
    return {
        "nodes": nodes_json(view),
        "services": services_json(view),
        "raft": {
            "leader": view.truth.leader or None,
            "term": view.truth.term,
            "members": list(view.members),
            "leader_changes": leader_changes_json(view.truth),
        },
    }


def traffic_json(traffic: TrafficRunner) -> Json:
    """Return how many requests failed, and why; nothing without `traffic`."""
    return {"traffic": [flow.summary() for flow in traffic.flows]} if traffic.flows else {}


def leader_changes_json(truth: GroundTruth) -> list[Json]:
    """Return every election that a manager has won."""
    return [
        {"at": seconds(change.at), "leader": change.leader, "term": change.term}
        for change in truth.leader_changes
    ]


def nemesis_json(scenario: Scenario) -> Json:
    """Return the random faults (`nemesis`) as scenario events; empty if there is no nemesis."""
    nemesis = scenario.nemesis
    if nemesis is None:
        return {}
    drawn = scenario.drawn_events
    return {
        "nemesis": {
            "between": [seconds(nemesis.between.start), seconds(nemesis.between.end)],
            "kinds": list(dict.fromkeys(event.verb for event in drawn)),
            "events": [event.model_dump(exclude_none=True) for event in drawn],
        }
    }


CARD = "docs/model-card.md"
NO_REQUESTS = "what travels on networks, unless there is `traffic`: requests, names, gossip"
OTHER_CALLS = "calls between services that are neither declared nor inferred"
NOT_MODELLED = (
    NO_REQUESTS,
    OTHER_CALLS,
    "what volumes hold",
    "CPU and memory use of containers (only what they reserve)",
)
"""The model card repeats these and lists more."""


GOSSIP_OF_28 = "gossip follows Engine 28: names and requests can be lost to bugs that 29 has mended"


def gossip_notes(scenario: Scenario) -> list[str]:
    """Say that gossip follows Engine 28 if the scenario has gossip and a later engine."""
    cluster = scenario.cluster
    return [GOSSIP_OF_28] if cluster.gossip and is_at_least(cluster.engine, (29,)) else []


def volume_driver_notes(services: Iterable[ServiceSpec]) -> list[str]:
    """Name the volume plugins that services use, since every simulated node has them."""
    mounts = (mount for spec in services for mount in spec.task.container.mounts)
    drivers = (label(mount.options, "driver") for mount in mounts if mount.kind == "volume")
    return [
        f"the volume driver {driver} is taken to be on every node; without it, tasks stay pending"
        for driver in dict.fromkeys(drivers)
        if driver not in (None, "", "local")
    ]


def model_json(scenario: Scenario, guesses: Sequence[Guess]) -> Json:
    """Return what the model leaves out, and the guesses of a run as `KEY=VALUE (REASON)`."""
    applies = {NO_REQUESTS: not scenario.cluster.gossip, OTHER_CALLS: bool(scenario.traffic)}
    return {
        "card": CARD,
        "engine": scenario.cluster.engine,
        "not_modelled": [one for one in NOT_MODELLED if applies.get(one, True)],
        "guessed_inputs": [str(guess) for guess in guesses],
    }
