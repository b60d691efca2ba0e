"""Makes a scenario smaller while it still fails in the same way.

    expect    remove the expectations that hold
    end       end the run at the violation, and remove later events
    windows   extend expectations to the end of the run, so that they need no event
    events    remove halves, quarters, … and single events, as long as one can be removed
    the rest  remove every possible key and item of nodes, services, settings and faults; try
              fewer nodes and replicas, round times, crashes that lose nothing

Invariants:
    I1. Every accepted scenario was read from its text, and fails like the first one, so that
        `simswarm run` repeats the failure.
    I2. If the first one left a majority of the managers healthy, so does every other one: a swarm
        without a quorum easily fails for another reason.
    I3. An expectation that failed still holds without the faults. It may fail for many reasons,
        such as a missing service, and only the faults are wanted. Faults are the drawn ones
        (`fault-3`, `nemesis-2`) if there are any, else all of the file's; these become notes, so
        that events that refer to them still have their time.

Not here: the search itself (`hunt/shrinker.py`), managers alone
(`hunt/raft/simplifications.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from operator import attrgetter
from typing import Any, TypeAlias

from simswarm.hunt.shrinker import BUDGET, Items, Shrinker
from simswarm.hunt.swarm.failures import Failure, RunOutcome, run_scenario
from simswarm.runner.faults.budget import keeps_quorum
from simswarm.scenario.grammar.durations import duration
from simswarm.scenario.grammar.moments import AfterEvent, At, AtEnd, Between
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import as_file, written
from simswarm.scenario.model import Event, Expectation, Scenario
from simswarm.scenario.model.event import Every, select_verbs
from simswarm.scenario.model.expect import expectation_names
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.time import MILLISECOND, SECOND, Instant, format_duration

DRAWN = re.compile(r"(fault|nemesis)-[0-9]+[a-z]?")
FAULTS = select_verbs(lambda action: action.is_fault)


def is_drawn(event: Event) -> bool:
    """True if an event was generated, not written by the scenario's author; its id shows it."""
    return event.id is not None and DRAWN.fullmatch(event.id) is not None


class Control:
    """Checks that a scenario passes without its faults."""

    def __init__(self, scenario: Scenario, failure: Failure) -> None:
        self._failure = failure
        self._known: dict[str, bool] = {}
        self._drawn_alone = any(is_drawn(event) for event in scenario.events)
        self.needs_faults = True
        """True if the failure needs the faults."""
        if failure.kind == "expectation":
            self.needs_faults = self.holds(scenario)

    def holds(self, scenario: Scenario) -> bool:
        """Return True if the failed expectation holds without the faults."""
        if self._failure.kind != "expectation":
            return True
        try:
            text = written(self._without_faults(scenario))
            if text not in self._known:
                outcome = run_scenario(load_locked(text))
                self._known[text] = not outcome.fails_like(self._failure)
        except SimswarmError:
            return False
        return self._known[text]

    def _without_faults(self, scenario: Scenario) -> Scenario:
        if self._drawn_alone:
            events = tuple(event for event in scenario.events if not is_drawn(event))
        else:
            events = tuple(_as_note(event) for event in scenario.events)
        return scenario.model_copy(update={"events": events})


def _as_note(event: Event) -> Event:
    if event.verb not in FAULTS:
        return event
    data = event.model_dump(exclude_none=True, exclude_defaults=True)
    del data[event.verb]
    data.pop("for", None)
    return Event.model_validate({**data, "note": f"no {event.verb}"})


ScenarioShrinker: TypeAlias = Shrinker[Scenario, RunOutcome]


def scenario_shrinker(
    scenario: Scenario,
    outcome: RunOutcome,
    *,
    budget: int = BUDGET,
    on_best: Callable[[Scenario, RunOutcome, int], None] | None = None,
) -> ScenarioShrinker:
    """Return a shrinker for a failing scenario; `outcome` is the result of its run."""
    assert outcome.failure is not None, "only a failing run can be shrunk"
    passes = _Passes(outcome.failure, Control(scenario, outcome.failure))
    with_quorum = keeps_quorum(scenario)
    return Shrinker(
        scenario.model_copy(update={"expect": _named(scenario.expect)}),
        outcome,
        EVENTS,
        # expectations first: they keep the events that they name, and make the run long
        (
            passes.drop_expectations,
            passes.end_early,
            passes.open_windows,
            Shrinker.leave_out,
            passes.simplify,
        ),
        passes.play,
        allowed=lambda smaller: not with_quorum or keeps_quorum(smaller),
        budget=budget,
        on_best=on_best,
    )


