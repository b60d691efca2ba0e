"""Derives the same facts from real and simulated runs, and checks whether they agree.

Emulation distorts times. So requests are grouped by the stages that the tasks were in when they
were sent, and events are compared by their order.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from tools.mesh.cases import ENTRIES, QUICK, Case, Change, Event, Request, Run

MARGIN = 0.5
"""Requests sent this close to an event belong to no phase, because either could be the first."""
LATE = 2.9
"""A quick request that takes this long has lost at least two SYNs."""
ENOUGH_REQUESTS = 20
"""The number of requests that a phase needs in the recordings to be compared."""
CLOSE_SHARE = 0.15
"""The largest difference between the shares of a result that counts as agreement."""
ORDERS: tuple[tuple[Change, Change], ...] = (
    ("added", "listen"),
    ("added", "healthy"),
    ("disabled", "sigterm"),
    ("removed", "exit"),
    ("removed", "node down"),
)
"""Changes of an IPVS table, each with the event of the task to which it is related."""


class Row(NamedTuple):
    """A fact, with the number of times that each of its values occurred on each side."""

    fact: str
    real: Counter[str]
    simulated: Counter[str]
    agrees: bool


def compare(case: Case, real: Sequence[Run], simulated: Sequence[Run]) -> list[Row]:
    """Compare a case: the same values must occur, and in a phase they must have similar shares."""
    ours, theirs = (_count(_results_by_phase(case, runs)) for runs in (real, simulated))
    rows = [
        Row(phase, results, theirs[phase], _have_similar_shares(results, theirs[phase]))
        for phase, results in ours.items()
        if results.total() >= ENOUGH_REQUESTS
    ]
    ours, theirs = (_count(_facts_of_runs(case, runs)) for runs in (real, simulated))
    return rows + [
        Row(fact, ours[fact], theirs[fact], set(ours[fact]) == set(theirs[fact]))
        for fact in list(ours | theirs)
    ]


def shown(values: Counter[str]) -> str:
    """Return the values with their shares if they vary."""
    if len(values) <= 1:
        return next(iter(values), "not seen")
    return "; ".join(f"{100 * values[v] / values.total():.0f} % {v}" for v in sorted(values))


def _count(facts: Iterator[tuple[str, str]]) -> defaultdict[str, Counter[str]]:
    counts: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for name, value in facts:
        counts[name][value] += 1
    return counts


def _have_similar_shares(real: Counter[str], simulated: Counter[str]) -> bool:
    return bool(simulated) and all(
        abs(real[result] / real.total() - simulated[result] / simulated.total()) <= CLOSE_SHARE
        for result in real | simulated
    )


def _results_by_phase(case: Case, runs: Sequence[Run]) -> Iterator[tuple[str, str]]:
    for run in runs:
        for request in run.requests:
            if request.flow not in QUICK:
                continue
            events = _events_for_entry(run, request.flow.entry)
            if all(abs(event.time - request.sent) > MARGIN for event in events):
                stages = _stages(case, [event for event in events if event.time < request.sent])
                phase = ", ".join(sorted(stages.values())) or "none"
                yield f"tasks: {phase}", _result(request, stages.get(request.task, "ended"))


def _events_for_entry(run: Run, entry: str) -> list[Event]:
    """Return the events of a run, without the changes of other nodes' tables."""
    of_tables = {change for change, _ in ORDERS}
    return [event for event in run.events if event.change not in of_tables or event.node == entry]


def _stages(case: Case, events: list[Event]) -> dict[str, str]:
    """Return the stage of each task that exists after the events."""
    stages: dict[str, str] = {}
    for event in events:
        match event.change:
            case "start":
                stages[event.task] = "not listening"
            case "listen":
                stages[event.task] = "not healthy" if case.has_health_check else "serving"
            case "healthy":
                stages[event.task] = "serving"
            case "disabled":
                stages[event.task] = "disabled"
            case "sigterm":
                stages[event.task] = "stopping"
            case "crash":
                stages[event.task] = "crashed"
            case "exit" | "removed":
                stages.pop(event.task, None)
    return stages


def _result(request: Request, stage: str) -> str:
    words = f"answered by a {stage} task" if request.task else request.outcome
    is_late = request.duration > LATE and request.outcome != "timed out"
    return f"{words}, late" if is_late else words


def _facts_of_runs(case: Case, runs: Sequence[Run]) -> Iterator[tuple[str, str]]:
    """Yield what holds for whole runs, including the moments that belong to no phase."""
    for run in runs:
        for name, flows in (("quick", QUICK), ("slow", (case.slow,))):
            errors = {r.outcome for r in run.requests if r.flow in flows} - {"answered"}
            yield f"errors of {name} requests", ", ".join(sorted(errors)) or "none"
        for entry in ENTRIES:
            times = {(e.task, e.change): e.time for e in _events_for_entry(run, entry)}
            for (task, change), time in times.items():
                for other in (second for first, second in ORDERS if first == change):
                    if time > 0 and (task, other) in times:
                        yield f"`{change}` and `{other}`", _order(time - times[task, other])


def _order(difference: float) -> str:
    """Say whether a table changed ahead of an event; how long it lags depends on the machine."""
    return "before it" if difference < -MARGIN else "not before it"
