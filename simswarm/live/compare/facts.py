"""Extracts the facts of one phase that are compared: counts, texts, orders and durations.

The names of facts contain no node, slot, task or image of one side. Nodes are named after the step
that concerned them (`the node of 'drain'`) or after their labels; slots are counted; images are
numbered in the order in which a service used them.

    count   a number of tasks or nodes; equal, or within the range that randomness gives
    words   a text that must be equal: states, errors, updates
    order   which of two events came first, if the recording can tell
    timer   seconds that managers waited: compared
    work    seconds that containers and engines needed: shown only, as they depend on the machine

A duration is a timer if the managers end it.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import combinations
from statistics import median
from typing import Literal

from simswarm.live.compare.history import (
    ENDED,
    STOPPING,
    UPDATE_IN_PROGRESS,
    History,
    NodeChange,
    TaskChange,
    TaskHistory,
    UpdateChange,
)
from simswarm.live.compare.phases import Phase
from simswarm.live.compare.tolerances import POLL

Kind = Literal["count", "words", "order", "timer", "work"]
Value = float | str


@dataclass(frozen=True, order=True)
class Name:
    """The name of a fact."""

    subject: str
    """A service, or `swarm`."""
    what: str
    kind: Kind


Facts = dict[Name, Value]
STUCK = 15.0
"""Maximum time in seconds for the start or stop of a container, grace period included."""
JOINED = "; "
"""Separates the orders that the slots of a service had."""


def facts(history: History, phase: Phase, end: float) -> Facts:
    """Return the facts of a phase until `end`."""
    view = _View(history, phase.start, end)
    found: Facts = {}
    for service in view.services():
        found |= {Name(service, *key): value for key, value in _service(view, service)}
    found |= {Name("swarm", *key): value for key, value in _nodes(view)}
    return found


def is_settled(history: History, t: float) -> bool:
    """Return True if nothing is in progress at this time, so that nothing changes until the next
    step."""
    updating: dict[str, bool] = {}
    for update in history.updates:
        if update.t <= t:
            updating[update.service] = update.state in UPDATE_IN_PROGRESS
    if any(updating.values()):
        return False
    statuses = history.statuses(t)
    for task in history.tasks:
        now = task.at(t)
        if now is None or now.state in ENDED or (now.state == "pending" and now.error):
            continue
        lost = statuses.get(now.node) == "down"
        if not lost and (now.state != "running" or now.desired != "running"):
            return False
    return True


class _View:
    """One run between two times."""

    def __init__(self, history: History, start: float, end: float) -> None:
        self.history, self.start, self.end = history, start, end
        self.precision = history.precision
        self.images: dict[str, list[str]] = {}
        for task in sorted(history.tasks, key=lambda task: task.created):
            known = self.images.setdefault(task.service, [])
            if task.image not in known:
                known.append(task.image)
        self.touched: dict[str, list[str]] = {}
        for step in history.steps:
            if step.on_node and step.effect < end and step.subject:
                self.touched.setdefault(step.subject, []).append(step.verb)

    def services(self) -> list[str]:
        """The services that had tasks in this time."""
        return sorted({task.service for task in self.history.tasks if self.has(task)})

    def has(self, task: TaskHistory) -> bool:
        """Return True if a task existed in this time."""
        return task.created <= self.end and (task.gone is None or task.gone > self.start)

    def within(self, t: float | None) -> bool:
        """Return True if a time lies between start and end."""
        return t is not None and self.start <= t <= self.end


def _service(view: _View, service: str) -> Iterator[tuple[tuple[str, Kind], Value]]:
    tasks = [task for task in view.history.tasks if task.service == service and view.has(task)]
    yield from _at_the_end(view, service, tasks)
    made = [task for task in tasks if view.within(task.created)]
    yield ("tasks made", "count"), len(made)
    low, high = _running_range(view, tasks)
    yield ("fewest running", "count"), low
    yield ("most running", "count"), high
    states = [
        update
        for update in view.history.updates
        if update.service == service and view.within(update.t)
    ]
    if states:
        texts = " > ".join(f"{state.state} ({plain(state.message)})" for state in states)
        yield ("update", "words"), texts
    yield from _durations(view, service, tasks, made)
    yield from _orders(view, tasks, made)


def _at_the_end(
    view: _View, service: str, tasks: list[TaskHistory]
) -> Iterator[tuple[tuple[str, Kind], Value]]:
    """Return the number of tasks in each state, and where the running ones are."""
    images = view.images[service]
    states: Counter[str] = Counter()
    nodes: Counter[str] = Counter()
    for task in tasks:
        now = task.at(view.end)
        if now is None:
            continue
        words = _state(now, view.end - now.t, view.history.statuses(view.end))
        if not words:
            continue
        if len(images) > 1:
            words += f", image {images.index(task.image) + 1}"
        states[words] += 1
        if now.desired == "running" and now.node and now.state not in ENDED:
            nodes[now.node] += 1
    for words, count in sorted(states.items()):
        yield (f"at the end {words}", "count"), count
    if nodes:
        yield ("most on one node", "count"), max(nodes.values())
        yield ("nodes that have any", "count"), len(nodes)
    for group, members in _groups(view):
        yield (f"on {group}", "count"), sum(nodes[name] for name in members)


def _groups(view: _View) -> Iterator[tuple[str, frozenset[str]]]:
    """Return the nodes that can be distinguished by a step that concerned them, or by their
    labels."""
    touched: dict[str, set[str]] = {}
    for node, verbs in view.touched.items():
        touched.setdefault(f"the node of '{verbs[-1]}'", set()).add(node)
    yield from ((name, frozenset(nodes)) for name, nodes in sorted(touched.items()))
    for label, members in view.history.nodes_by_label(view.end).items():
        yield f"nodes with {label}", members


def _state(now: TaskChange, since: float, statuses: dict[str, str]) -> str:
    """Return a task's state, or the one that it will reach soon. The start and stop of a container
    depend on the machine, so a task on its way counts as there unless it is stuck. Empty: it will
    disappear soon."""
    error = plain(now.error)
    stuck = since > STUCK or statuses.get(now.node) == "down"
    if now.state in ENDED:
        return "" if now.desired == "remove" else f"{now.state}: {error}" if error else now.state
    if now.desired in STOPPING:
        going = "" if now.desired == "remove" else "shutdown"
        return f"{now.state}, but to be {now.desired}" if stuck else going
    if now.state == "pending" and error:
        return f"{now.state}: {error}"
    if now.desired == "ready":
        return "waiting to be started"
    return now.state if stuck else "running"


def plain(text: str) -> str:
    """Return a message without names that only one run has."""
    text = re.sub(r"\b[a-z0-9]{25}\b", "…", text)
    text = re.sub(r"task [\w.-]+#\d+", "task …", text)
    text = re.sub(r"No such image: \S+", "No such image: …", text)
    text = re.sub(r'exec: "[^"]*": (stat \S+: )?', "exec: ", text)
    return text.strip()


def _running_range(view: _View, tasks: list[TaskHistory]) -> tuple[int, int]:
    """Return the lowest and the highest number of tasks that ran at a time, without those that had
    to stop."""
    deltas = []
    count = 0
    for task in tasks:
        began = task.running
        ends = [t for t in (task.ended, task.stop_requested, task.gone) if t is not None]
        ended = min(ends, default=None)
        if began is None or (ended is not None and ended <= max(began, view.start)):
            continue  # a task may start running after it was told to stop
        if began <= view.start:
            count += 1
        elif began <= view.end:
            deltas.append((began, 1))
        if ended is not None and ended <= view.end:
            deltas.append((ended, -1))
    low = high = count
    for _, delta in sorted(deltas):
        count += delta
        low, high = min(low, count), max(high, count)
    return low, high


def _durations(
    view: _View, service: str, tasks: list[TaskHistory], made: list[TaskHistory]
) -> Iterator[tuple[tuple[str, Kind], Value]]:
    samples: dict[tuple[str, Kind], list[float]] = {}

    def add(what: str, kind: Kind, later: float | None, *earlier: float | None) -> None:
        known = [t for t in earlier if t is not None]
        if later is not None and later <= view.end and known:
            samples.setdefault((what, kind), []).append(later - max(known))

    for task in made:
        before = _predecessor(task, tasks)
        if before is not None:
            causes = [before.ended, before.stop_requested, *_node_available_times(view, task)]
            past = [t for t in causes if t is not None and t <= task.created + view.precision]
            if past:
                add("replaced after", "timer", task.created, min(max(past), task.created))
            ended = (
                before.ended
                if before.stop_requested and _earlier(before.ended, task.start_requested)
                else None
            )
            add("replacement had to wait", "timer", task.start_requested, task.created, ended)
        add("start took", "work", task.running, task.created, task.start_requested)
    for task in tasks:
        if (
            view.within(task.stop_requested)
            and task.stop_requested is not None
            and task.running is not None
        ):
            if task.ended is None or task.ended >= task.stop_requested:
                add("stop took", "work", task.ended, task.stop_requested)
            else:
                add("ran for", "work", task.ended, task.running)
    moments = sorted(
        t for task in tasks for t in (task.running, task.ended) if view.within(t) and t is not None
    )
    for update in view.history.updates:
        if update.service == service and view.within(update.t) and _is_automatic(update):
            past = [t for t in moments if t <= update.t]
            add(f"{update.state} after the last change", "timer", update.t, *past)
    for key, values in samples.items():
        yield key, median(values)


def _node_available_times(view: _View, task: TaskHistory) -> Iterator[float]:
    """Return when the node of a global service's task became available again."""
    for change in view.history.nodes:
        if change.node == task.node and change.status == "ready" and view.within(change.t):
            yield change.t
    for step in view.history.steps:
        if step.subject == task.node and step.on_node and view.within(step.effect):
            yield step.effect


