"""Hypothesis strategies that generate whole scenarios: a swarm, its services, changes and faults.

    @given(scenarios(managers=[3, 5], faults=[faults.crash, faults.partition], max_events=8))
    def test_nothing_is_lost(scenario):
        run = simulate(scenario)       # every invariant held, and the swarm converged in the end

A fault is drawn as (present or not, time slot, target, severity, duration), each with the harmless
choice first. Leaving one fault out doesn't move the others, and a failure shrinks to a short list
of events. At the end all faults are undone, and the swarm must converge.

Invariants:
    I1. Every generated scenario can run, and its text alone repeats the run.

Source: swarm testing (Groce et al., 2012): the kinds of faults are drawn first. Not here: services
and changes to them (`workload.py`), the time limit for convergence (`bound.py`), Hypothesis's
stateful tests (`machine.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import Any

from hypothesis import HealthCheck, settings
from hypothesis import strategies as st

from simswarm.experiments.api import run
from simswarm.experiments.testing.bound import settling_bound
from simswarm.experiments.testing.failures import save_if_test_fails
from simswarm.experiments.testing.workload import (
    SPANS,
    Chooser,
    Draw,
    Event,
    Kind,
    draw_services,
    final_updates,
    images,
    long_running,
    operation,
)
from simswarm.runner.results.run import Run
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import as_file
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.time import format_duration

SLOT = 500
"""Milliseconds; events happen at multiples of it."""
SLOTS = 120
settings.register_profile(
    "simswarm", deadline=None, print_blob=True, suppress_health_check=[HealthCheck.too_slow]
)


class Drawn:
    """A generated scenario. Its repr is its text, as short as possible."""

    def __init__(self, parts: dict[str, Any]) -> None:
        self.parts = parts

    @property
    def text(self) -> str:
        """The scenario's text, as in a file."""
        return as_file({"simswarm": 1, **self.parts})

    @property
    def events(self) -> list[Event]:
        """The scenario's events."""
        return list(self.parts.get("events", ()))

    @property
    def file_warnings(self) -> tuple[str, ...]:
        """No warnings: a drawn scenario names no files."""
        return ()

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return the scenario of a failed test (`failures.py`)."""
        return as_file({"simswarm": 1, **self.parts, "name": name})

    def __repr__(self) -> str:
        return "\n" + self.text


class Faults:
    """The kinds of faults; each is a function that draws an event. Calling the object returns a
    strategy.

    `faults.crash`, `faults.pause`, `faults.partition`, `faults.isolate`, `faults.link`.
    """

    @staticmethod
    def crash(choose: Chooser) -> Event:
        """Crash a node for some time."""
        lose = choose.among("nothing", "unsynced")
        return {"crash": {"target": choose.target(), "lose": lose}, "for": choose.span()}

    @staticmethod
    def pause(choose: Chooser) -> Event:
        """Pause a node's process for some time."""
        return {"pause": choose.target(), "for": choose.span()}

    @staticmethod
    def isolate(choose: Chooser) -> Event:
        """Cut off one node for some time."""
        return {"partition": [[choose.target()]], "for": choose.span()}

    @staticmethod
    def partition(choose: Chooser) -> Event:
        """Split the network into two parts for some time."""
        sides: list[list[str]] = [[], []]
        for node in choose.nodes:
            sides[choose.among(0, 1)].append(node)
        if not all(sides):
            return Faults.isolate(choose)
        return {"partition": sides, "for": choose.span()}

    @staticmethod
    def link(choose: Chooser) -> Event:
        """Make the links from one node to the others bad for some time."""
        bad: Event = {"from": choose.target(), "oneway": choose.among(False, True)}
        what = choose.among("latency", "loss")
        bad[what] = (
            choose.among("50ms", "400ms", "2s")
            if what == "latency"
            else choose.among("20%", "100%")
        )
        return {"link": bad, "for": choose.span()}

    @property
    def all(self) -> tuple[Kind, ...]:
        """Return all kinds."""
        return (self.crash, self.pause, self.isolate, self.partition, self.link)

    def __call__(
        self, nodes: Sequence[str], kinds: Sequence[Kind] = (), *, max_events: int = 8
    ) -> st.SearchStrategy[list[Event]]:
        """Return a strategy for lists of events.

        Args:
            nodes: the possible targets, besides the leader.
            kinds: the kinds of faults; default: all.
            max_events: the maximum number of faults.
        """
        return _events(tuple(nodes), tuple(kinds) or self.all, max_events)


faults = Faults()


@st.composite
def _events(
    draw: Draw, nodes: tuple[str, ...], kinds: tuple[Kind, ...], maximum: int
) -> list[Event]:
    exist = [kind for kind in kinds if draw(st.booleans())]
    return _draw_events(Chooser(draw, nodes), tuple(exist), maximum)


