"""Explains why the scheduler chose a node for a task, or found no suitable one.

The decision is repeated on the store as it was just before. The tasks ahead of this one are placed
first, then each node's filter results and rank are recorded. The scheduler is deterministic, so
this is exactly what it saw.

    filters   all of them, although Swarm's message counts a node only for the first that it fails
    ranks     recent failures (if 5 or more), active tasks of the service, all active tasks;
              only `spread` ranks nodes and obeys placement preferences

The time of the decision is determined in `runner/explain.py`.
"""

from __future__ import annotations

from typing import NamedTuple

from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import replace
from simswarm.swarm.base.words import plural
from simswarm.swarm.manager.scheduler.filters import Filter, FilterPipeline, create_filters
from simswarm.swarm.manager.scheduler.nodeinfo import (
    MAX_FAILURES,
    NodeInfo,
    get_service_version_key,
)
from simswarm.swarm.manager.scheduler.placement import place_group
from simswarm.swarm.manager.scheduler.spread import parse_preference_levels
from simswarm.swarm.manager.scheduler.tracker import (
    Tracker,
    get_group_key,
    group_sort_key,
    slot_sort_key,
)
from simswarm.swarm.model.constraints import get_label_value, parse_label_key
from simswarm.swarm.model.objects import Task, TaskState
from simswarm.swarm.model.specs import Resources
from simswarm.swarm.model.strategies import SPREAD, Strategy
from simswarm.swarm.store import Store


class Candidate(NamedTuple):
    """A node's filter results and ranking inputs in one scheduling decision."""

    node: str
    passed: tuple[bool, ...]
    """The result of each applicable filter: True if the node passed it."""
    preference_values: tuple[str, ...]
    """The node's label values for each placement preference."""
    failures: int
    """Recent failures of the service on the node; 0 if there are too few to affect the ranking."""
    service_tasks: int
    """Number of the service's active tasks on the node."""
    all_tasks: int
    """Number of all active tasks on the node."""
    chosen: bool
    free: Resources
    """The node's resources that no other task has reserved."""

    @property
    def fits(self) -> bool:
        """True if the node passes all filters."""
        return all(self.passed)


class Decision(NamedTuple):
    """The reasons for the placement of a task."""

    filters: tuple[str, ...]
    """Names of the filters that applied to this task."""
    preferences: tuple[str, ...]
    """The spread preferences that applied. Swarm ignores those that don't name a label."""
    candidates: tuple[Candidate, ...]
    """The nodes that were considered: the chosen node, then suitable nodes, best first."""
    reason: str
    """The message in the task's status if no node is suitable."""
    preassigned: bool
    """True if the task was created for a specific node, so that only that node was checked."""
    requested: Resources
    """The task's reservations."""
    strategy: Strategy = SPREAD

    def describe(self) -> str:
        """Return how many nodes were eligible, and why the chosen node was preferred."""
        eligible = [candidate for candidate in self.candidates if candidate.fits]
        verb = "was" if len(eligible) == 1 else "were"
        count = f"{len(eligible)} of {plural(len(self.candidates), 'node')} {verb} eligible"
        chosen = next((candidate for candidate in self.candidates if candidate.chosen), None)
        if chosen is None:
            return count
        others = [candidate for candidate in eligible if not candidate.chosen]
        if not self.strategy.is_spread and not self.preassigned:
            return f"{count}, and the strategy {self.strategy.name} chose {chosen.node}"
        if not others:
            return f"{count}, so there was no alternative"
        if not self.preferences:
            return f"{count}, and {chosen.node} {_describe_deciding_rank(chosen, others)}"
        others = [other for other in others if other.preference_values == chosen.preference_values]
        group = "/".join(chosen.preference_values) or "(no label)"
        spread = f"{count}, and the spread preference selected group {group}"
        if not others:
            return spread
        return f"{spread}, in which {chosen.node} {_describe_deciding_rank(chosen, others)}"


def _describe_deciding_rank(chosen: Candidate, others: list[Candidate]) -> str:
    levels = (
        ("failures", "had the fewest recent failures"),
        ("service_tasks", "had the fewest tasks of the service"),
        ("all_tasks", "had the fewest tasks"),
    )
    for field, words in levels:
        own = getattr(chosen, field)
        if any(getattr(other, field) < own for other in others):
            return "was next in the round-robin order for tasks that are placed together"
        others = [other for other in others if getattr(other, field) == own]
        if not others:
            return f"{words} ({own})"
    return f"was chosen at random from the {len(others) + 1} with the fewest tasks"


def explain_placement(
    tracker: Tracker, task: Task, chosen: NodeInfo, now: Instant, strategy: Strategy
) -> Decision:
    """Compare the chosen node with all others, just before the scheduler places a task on it."""
    return _DecisionRecorder(tracker, task, now, strategy).decide(list(tracker.nodes()), chosen)