def _is_automatic(update: UpdateChange) -> bool:
    """Return True if the managers caused this state without an operator."""
    return update.state != "updating" and not update.message.startswith("manually")


def _predecessor(task: TaskHistory, tasks: list[TaskHistory]) -> TaskHistory | None:
    """Return the task that this one replaces: the newest older one in its slot."""
    older = [other for other in tasks if other.slot == task.slot and other.created < task.created]
    return max(older, key=lambda one: one.created, default=None)


def _earlier(a: float | None, b: float | None) -> bool:
    return a is not None and b is not None and a <= b


def _orders(
    view: _View, tasks: list[TaskHistory], made: list[TaskHistory]
) -> Iterator[tuple[tuple[str, Kind], Value]]:
    """For replaced tasks, return which of two changes came first in each slot."""
    seen: dict[str, set[str]] = {}
    for task in made:
        before = _predecessor(task, tasks)
        if before is None:
            continue
        moments = {
            "the old task was to stop": (before.earliest_stop_request, before.stop_requested),
            "the old task ended": (before.ended, before.ended),
            "a new one was made": (task.created, task.created),
            "the new one ran": (task.running, task.running),
        }
        happened = [
            (what, since, t)
            for what, (since, t) in moments.items()
            if since is not None and t is not None and t <= view.end
        ]
        for (one, since, t), (other, other_since, u) in combinations(happened, 2):
            pair = f"{one} / {other}"
            if other_since - t > view.precision:
                seen.setdefault(pair, set()).add(f"{one} before {other}")
            elif since - u > view.precision:
                seen.setdefault(pair, set()).add(f"{other} before {one}")
    for pair, texts in seen.items():
        yield (pair, "order"), JOINED.join(sorted(texts))


