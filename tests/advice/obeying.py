"""Plays a user who pastes each change that a hint orders, and then runs the scenario again."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from itertools import count
from random import Random
from typing import NamedTuple

import simswarm
from simswarm.audits.fixes.changes import deep_merge
from simswarm.files.yamltext import Document
from simswarm.report.wrapping import wrap_line
from tests.advice.scenarios import Scenario, add_further_release

MAX_ROUNDS = 4
_ORDER = re.compile(
    r"(?<=`)(?!unless_down)(?:\w+: [^`]+|traefik\.[\w.]+=true)(?=`)|named volume at /\w+"
)


class Outcome(NamedTuple):
    """The result of obeying the hints for one scenario."""

    hints: list[str]
    """The hints that were followed."""
    has_passed: bool
    violations: list[str]

    @property
    def is_repaired(self) -> bool:
        """True if the scenario has passed after at most three hints."""
        return self.has_passed and len(self.hints) <= 3


def obey_numbered_failures(
    generate: Callable[[Random], Scenario], first: int = 0
) -> Iterator[tuple[int, Scenario, Outcome]]:
    """Yield the number, the scenario and the outcome of each generated scenario that fails."""
    for number in count(first):
        scenario = generate(Random(number))
        run = simswarm.run(scenario)
        if run.verdict == "fail":
            yield number, scenario, obey(scenario, run)


def obey(scenario: Scenario, run: simswarm.Run) -> Outcome:
    """Follow the hints of a failed run until they order nothing more."""
    scenario = add_further_release(scenario)
    followed: list[str] = []
    applied: list[str] = []
    violations = list(_find_long_hints(run))
    for _ in range(MAX_ROUNDS):
        hints = [hint for hint in list_hints(run) if _ORDER.search(hint)]
        orders = [order for hint in hints for order in _ORDER.findall(hint)]
        if not orders:
            break
        violations += [f"repeated: {order}" for order in orders if order in applied]
        followed += hints
        applied += orders
        before = scenario
        for order in orders:
            scenario = apply_order(scenario, order)
        run = simswarm.run(scenario)
        violations += _find_long_hints(run)
        if harms := find_harms(run):
            harms -= find_harms(simswarm.run(before))
        violations += [f"{harm} after {orders}" for harm in sorted(harms)]
    return Outcome(followed, run.verdict == "pass", violations)


def list_hints(run: simswarm.Run) -> list[str]:
    """Return the messages of a run's hints."""
    return [remark.message for remark in run.remarks if remark.effect == "hint"]


def apply_order(scenario: Scenario, order: str) -> Scenario:
    """Return a copy of a scenario with the keys of one order for the service `web`."""
    if order.startswith("images:"):
        return deep_merge(scenario, Document(order, "hint").data)
    if order.startswith("named volume"):
        keys = {"volumes": [f"data:{order.split()[-1]}"]}
    elif order.startswith("traefik."):
        keys = {"deploy": {"labels": dict([order.split("=")])}}
    elif order.startswith(("healthcheck:", "stop_grace_period:")):
        keys = Document(order, "hint").data
    else:
        keys = {"deploy": Document(order, "hint").data}
    return deep_merge(scenario, {"stack": {"services": {"web": keys}}})


def find_harms(run: simswarm.Run) -> set[str]:
    """Return the kinds of damage in a run."""
    harms = set()
    if any(record.kind == "data.conflict" for record in run.trace):
        harms.add("two writers")
    if any(result.kind == "data_kept" and result.verdict == "fail" for result in run.expectations):
        harms.add("lost data")
    tasks = {record.get("task"): record for record in run.trace if record.kind == "task.state"}
    waiting = (task for task in tasks.values() if task.get("desired") in ("ready", "running"))
    if any(task.get("to") == "pending" for task in waiting):
        harms.add("a pending task")
    return harms


def _find_long_hints(run: simswarm.Run) -> Iterator[str]:
    for hint in list_hints(run):
        if len(wrap_line(f"  hint  {hint}", 100)) > 4:
            yield f"too long: {hint}"