def explain(
    store: Store, task: Task, now: Instant, scheduler: Tracker, strategy: Strategy
) -> Decision:
    """Repeat the scheduler's decision about a waiting task.

    Args:
        store: The state just before the decision.
        task: A task in that state that is PENDING, with or without a node.
        now: Monotonic time, as used for recorded failures.
        scheduler: The scheduler's own tracker, for failures that the store doesn't contain.
        strategy: The scheduler's placement strategy.
    """
    tracker = Tracker()
    tracker.load(store, now)
    tracker.copy_failures(scheduler)
    recorder = _DecisionRecorder(tracker, task, now, strategy)
    # The scheduler confirms preassigned tasks first, and they take up room on their nodes.
    for other in list(tracker.pending.values()):
        if other.id == task.id:
            break
        info = tracker.node(other.node_id)
        pipeline = FilterPipeline(tracker.volumes)
        pipeline.prepare(other)
        if info is not None and pipeline.passes(info):
            status = replace(other.status, state=TaskState.ASSIGNED)
            tracker.record_placement(replace(other, status=status), info)
    if task.node_id:
        info = tracker.node(task.node_id)
        return recorder.decide([] if info is None else [info], info)
    for key in sorted(tracker.groups, key=group_sort_key):
        waiting = sorted(tracker.groups[key].values(), key=slot_sort_key)
        pipeline = FilterPipeline(tracker.volumes)
        place_group(strategy, tracker, pipeline, waiting, recorder.assign, now)
        if recorder.decision is not None:
            return recorder.decision
        if key == get_group_key(task):
            decision = recorder.decide(list(tracker.nodes()), None)
            explanation = pipeline.explain()
            return decision._replace(
                reason=f"no suitable node ({explanation})" if explanation else ""
            )
    return recorder.decide(list(tracker.nodes()), None)


class _DecisionRecorder:
    """Simulates the scheduler's placements, and records the scheduling decision for one task."""

    def __init__(self, tracker: Tracker, task: Task, now: Instant, strategy: Strategy) -> None:
        self._strategy = strategy
        self._preferences = task.spec.placement.preferences if strategy.is_spread else ()
        self._tracker = tracker
        self._task = task
        self._now = now
        self.decision: Decision | None = None

    def assign(self, task: Task, info: NodeInfo) -> None:
        """Place a task on a node, recording the decision if it is the one to explain."""
        if task.id == self._task.id:
            self.decision = self.decide(list(self._tracker.nodes()), info)
        self._tracker.record_placement(self._tracker.assign_volumes(task, info), info)

    def decide(self, nodes: list[NodeInfo], chosen: NodeInfo | None) -> Decision:
        """Build the scheduling decision from the nodes' current filter results and ranks."""
        task = self._task
        applicable = [
            filter for filter in create_filters(self._tracker.volumes) if filter.prepare(task)
        ]
        candidates = [self._build_candidate(info, applicable, info is chosen) for info in nodes]
        candidates.sort(key=_candidate_sort_key)
        preassigned = bool(task.node_id)
        reason = ""
        if preassigned and candidates and not candidates[0].fits:
            failed = applicable[candidates[0].passed.index(False)]
            reason = failed.explain(1)
        preferences = tuple(filter(parse_label_key, self._preferences))
        names = tuple(filter.name for filter in applicable)
        return Decision(
            filters=names,
            preferences=preferences,
            candidates=tuple(candidates),
            reason=reason,
            preassigned=preassigned,
            requested=task.spec.reservations,
            strategy=self._strategy,
        )

    def _build_candidate(self, info: NodeInfo, applicable: list[Filter], chosen: bool) -> Candidate:
        failures = info.count_recent_failures(get_service_version_key(self._task), self._now)
        levels = parse_preference_levels(self._preferences)
        return Candidate(
            node=info.node.name,
            passed=tuple(filter.passes(info) for filter in applicable),
            preference_values=tuple(
                get_label_value(subject, key, info.node) for subject, key in levels
            ),
            failures=failures if failures >= MAX_FAILURES and self._strategy.is_spread else 0,
            service_tasks=info.count_active_tasks(self._task.service_id),
            all_tasks=info.active,
            chosen=chosen,
            free=Resources(
                nano_cpus=info.nano_cpus, memory_bytes=info.memory_bytes, generic=info.generic
            ),
        )


def _candidate_sort_key(candidate: Candidate) -> tuple[bool, bool, int, int, int, str]:
    return (
        not candidate.chosen,
        not candidate.fits,
        candidate.failures,
        candidate.service_tasks,
        candidate.all_tasks,
        candidate.node,
    )