def _nodes(view: _View) -> Iterator[tuple[tuple[str, Kind], Value]]:
    """Add the states of nodes, the leaders, and the time until managers noticed a change."""
    paths: dict[str, list[str]] = {}
    for change in _without_brief_states(view.history.nodes):
        if view.within(change.t) and change.t > view.start:
            paths.setdefault(change.node, []).append(change.status)
            if change.node in view.touched:
                yield from _detection_time(view, change.node, change.status, change.t)
    counts = Counter(
        (
            f"the node of '{view.touched[node][-1]}'" if node in view.touched else "another node",
            path,
        )
        for node, path in ((node, " > ".join(path)) for node, path in paths.items())
    )
    for (who, path), count in sorted(counts.items()):
        yield (f"{who} becomes {path}", "count"), count
    changes = [t for t in _election_times(view.history) if view.start < t <= view.end]
    yield ("leaders elected", "count"), len(changes)
    if changes:
        # If all managers were down, every election timer starts after an engine's boot time.
        steps = [step for step in view.history.steps if view.within(step.t)]
        booted = {step.subject for step in steps if step.verb == "boot"}
        kind: Kind = "work" if booted >= view.history.managers else "timer"
        yield ("until there was a new leader", kind), changes[-1] - view.start


def _election_times(history: History) -> Iterator[float]:
    """Return when leaders were elected. One that `swarm init` makes counts from the command's
    answer, so that it belongs to that command's phase however slowly the engine answers."""
    inits = [step for step in history.steps if step.verb == "init"]
    for t, _ in history.leaders:
        yield next((one.t + one.took for one in inits if one.t <= t <= one.effect), t)


def _without_brief_states(changes: Iterable[NodeChange]) -> list[NodeChange]:
    """Leave out a state that a node had only for a moment, at first or between two times of another
    state. A recording may miss it, for example when a node joins or finds a new leader at once."""
    kept: dict[str, list[NodeChange]] = {}
    for change in changes:
        own = kept.setdefault(change.node, [])
        if own and change.t - own[-1].t < POLL and change.status in ("ready", own[-1].status):
            own.pop()
        if not own or own[-1].status != change.status:
            own.append(change)
    return sorted((change for own in kept.values() for change in own), key=lambda one: one.t)


def _detection_time(
    view: _View, node: str, status: str, t: float
) -> Iterator[tuple[tuple[str, Kind], Value]]:
    """Return the time from a step that concerned a node until its state changed."""
    steps = [step for step in view.history.steps if step.subject == node and step.t <= t]
    if steps:
        # the boot time of an engine depends on its machine
        kind: Kind = "work" if steps[-1].verb == "boot" else "timer"
        yield (f"{status} after '{steps[-1].verb}'", kind), t - steps[-1].t
