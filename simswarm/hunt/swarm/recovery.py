"""Checks that a swarm recovers after the last fault, with ordinary expectations.

    a scenario that has passed ──> the same events, then time to recover ──> a leader, `converged`,
                                                                             `availability`

The check is a second run, because a longer first run would change the meaning of the scenario's own
expectations, such as `at_end`. If it fails, its scenario is a counterexample like any other.

A hunt requires only the expectations that the scenario meets without random faults. For example, a
service that crashes in a loop never converges, and that is no finding. The other services must
then converge individually.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any, NamedTuple

from simswarm.hunt.swarm.failures import RunOutcome, run_scenario
from simswarm.hunt.swarm.simplifications import select_events_until
from simswarm.scenario.grammar.targets import Named
from simswarm.scenario.model import Event, Expectation, Scenario, actions
from simswarm.scenario.model.traffic import list_flow_names
from simswarm.swarm.base.time import MINUTE, SECOND, Duration, Instant, format_duration
from simswarm.swarm.model.defaults import UPDATE_MONITOR

LEADER = "a leader after the faults"
CONVERGED = "converged after the faults"
LIMIT: Duration = 6 * MINUTE
"""The time that a swarm gets to recover. It exceeds Swarm's longest retry interval, which is the
allocator's 5 minutes."""
FAULT_FREE_LIMIT: Duration = LIMIT // 2
"""The time that it gets without random faults. It is shorter, so that a stack that is merely slow
doesn't miss `LIMIT` by chance."""
EARLY_DELAYS = (5 * SECOND, MINUTE)
"""Requests are first checked after these delays, because simulating all of `LIMIT` is slow."""
REQUEST_WINDOW: Duration = 10 * SECOND
"""The time during which all requests must succeed; longer for a flow with a very low rate."""


class Recovery(NamedTuple):
    """A run that checks recovery."""

    scenario: Scenario
    outcome: RunOutcome

    @property
    def verdicts(self) -> dict[str, str]:
        """The verdict of each expectation, by name."""
        results = self.outcome.run.expectations if self.outcome.run else ()
        return {result.name: result.verdict for result in results}


def find_end_of_first_deploy(scenario: Scenario) -> Instant:
    """Return the time from which all services that can start are stable, if no event fires."""
    if scenario.begin is not None or not scenario.services:
        return 0
    within = format_duration(FAULT_FREE_LIMIT)
    expect = tuple(
        Expectation.model_validate({"converged": {"service": service.name, "within": within}})
        for service in scenario.services
    )
    changes = {"events": (), "nemesis": None, "expect": expect}
    run = run_scenario(scenario.model_copy(update=changes)).run
    passed = (result for result in (run.expectations if run else ()) if result.verdict == "pass")
    times = ((result.at_ns or 0) + UPDATE_MONITOR for result in passed)
    return max((at for at in times if scenario.until is None or at < scenario.until), default=0)


def find_requirements(scenario: Scenario, outcome: RunOutcome) -> dict[str, str]:
    """Return the name of each expectation of recovery, with the reason why it fails or else "".

    Args:
        scenario: The scenario without random faults.
        outcome: The result of its run.
    """
    services = outcome.services
    candidates = _build_expectations(scenario, services, outcome.at, 0, FAULT_FREE_LIMIT)
    names = [entry["name"] for entry in candidates if services or "converged" not in entry]
    if outcome.failure is not None:  # A violated invariant is a finding, and proves nothing here.
        return dict.fromkeys(names, "")
    reasons: dict[str, str] = {}
    scenario = spell_out_turns(scenario, outcome)
    for delay in (*EARLY_DELAYS, FAULT_FREE_LIMIT):
        recovery = _run_recovery(scenario, services, outcome.at, names, delay, FAULT_FREE_LIMIT)
        reasons |= dict.fromkeys(names, "the run broke off")
        for result in recovery.outcome.run.expectations if recovery.outcome.run else ():
            reasons[result.name] = "" if result.verdict == "pass" else result.message
        names = _list_failed_flows(recovery)
        if not names:
            break
    # Either all services converge together, or each service is a requirement of its own.
    redundant = map(_name_convergence, services) if reasons.get(CONVERGED) == "" else [CONVERGED]
    for name in redundant:
        reasons.pop(name, None)
    return reasons


