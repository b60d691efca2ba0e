"""Hypothesis strategies that generate whole scenarios: a swarm, its services, changes and faults.

    @given(scenarios(managers=[3, 5], faults=[faults.crash, faults.partition], max_events=8))
    def test_nothing_is_lost(scenario):
        run = simulate(scenario)       # every invariant held, and the swarm converged in the end

At the end all faults are undone, and the swarm must converge.

Invariants:
    I1. Every generated scenario can run, and its text alone repeats the run.

Not here: faults (`drawn_faults.py`), services and changes to them (`workload.py`), the time limit
for convergence (`bound.py`), Hypothesis's stateful tests (`machine.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from hypothesis import strategies as st

from simswarm.api import run
from simswarm.files.problems import errors_at
from simswarm.runner.faults.dice import Dice
from simswarm.runner.faults.forms import EventData, drain_node, force_update, rescale
from simswarm.runner.results.run import Run
from simswarm.scenario.loading.load import load_data, load_scenario
from simswarm.scenario.loading.write import as_file
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import format_duration
from simswarm.swarm.model.defaults import UPDATE_MONITOR
from simswarm.swarm.model.specs import Global
from simswarm.testing.arguments import stack_setting
from simswarm.testing.bound import longest_life, settling_bound
from simswarm.testing.drawn_faults import (
    END,
    DrawnNumbers,
    Kind,
    check_event_counts,
    checked,
    default_kinds,
    timed_events,
)
from simswarm.testing.failures import CheckFailed, save_if_test_fails
from simswarm.testing.workload import (
    final_commands,
    generated_services,
    images,
    long_running,
    operation,
    without_endless_updates,
)

MAX_OPERATIONS = 4
ZONES = ("a", "b", "c")


class Drawn:
    """A generated scenario. Its repr is its text, as short as possible."""

    def __init__(self, parts: dict[str, Any], file_warnings: Sequence[str] = ()) -> None:
        self.parts = parts
        self.file_warnings = tuple(file_warnings)
        """Warnings of the private files that the stack has named."""

    @property
    def text(self) -> str:
        """The scenario's text, as in a file."""
        return as_file({"simswarm": 1, **self.parts})

    @property
    def events(self) -> list[EventData]:
        """The scenario's events."""
        return list(self.parts.get("events", ()))

    def scenario_text(self, name: str, folder: Path) -> str:
        """Return the scenario of a failed test (`failures.py`)."""
        return as_file({"simswarm": 1, **self.parts, "name": name})

    def __repr__(self) -> str:
        return "\n" + self.text


@dataclass(frozen=True)
class _Space:
    """The arguments of `scenarios`, checked."""

    managers: tuple[int, ...]
    workers: tuple[int, ...]
    kinds: tuple[Kind, ...]
    min_events: int
    max_events: int
    max_services: int
    operations: bool
    settle: str | None
    cluster: Mapping[str, Any]
    given: Mapping[str, Any]
    """The test's own `stack`, `env` and `images`, with the content of all files."""
    file_warnings: tuple[str, ...]


def scenarios(
    *,
    managers: int | Sequence[int] = 3,
    workers: int | Sequence[int] = 2,
    faults: Sequence[Kind] | None = None,
    min_events: int = 1,
    max_events: int = 8,
    max_services: int = 2,
    operations: bool = True,
    settle: str | None = "bound",
    cluster: Mapping[str, Any] | None = None,
    stack: str | Path | Mapping[str, Any] | None = None,
    env: Mapping[str, Any] | None = None,
    images: Mapping[str, Any] | None = None,
) -> st.SearchStrategy[Drawn]:
    """Return a strategy for whole scenarios.

    Args:
        managers: The number of managers, or a list to choose from.
        workers: The number of workers, or a list to choose from.
        faults: The possible kinds of faults: `faults.crash`, … Default: all, but `operate` only
            with `operations`, and `disk_loss` only without `stack`.
        min_events: The minimum number of faults; 0 allows scenarios without any. An operator's
            commands count only if `faults.operate` is the only kind.
        max_events: The maximum number of faults; some consist of several events.
        max_services: The maximum number of generated services.
        operations: True to scale and update services and to drain nodes meanwhile.
        settle: The time in which the swarm must converge after all faults were undone. `bound`: as
            long as the scenario's own settings allow (`bound.py`); None: no expectation.
        cluster: Further settings for the scenario's `cluster`.
        stack: A stack file, relative to the current folder, or its content as a mapping. It is
            deployed instead of generated services.
        env: The variables of the stack file.
        images: How images behave, as in a scenario.

    Raises:
        ScenarioError: the stack or a setting is wrong.
        InvalidSpec: `faults` isn't a list of kinds, or `min_events` or `max_events` is wrong.
    """
    managers, workers = ((n,) if isinstance(n, int) else tuple(n) for n in (managers, workers))
    if faults is None:
        faults = default_kinds(operate=operations, disk_loss=stack is None)
    check_event_counts(min_events, max_events, faults)
    own = {"stack": stack_setting(stack), "env": env, "images": images}
    own = {key: value for key, value in own.items() if value is not None}
    smallest = {"managers": min(managers), "workers": min(workers), **(cluster or {})}
    with errors_at("scenarios()"):
        read = load_scenario("simswarm: 1\nname: drawn\n", {"cluster": smallest, **own})
    if stack is not None and not read.services:
        raise ScenarioError("scenarios(): the stack has no services, so nothing would be tested")
    written = read.model_dump(exclude_none=True, exclude_defaults=True)
    space = _Space(
        managers=managers,
        workers=workers,
        kinds=checked(faults),
        min_events=min_events,
        max_events=max_events,
        max_services=max_services if stack is None else 0,
        operations=operations,
        settle=settle,
        cluster=cluster or {},
        given={key: written[key] for key in own if key in written},
        file_warnings=tuple(read.origin.file_warnings),
    )
    return _scenarios(space)


