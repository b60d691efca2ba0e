"""Align the steps (commands and faults) of two runs, and group the steps into phases.

A phase is a group of steps in quick succession, and everything until the next group. Steps match by
verb and subject, in their order: services by name, nodes by their role at that moment (leader,
manager, worker). A step that some recorded run doesn't have doesn't begin a phase. Steps that only
one side has are reported.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import reduce
from itertools import pairwise

from simswarm.live.compare.history import History
from simswarm.live.compare.steps import ScenarioStep
from simswarm.swarm.base.errors import ScenarioError

PAUSE = 1.0
"""The minimum gap in seconds between two commands or faults that starts a new phase."""
MAX_STEPS = 1_000
Key = tuple[str, str]


@dataclass(frozen=True)
class Phase:
    """A time interval of a run that begins with a group of closely spaced commands or faults."""

    title: str
    start: float
    last: float
    """The time of the last command or fault in the phase."""
    end: float


@dataclass(frozen=True)
class SharedSteps:
    """The commands and faults that occur in all compared runs."""

    keys: tuple[Key, ...]
    opens: tuple[int, ...]
    """Indexes of the keys that begin a phase."""
    titles: tuple[str, ...]
    """The title of each phase, taken from the commands of the first recorded run."""


def build_step_keys(history: History) -> list[Key]:
    """Return a matching key for each command or fault; the keys don't depend on node names."""
    return [_build_step_key(history, step) for step in history.steps]


def find_shared_steps(recorded: Sequence[History], simulated: Sequence[History]) -> SharedSteps:
    """Return the commands and faults common to all runs, with the phase boundaries.

    Raises:
        ScenarioError: the runs have no step in common, so they can't be compared.
    """
    for history in (*recorded, *simulated):
        if len(history.steps) > MAX_STEPS:
            raise ScenarioError(
                f"{history.name} has {len(history.steps):,} steps (faults, commands, services); "
                f"runs of up to {MAX_STEPS:,} can be compared"
            )
    shared = build_step_keys(recorded[0])
    for history in (*recorded[1:], *simulated):
        shared = _longest_common_subsequence(shared, build_step_keys(history))
        if not shared:
            raise ScenarioError(
                f"{recorded[0].name} and {history.name} can't be compared: no step (fault, "
                "command, new service) happens in both; compare runs of the same scenario"
            )
    placed = [_find_steps_by_keys(history, shared) for history in recorded]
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


def find_unmatched_steps(
    recorded: Sequence[History], simulated: History
) -> tuple[list[Key], list[Key]]:
    """Return the steps found only in the recorded runs, and those only in the simulated run."""
    shared = reduce(_longest_common_subsequence, map(build_step_keys, recorded))
    own = build_step_keys(simulated)
    common = _longest_common_subsequence(shared, own)
    anywhere = {key for history in recorded for key in build_step_keys(history)}
    more = [key for key in _remove_subsequence(own, common) if key not in anywhere]
    return _remove_subsequence(shared, common), more


def split_into_phases(shared_steps: SharedSteps, history: History) -> tuple[History, list[Phase]]:
    """Return a run's history filtered to `shared_steps`, and the phases of that history.

    A phase ends at the next step, even if that step is not shared.
    """
    steps = _find_steps_by_keys(history, shared_steps.keys)
    others = [step.t for step in history.steps if step not in steps]
    starts = [steps[number].effect for number in shared_steps.opens]
    lasts = [steps[number - 1].effect for number in (*shared_steps.opens[1:], len(steps))]
    ends = [
        min([end, *(t for t in others if last < t)])
        for last, end in zip(lasts, [*starts[1:], history.end], strict=True)
    ]
    parts = zip(shared_steps.titles, starts, lasts, ends, strict=True)
    return replace(history, steps=tuple(steps)), [Phase(*part) for part in parts]


def _build_step_key(history: History, step: ScenarioStep) -> Key:
    if not step.on_node:
        return step.verb, step.subject
    role = history.role(step.subject, step.t) if step.subject else "swarm"
    return step.verb, f"a {role}"


def _find_steps_by_keys(history: History, wanted: Sequence[Key]) -> list[ScenarioStep]:
    """Return the run's commands and faults that have the `wanted` keys, in order."""
    own = iter(zip(build_step_keys(history), history.steps, strict=True))
    return [next(step for have, step in own if have == key) for key in wanted]


def _longest_common_subsequence(a: Sequence[Key], b: Sequence[Key]) -> list[Key]:
    """Return the longest common subsequence."""
    lengths = [[0] * (len(b) + 1)]
    for left in a:
        above = lengths[-1]
        row = [0]
        for j, right in enumerate(b):
            row.append(above[j] + 1 if left == right else max(above[j + 1], row[j]))
        lengths.append(row)
    found: list[Key] = []
    i = len(a)
    j = len(b)
    while i and j:
        if a[i - 1] == b[j - 1]:
            found.append(a[i - 1])
            i = i - 1
            j = j - 1
        elif lengths[i - 1][j] >= lengths[i][j - 1]:
            i -= 1
        else:
            j -= 1
    return found[::-1]


def _remove_subsequence(keys: Sequence[Key], common: Sequence[Key]) -> list[Key]:
    left = list(common)
    found = []
    for key in keys:
        if left and key == left[0]:
            left.pop(0)
        else:
            found.append(key)
    return found


def format_phase_title(phase: str) -> str:
    """Format a phase's commands as a title, omitting irrelevant flags."""
    for flag in (" --detach", " --no-resolve-image", " --update-monitor 1s"):
        phase = phase.replace(flag, "")
    return phase if len(phase) <= 100 else phase[:97] + "…"