def spell_out_turns(scenario: Scenario, outcome: RunOutcome) -> Scenario:
    """Return a scenario with the crashes that its `each(…)` has caused in a run, as fixed events.

    With the expectations of recovery, the turns would have other nodes and times.
    """
    events = list(scenario.events)
    for number, turns in outcome.run._turns.items() if outcome.run else ():
        event = events[number]
        assert event.crash is not None
        crashes = [
            event.model_copy(
                update={
                    "id": None if index else event.id,
                    "at": turn.at,
                    "after": None,
                    "when": None,
                    "crash": event.crash.model_copy(update={"target": (Named(turn.node),)}),
                }
            )
            for index, turn in enumerate(turns)
        ]
        if crashes:  # Random targets depend on the index of their event, so none may move.
            events[number] = crashes[0]
            events += crashes[1:]
    return scenario.model_copy(update={"events": tuple(events)})


def check_recovery(
    scenario: Scenario, end: Instant, required: Collection[str], services: Collection[str] = ()
) -> Recovery:
    """Run a scenario past its end, and return the run that decides whether the swarm recovers.

    Args:
        scenario: The scenario with its random faults, from `spell_out_turns`.
        end: The time at which its own run ended, in nanoseconds.
        required: The names of the expectations to check, from `find_requirements`.
        services: The services of its own run. A fault may have prevented the creation of others.
    """
    for delay in (*EARLY_DELAYS, LIMIT):
        recovery = _run_recovery(scenario, services, end, required, delay, LIMIT)
        failures = recovery.outcome.failures
        if not failures or len(failures) > len(_list_failed_flows(recovery)):
            break
    return recovery


def _list_failed_flows(recovery: Recovery) -> list[str]:
    """Return the names of the failed expectations about requests, which may yet pass later."""
    results = recovery.outcome.run.expectations if recovery.outcome.run else ()
    failed = (result for result in results if result.verdict == "fail" and not result.unrecoverable)
    return [result.name for result in failed if result.kind == "availability"]


def _run_recovery(
    scenario: Scenario,
    services: Collection[str],
    end: Instant,
    names: Collection[str],
    delay: Duration,
    limit: Duration,
) -> Recovery:
    """Run the events up to `end`, with the named expectations instead of the scenario's own."""
    candidates = _build_expectations(scenario, services, end, delay, limit)
    expect = (Expectation.model_validate(entry) for entry in candidates if entry["name"] in names)
    due = select_events_until(end, scenario.events)
    events = (_stop_repeating(event, end) for event in due if not is_permanent_damage(event))
    changes = {"until": None, "events": tuple(events), "expect": tuple(expect)}
    longer = scenario.model_copy(update=changes)
    return Recovery(longer, run_scenario(longer))


def is_permanent_damage(event: Event) -> bool:
    """Return True for a random fault that never ends: no stack can get a destroyed disk back."""
    match event.action:
        case actions.Crash(lose="disk"):
            return event.is_generated
        case actions.DiskFault(corrupt=share) if share:
            return event.is_generated
    return False


def _stop_repeating(event: Event, end: Instant) -> Event:
    every = event.every
    if every is None or (every.until is not None and every.until <= end):
        return event
    return event.model_copy(update={"every": every.model_copy(update={"until": end})})


def _name_convergence(service: str) -> str:
    return f"{service} {CONVERGED}"


def _build_expectations(
    scenario: Scenario, services: Collection[str], end: Instant, delay: Duration, limit: Duration
) -> list[dict[str, Any]]:
    """Return all expectations of recovery, in the format of a scenario file.

    The swarm must converge within `limit` after `end`, and requests must succeed after `delay`.
    """
    deadline = {"after": format_duration(end), "within": format_duration(limit)}
    entries: list[dict[str, Any]] = [
        {"name": LEADER, "eventually": "raft.leader != ''", **deadline},
        {"name": CONVERGED, "converged": deadline},
    ]
    entries += [
        {"name": _name_convergence(name), "converged": {"service": name, **deadline}}
        for name in services
    ]
    start = end + delay
    for name, flow in zip(list_flow_names(scenario.traffic), scenario.traffic, strict=True):
        length = max(REQUEST_WINDOW, 2 * flow.rate.interval)
        window = f"{format_duration(start)}..{format_duration(start + length)}"
        limits = {"flow": name, "failed_requests": 0, "during": window}
        entries.append({"name": f"{name} succeeds after the faults", "availability": limits})
    return entries