@st.composite
def _scenarios(draw: st.DrawFn, space: _Space) -> Drawn:
    dice = Dice(DrawnNumbers(draw))
    cluster = {"managers": dice.choice(space.managers), "workers": dice.choice(space.workers)}
    parts: dict[str, Any] = {
        "name": "drawn",
        "seed": dice.number(0, (1 << 32) - 1),
        "cluster": {**cluster, **space.cluster},
        **space.given,
    }
    if not space.cluster and "stack" not in parts and dice.number(0, 1):
        parts["cluster"]["zones"] = list(ZONES)
    if services := draw(generated_services(space.max_services)):
        parts["stack"] = {"services": services}
    calm = load_data({"simswarm": 1, **parts})
    events = draw(timed_events(calm, space.kinds, space.max_events, minimum=space.min_events))
    if space.operations and "stack" in space.given:
        changes = Kind("operations", (rescale, force_update, drain_node))
        events += draw(timed_events(calm, [changes], MAX_OPERATIONS))
    elif space.operations and long_running(services):
        changes = Kind("operations", (partial(operation, services=services),))
        events += draw(timed_events(calm, [changes], MAX_OPERATIONS))
    events = without_endless_updates(events)
    if behaviour := images(services, events):
        parts["images"] = behaviour | parts.get("images", {})
    last = final_commands(calm.services, events)
    parts = _with_recovery(parts, events, last, space.settle)
    if "stack" in space.given and space.settle is not None:
        parts["expect"] = _for_own_stack(calm, *parts["expect"])
    return Drawn(parts, space.file_warnings)


def _for_own_stack(calm: Scenario, converges: dict[str, Any]) -> list[dict[str, Any]]:
    """Return expectations that also fail for a container that keeps exiting, and for a global
    service without a node: both look converged for a while."""
    if life := longest_life(calm):
        stable = format_duration(life + UPDATE_MONITOR)
        converges = {**converges, "converged": {**converges["converged"], "stable": stable}}
    names = [service.name for service in calm.services if isinstance(service.mode, Global)]
    return [
        converges,
        *({"name": f"{name} runs", "at_end": f"services['{name}'].running > 0"} for name in names),
    ]


def _with_recovery(
    parts: dict[str, Any], events: list[EventData], last: list[EventData], settle: str | None
) -> dict[str, Any]:
    """Return the scenario with its events in order, the end of all faults, and the expectations
    after it."""
    expected: dict[str, Any] = {"within": settle}
    # A fault can break a command, or take away the target of another fault.
    events = [{**event, "may_fail": True} for event in events]
    if settle is not None and events:
        end = format_duration(END)
        events = [*events, {"id": "healed", "at": end, "heal": "all"}]
        events += [{"at": end, **event, "may_fail": True} for event in last]
        expected = {"after": "healed", **expected}
    if events:
        parts = {**parts, "events": events}
    if settle == "bound":
        bound = settling_bound(load_data({"simswarm": 1, **parts}))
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
        AssertionError: an invariant or expectation did not hold, or an event without `may_fail`
            did not take effect; the message says which. Unless the scenario is generated, an
            undecided expectation counts too.
    """
    if isinstance(scenario, Drawn):
        save_if_test_fails(scenario)
        done = run(scenario.text, seed, shares_objects=False)
    else:
        done = run(scenario, seed, shares_objects=False)
        save_if_test_fails(_FinishedRun(done))
    wrong = broken(done)
    if not isinstance(scenario, Drawn):  # random faults may leave no way to recover
        undecided = (result for result in done.expectations if result.verdict == "undecided")
        wrong += [f"{result.name}: {result.message}" for result in undecided]
    if check and wrong:
        guesses = [f"guess: {line}" for line in done.guess_lines()]
        raise CheckFailed("\n".join([f"verdict: {done.verdict}", *wrong, *guesses]))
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
    return wrong + [f"{premise.name}: {premise.advice}" for premise in done.unmet_premises]
