"""Aligns the steps of two runs and groups them into phases.

A phase is a group of steps in quick succession, and everything until the next group. Steps match by
verb and subject, in their order: services by name, nodes by their role at that moment (leader,
manager, worker). A step that some recorded run lacks doesn't begin a phase. Steps that only one
side has are reported.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import reduce
from itertools import pairwise

from simswarm.live.compare.history import History
from simswarm.live.compare.steps import Step
from simswarm.swarm.base.errors import ScenarioError

PAUSE = 1.0
"""Seconds without a step after which a new phase begins."""
MOST_STEPS = 1_000
Key = tuple[str, str]


@dataclass(frozen=True)
class Phase:
    """One phase of one run."""

    title: str
    start: float
    last: float
    """The time of its last step."""
    end: float


@dataclass(frozen=True)
class SharedSteps:
    """The steps that all recorded runs have."""

    keys: tuple[Key, ...]
    opens: tuple[int, ...]
    """Indexes of the keys that begin a phase."""
    titles: tuple[str, ...]
    """One title per phase, in the words of the first recorded run."""


def keys(history: History) -> list[Key]:
    """Return a key for each step that doesn't depend on the names of nodes."""
    return [_key(history, step) for step in history.steps]


def shared_steps(recorded: Sequence[History], simulated: Sequence[History]) -> SharedSteps:
    """Return the steps that all runs of both sides share, and where phases begin.

    Raises:
        ScenarioError: the runs have no step in common, so they can't be compared.
    """
    for history in (*recorded, *simulated):
        if len(history.steps) > MOST_STEPS:
            raise ScenarioError(
                f"{history.name} has {len(history.steps):,} steps (faults, commands, services); "
                f"runs of up to {MOST_STEPS:,} can be compared"
            )
    shared = keys(recorded[0])
    for history in (*recorded[1:], *simulated):
        shared = _common(shared, keys(history))
        if not shared:
            raise ScenarioError(
                f"{recorded[0].name} and {history.name} can't be compared: no step (fault, "
                "command, new service) happens in both; compare runs of the same scenario"
            )
    placed = [_placed(history, shared) for history in recorded]
    opens = [
        number
        for number in range(len(shared))
        if number == 0 or all(steps[number].t - steps[number - 1].t >= PAUSE for steps in placed)
    ]
    titles = [
        "; ".join(step.words for step in placed[0][start:stop])
        for start, stop in pairwise([*opens, len(shared)])
    ]
    return SharedSteps(tuple(shared), tuple(opens), tuple(titles))


def differing(recorded: Sequence[History], simulated: History) -> tuple[list[Key], list[Key]]:
    """Return the steps that only the recorded runs have, and those that only the simulated one
    has."""
    shared = reduce(_common, map(keys, recorded))
    own = keys(simulated)
    common = _common(shared, own)
    anywhere = {key for history in recorded for key in keys(history)}
    more = [key for key in _without(own, common) if key not in anywhere]
    return _without(shared, common), more


def split_into_phases(shared_steps: SharedSteps, history: History) -> tuple[History, list[Phase]]:
    """Return the phases of a run, and the run with only the program's steps.

    A phase ends at the next step, even if that is not part of the program.
    """
    steps = _placed(history, shared_steps.keys)
    others = [step.t for step in history.steps if step not in steps]
    starts = [steps[number].effect for number in shared_steps.opens]
    lasts = [steps[number - 1].effect for number in (*shared_steps.opens[1:], len(steps))]
    ends = [
        min([end, *(t for t in others if last < t)])
        for last, end in zip(lasts, [*starts[1:], history.end], strict=True)
    ]
    parts = zip(shared_steps.titles, starts, lasts, ends, strict=True)
    return replace(history, steps=tuple(steps)), [Phase(*part) for part in parts]


def _key(history: History, step: Step) -> Key:
    if not step.on_node:
        return step.verb, step.subject
    role = history.role(step.subject, step.t) if step.subject else "swarm"
    return step.verb, f"a {role}"


def _placed(history: History, wanted: Sequence[Key]) -> list[Step]:
    """Return the run's steps with these keys, in order."""
    own = iter(zip(keys(history), history.steps, strict=True))
    return [next(step for have, step in own if have == key) for key in wanted]


def _common(a: Sequence[Key], b: Sequence[Key]) -> list[Key]:
    """Return the longest common subsequence."""
    lengths = [[0] * (len(b) + 1)]
    for left in a:
        above, row = lengths[-1], [0]
        for j, right in enumerate(b):
            row.append(above[j] + 1 if left == right else max(above[j + 1], row[j]))
        lengths.append(row)
    found: list[Key] = []
    i, j = len(a), len(b)
    while i and j:
        if a[i - 1] == b[j - 1]:
            found.append(a[i - 1])
            i, j = i - 1, j - 1
        elif lengths[i - 1][j] >= lengths[i][j - 1]:
            i -= 1
        else:
            j -= 1
    return found[::-1]


def _without(keys: Sequence[Key], common: Sequence[Key]) -> list[Key]:
    left = list(common)
    found = []
    for key in keys:
        if left and key == left[0]:
            left.pop(0)
        else:
            found.append(key)
    return found


def phase_title(phase: str) -> str:
    """Return a phase's commands without irrelevant flags."""
    for flag in (" --detach", " --no-resolve-image", " --update-monitor 1s"):
        phase = phase.replace(flag, "")
    return phase if len(phase) <= 100 else phase[:97] + "…"