def _draw_events(choose: Chooser, kinds: tuple[Kind, ...], maximum: int) -> list[Event]:
    """Draw events of these kinds, each of them at some time or not at all."""
    if not kinds:
        return []
    found = []
    for _ in range(choose.number(0, maximum)):
        off = not choose.draw(st.booleans())
        slot, kind = choose.number(0, SLOTS), choose.among(*kinds)
        event = kind(choose)
        if not off:
            found.append((slot, event))
    found.sort(key=itemgetter(0))
    return [{"at": f"{slot * SLOT}ms", **event} for slot, event in found]


@st.composite
def scenarios(
    draw: Draw,
    *,
    managers: int | Sequence[int] = 3,
    workers: int | Sequence[int] = 2,
    faults: Sequence[Kind] = faults.all,
    max_events: int = 8,
    max_services: int = 2,
    operations: bool = True,
    settle: str | None = "bound",
    cluster: Mapping[str, Any] | None = None,
) -> Drawn:
    """Generate whole scenarios.

    Args:
        managers: The number of managers, or a list to choose from.
        workers: The number of workers, or a list to choose from.
        faults: The possible kinds of faults: `faults.crash`, …
        max_events: The maximum number of faults.
        max_services: The maximum number of services.
        operations: True to scale and update services and to drain nodes meanwhile.
        settle: The time in which the swarm must converge after all faults were undone. `bound`: as
            long as the scenario's own settings allow (`bound.py`); None: no expectation.
        cluster: Further settings for the scenario's `cluster`.
    """
    counts = [
        draw(st.sampled_from([choices] if isinstance(choices, int) else list(choices)))
        for choices in (managers, workers)
    ]
    nodes = tuple(
        f"{letter}{number}"
        for letter, count in zip("mw", counts, strict=True)
        for number in range(1, count + 1)
    )
    choose = Chooser(draw, nodes)
    services = draw_services(choose, max_services)
    events = draw(_events(nodes, tuple(faults), max_events))
    last: list[Event] = []
    if operations and long_running(services):
        done = _draw_events(choose, (partial(operation, services=services),), 4)
        last = final_updates(services, done)
        events += done
    parts: dict[str, Any] = {
        "name": "drawn",
        "seed": choose.number(0, (1 << 32) - 1),
        "cluster": {"managers": counts[0], "workers": counts[1], **(cluster or {})},
    }
    if services:
        parts["stack"] = {"services": services}
    if behaviour := images(services, events):
        parts["images"] = behaviour
    return Drawn(_with_recovery(parts, events, last, settle))


def _with_recovery(
    parts: dict[str, Any], events: list[Event], last: list[Event], settle: str | None
) -> dict[str, Any]:
    """Return the scenario with its events in order, the end of all faults, and the expectations
    after it."""
    expected: dict[str, Any] = {"within": settle}
    if settle is not None and events:
        end = f"{SLOTS * SLOT + 1000 * max(SPANS)}ms"
        events = [*events, {"id": "healed", "at": end, "heal": "all"}]
        events += [{"at": end, **event} for event in last]
        expected = {"after": "healed", **expected}
    if events:
        parts = {**parts, "events": events}
    if settle == "bound":
        bound = settling_bound(load_scenario(as_file({"simswarm": 1, **parts})))
        expected["within"] = format_duration(bound)
    if settle is not None:
        # without services there is nothing to converge
        kind, name = "converged", "it converges"
        if "stack" not in parts:
            kind, name = "leader_elected", "it has a leader"
        name += " once healed" if events else ""
        parts = {**parts, "expect": [{"name": name, kind: expected}]}
    return parts


def simulate(
    scenario: Drawn | Scenario | str | Path, seed: int | None = None, *, check: bool = True
) -> Run:
    """Run a scenario in a test.

    Args:
        scenario: a generated scenario, a file, a text, or a scenario that was read before.
        seed: replaces the scenario's own seed.
        check: True to require that every invariant and every expectation holds.

    Raises:
        AssertionError: an invariant or expectation did not hold; the message says which.
    """
    if isinstance(scenario, Drawn):
        save_if_test_fails(scenario)
        done = run(scenario.text, seed, shares_objects=False)
    else:
        done = run(scenario, seed, shares_objects=False)
        save_if_test_fails(_FinishedRun(done))
    if check:
        wrong = broken(done)
        assert not wrong, "\n".join([f"verdict: {done.verdict}", *wrong])
    return done


class _FinishedRun:
    """A run of a scenario that was not generated."""

    def __init__(self, done: Run) -> None:
        self._done = done
        self.file_warnings = tuple(done.scenario.origin.file_warnings)

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return the scenario of a failed test (`failures.py`)."""
        return self._done.lock()


def broken(done: Run) -> list[str]:
    """Describe what did not hold in a run."""
    wrong = [
        f"{invariant.name}: {violation}"
        for invariant in done.invariants
        for violation in invariant.violations
    ]
    wrong += [
        f"{expectation.name}: {expectation.message}"
        for expectation in done.expectations
        if expectation.verdict == "fail"
    ]
    return wrong
