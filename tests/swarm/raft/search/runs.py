"""Plays the run of a seed, searches many seeds, and shrinks a failure."""

from __future__ import annotations

import traceback
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from random import Random

from simswarm.hunt.raft.watchdog import REPEAT_AFTER, interrupt_periodically
from simswarm.hunt.shrinker import BUDGET, Items, Shrinker
from tests.swarm.raft.search import events
from tests.swarm.raft.search.events import Event, Weights
from tests.swarm.raft.search.group import Group
from tests.swarm.raft.search.liveness_laws import check_liveness
from tests.swarm.raft.search.report import describe_run
from tests.swarm.raft.search.settings import Settings, draw_settings
from tests.swarm.raft.search.violation import Violation

COMMAND = "python -m tests.swarm.raft.search"
CPU_LIMIT = 2.0
"""The CPU seconds that count as an endless loop within Raft; a run takes about 0.01 s.

Windows has no timer for CPU time, so a loop must be interrupted by hand there.
"""
TERMINATION = "every call returns"
TERMINATION_BUDGET = 8
"""The runs with which an endless loop is shrunk. Each of them may take `CPU_LIMIT`."""


@dataclass(frozen=True)
class Plan:
    """Everything that determines a run."""

    seed: int
    settings: Settings
    weights: Weights
    events: tuple[Event, ...]


@dataclass(frozen=True)
class Failure:
    """A run that has violated a law, and its group at that moment."""

    plan: Plan
    group: Group
    law: str
    details: str = ""
    """The message of a broken step rule, or the traceback of an exception or an interruption."""

    def __str__(self) -> str:
        parts = [f"Violated law: {self.law}", describe_run(self.group)]
        if self.details:
            parts.append(self.details.rstrip())
        parts.append(f"Repeat with: {COMMAND} --seed {self.plan.seed} --seconds 0")
        return "\n".join(parts)


def generate_seeds(seed: int) -> Iterator[int]:
    """Yield the seed itself, so that it repeats a failure, and then seeds that derive from it."""
    yield seed
    random = Random(seed)
    while True:
        yield random.getrandbits(40)


def draw_plan(seed: int) -> Plan:
    random = Random(f"{seed}/plan")
    settings = draw_settings(random)
    weights = events.draw_weights(random)
    count = random.choice((10, 20, 40, 60))
    return Plan(seed, settings, weights, events.draw_events(random, weights, count))


def play(plan: Plan, group: Group) -> None:
    """Play a plan on a new group, and raise `Violation` if a law doesn't hold."""
    events.start(group)
    for event in plan.events:
        events.play(group, event)
    # With a seed of their own, the probes stay the same when events are removed.
    group.random = Random(f"{plan.seed}/liveness")
    check_liveness(group, plan.weights)


def run(plan: Plan) -> Failure | None:
    """Play a plan, and return its failure, which may also be an exception or an endless loop."""
    group = Group(plan.settings, plan.seed)
    try:
        with interrupt_periodically(_raise_timeout, CPU_LIMIT, REPEAT_AFTER):
            play(plan, group)
    except Violation as violation:
        return Failure(plan, group, str(violation), str(violation.__cause__ or ""))
    except TimeoutError:
        return Failure(plan, group, TERMINATION, traceback.format_exc())
    except Exception as error:
        function = traceback.extract_tb(error.__traceback__)[-1].name
        law = f"no call raises an exception ({type(error).__name__} in {function})"
        return Failure(plan, group, law, traceback.format_exc())
    return None


def _raise_timeout() -> None:
    raise TimeoutError(f"the run took more than {CPU_LIMIT} CPU seconds")


def find_failure(seeds: Iterable[int]) -> Failure | None:
    """Return the failure of the first seed that has one."""
    for seed in seeds:
        if failure := run(draw_plan(seed)):
            return failure
    return None


def shrink(failure: Failure) -> Failure:
    """Remove events for as long as the run violates the same law."""

    def reproduce(plan: Plan) -> tuple[Plan, Failure] | None:
        result = run(plan)
        return (plan, result) if result and result.law == failure.law else None

    shrinker: Shrinker[Plan, Failure] = Shrinker(
        best=failure.plan,
        result=failure,
        items=Items(lambda plan: plan.events, lambda plan, kept: replace(plan, events=tuple(kept))),
        passes=[Shrinker.remove_items],
        play=reproduce,
        allowed=lambda plan: True,
        budget=TERMINATION_BUDGET if failure.law == TERMINATION else BUDGET,
    )
    shrinker.shrink()
    return shrinker.result