class _Passes:
    """Ways to simplify a scenario that has a certain failure."""

    def __init__(self, failure: Failure, control: Control) -> None:
        self._failure = failure
        self._control = control

    def play(self, scenario: Scenario) -> tuple[Scenario, RunOutcome] | None:
        """Return the scenario as read from its text, and its result, if it fails alike."""
        try:
            read = load_locked(written(scenario))
            found = run_scenario(read)
        except SimswarmError:
            return None
        if not found.fails_like(self._failure):
            return None
        if self._control.needs_faults and not self._control.holds(read):
            return None
        return read, found

    def end_early(self, shrinker: ScenarioShrinker) -> None:
        at = shrinker.result.like(self._failure).at
        if at is None or self._failure.kind == "bug":
            return
        at = min(at, shrinker.result.scenario_end)  # the settling phase follows any end
        at = max(0, at)  # An invariant may be violated while `begin: converged` waits.
        for end in (-(-at // SECOND) * SECOND, -(-(at + 1) // (10 * MILLISECOND)) * 10_000_000):
            best = shrinker.best
            if best.until is None or end < best.until:
                kept = tuple(_fired_by(end, best.events))
                changes = {"until": end, "events": kept, "expect": self._failed(best)}
                if shrinker.attempt(best.model_copy(update=changes)):
                    return
                if shrinker.attempt(best.model_copy(update={"until": end})):
                    return

    def open_windows(self, shrinker: ScenarioShrinker) -> None:
        """Let expectations hold to the end: an event that ends a window may never fire."""
        if shrinker.result.like(self._failure).at is None:
            return
        for position, expectation in enumerate(shrinker.best.expect):
            longer = with_open_window(expectation)
            if longer is not None:
                expect = shrinker.best.expect
                _expecting(shrinker, (*expect[:position], longer, *expect[position + 1 :]))

    def drop_expectations(self, shrinker: ScenarioShrinker) -> None:
        if _expecting(shrinker, self._failed(shrinker.best)):
            return
        for position in reversed(range(len(shrinker.best.expect))):
            expect = shrinker.best.expect
            _expecting(shrinker, (*expect[:position], *expect[position + 1 :]))

    def simplify(self, shrinker: ScenarioShrinker) -> None:
        """Try simpler forms of every part of the file. A rejected form isn't tried again; an
        accepted one is the base of the next."""
        refused = 0
        while data := next(islice(self._simpler(shrinker.best), refused, None), None):
            if shrinker.is_over:
                return
            try:
                refused += not shrinker.attempt(load_locked(as_file(data)))
            except SimswarmError:
                refused += 1

    def _simpler(self, scenario: Scenario) -> Iterator[dict[str, Any]]:
        data = scenario.model_dump(exclude_none=True, exclude_defaults=True)
        cluster = scenario.cluster
        counts = {"managers": cluster.managers, "workers": cluster.workers}
        data["cluster"] = counts | data.get("cluster", {})
        if scenario.assumed:  # Shrinking changes the counts, so they are no longer assumptions.
            keys = [f"cluster.{role}" for role in counts]
            data["x-assumed"] = [entry for entry in data["x-assumed"] if entry["key"] not in keys]
        if self._control.needs_faults:
            return simpler(data)
        return (
            {**data, "events": variant} for variant in simpler(data.get("events", ()), "events")
        )

    def _failed(self, scenario: Scenario) -> tuple[Expectation, ...]:
        """Return the expectations that belong to this failure; none if an invariant was
        violated."""
        if self._failure.kind != "expectation":
            return ()
        expected = scenario.expect
        names = expectation_names(expected)
        return tuple(
            expectation
            for expectation, name in zip(expected, names, strict=True)
            if name == self._failure.name
        )


def _expecting(shrinker: ScenarioShrinker, expect: tuple[Expectation, ...]) -> bool:
    return shrinker.attempt(shrinker.best.model_copy(update={"expect": expect}))


def _named(expectations: Sequence[Expectation]) -> tuple[Expectation, ...]:
    """Write down the names that would change if other expectations were left out."""
    names = expectation_names(expectations)
    return tuple(
        expectation
        if expectation_names([expectation]) == (name,)
        else expectation.model_copy(update={"name": name})
        for expectation, name in zip(expectations, names, strict=True)
    )


def _with_events(scenario: Scenario, events: Sequence[Event]) -> Scenario:
    return scenario.model_copy(update={"events": tuple(events)})


EVENTS: Items[Scenario] = Items(attrgetter("events"), _with_events)


def _fired_by(end: Instant, events: Sequence[Event]) -> list[Event]:
    """Return the events that may have fired by this time. Events that wait for later ones are left
    out."""
    named = {event.id: event for event in events if event.id is not None}

    def earliest(event: Event) -> Instant:
        match event.trigger:
            case At(at):
                return at
            case Every(start=start):
                return start
            case AfterEvent(id, delay) if id in named:
                return earliest(named[id]) + delay
        return 0

    return [event for event in events if earliest(event) <= end]


ROUND = (60 * SECOND, 10 * SECOND, 5 * SECOND, SECOND, 100 * MILLISECOND)
_KEPT = (
    *("simswarm", "name", "seed", "begin", "until", "events", "expect", "x-mutant"),
    *("cluster", "managers", "workers", "target", "from", "to"),
)
"""Keys that are never left out."""
_SIMPLER = {"leader": ("m1",), "disk": ("nothing", "unsynced"), "unsynced": ("nothing",)}
"""Simpler values for targets and for `lose`."""


def simpler(part: Any, key: str = "") -> Iterator[Any]:
    """Yield simpler forms of a part of a scenario's file, the simplest first."""
    match part:
        case dict() if key == "events":
            for name in [name for name in part if name in ("at", "for", *FAULTS)]:
                yield from ({**part, name: variant} for variant in simpler(part[name], name))
        case dict():
            if key == "cluster" and part.get("network") != "perfect":
                yield {**part, "network": "perfect"}
            if key == "crash" and "lose" not in part:
                yield {**part, "lose": "nothing"}
            for name in part:
                if name not in _KEPT:
                    yield {other: value for other, value in part.items() if other != name}
            for name, value in part.items():
                if name != "expect":
                    yield from ({**part, name: variant} for variant in simpler(value, name))
        case list() | tuple():
            for at, item in enumerate(part):
                if len(part) > 1 and key != "events":
                    yield [*part[:at], *part[at + 1 :]]
                yield from (
                    [*part[:at], variant, *part[at + 1 :]] for variant in simpler(item, key)
                )
        case int() if key in ("managers", "workers", "replicas"):
            yield from dict.fromkeys(n for n in (0, 1, 2, part // 2, part - 1) if 0 <= n < part)
        case str() if key in ("at", "for"):
            span = duration(part)
            cuts = (span // unit * unit for unit in ROUND if span % unit)
            yield from (format_duration(cut) for cut in cuts if cut or key == "at")
        case str():
            yield from _SIMPLER.get(part, ())


def with_open_window(expectation: Expectation) -> Expectation | None:
    """Return the expectation with a window to the end of the run; None if no event ends it."""
    typed = getattr(expectation, expectation.kind)
    holder = expectation if expectation.during is not None else typed
    window = getattr(holder, "during", None)
    if not isinstance(window, Between) or not isinstance(window.end, AfterEvent):
        return None
    changes: dict[str, Any] = {"during": Between(window.start, AtEnd())}
    if holder is typed:
        changes = {expectation.kind: typed.model_copy(update=changes)}
    (name,) = expectation_names([expectation])
    return expectation.model_copy(update={"name": name, **changes})
