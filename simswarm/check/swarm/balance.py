"""Checks that tasks are spread evenly over nodes and placement preferences.

A task is assigned to an eligible node with the fewest tasks of its service. With placement
preferences, it is assigned to a branch that has no more than its share. A node on which five tasks
of a version have failed recently gets no more of them, unless all other nodes are full.

Swarm divides the tasks of a service by its first preference, then within each branch by the next
one, and finally between nodes. It never moves tasks later, so only the choice for new tasks is
checked.

Tasks that are placed together can end up unevenly spread. Swarm sorts the nodes once, fills each
until the next has fewer tasks, and switches to round-robin only after reaching the last node:

    tasks on nodes a, b, c         0  0  5
    after six more                 1  5  5

A branch that can't take its share, such as that of an unlabeled manager which a constraint
excludes, has a similar effect. Swarm divides the rest in another pass, by the counts from before
the first pass, so the same branch can get the remainder twice:

    tasks in branches a, b, none   0  0  0
    after a pass with four tasks   2  1  0
    after the second pass          3  1  0

Invariants:
    I1. Work is O(changed), and O(nodes) for an entry that assigns tasks of a service.

Source: swarmkit manager/scheduler/scheduler.go, nodeset.go.
The eligibility of nodes is checked in `placement.py`.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Mapping, Sequence
from math import ceil

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    is_desired,
    occupies_node,
)
from simswarm.check.swarm.placement import find_ineligibility_reason, task_fits_on_node
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from simswarm.swarm.model.constraints import Subject, get_label_value, parse_label_key
from simswarm.swarm.model.objects import Node, Task, TaskState
from simswarm.swarm.store import Change

MAX_RECENT_FAILURES = 5
FAILURE_WINDOW: Duration = 4 * MINUTE
"""The period in which task failures count as recent.

The scheduler uses five minutes; this is shorter to allow for clock drift.
"""
_FAILED = (TaskState.FAILED, TaskState.REJECTED)
Version = tuple[str, int | None]
"""Service id and version of its spec."""
Branch = tuple[str, ...]
"""A path in the preference tree: a label value for each level, and finally the node id."""


class _PreferenceTree:
    """The nodes grouped by a service's placement preferences, with the task count of each group."""

    def __init__(
        self,
        nodes: Mapping[str, Node],
        levels: Sequence[tuple[Subject, str]],
        on_nodes: Mapping[str, int],
    ) -> None:
        self._paths: dict[str, Branch] = {
            id: (*(get_label_value(*level, node) for level in levels), id)
            for id, node in nodes.items()
        }
        self.counts: dict[Branch, int] = {}
        for id, branch_path in self._paths.items():
            for depth in range(1, len(branch_path) + 1):
                branch = branch_path[:depth]
                self.counts[branch] = self.counts.get(branch, 0) + on_nodes.get(id, 0)

    def get_branch(self, node_id: str, depth: int) -> Branch:
        """Return the branch of the placement preference tree that contains a node at `depth`."""
        return self._paths[node_id][:depth]

    def get_task_counts(self, node_id: str) -> list[int]:
        """Return the number of tasks in each group that contains the node."""
        branch_path = self._paths[node_id]
        return [self.counts[branch_path[:depth]] for depth in range(1, len(branch_path) + 1)]

    def find_first_differing_level(self, first: str, other: str) -> int:
        """Return the first level at which two nodes are in different groups."""
        pairs = zip(self._paths[first], self._paths[other], strict=True)
        return next((depth for depth, (a, b) in enumerate(pairs, 1) if a != b), 1)


class TasksAreSpreadEvenly(HistoryInvariant):
    """A task is assigned to the node, or group of nodes, with the fewest tasks of its service."""

    rule = "tasks are spread evenly"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._counts: dict[str, dict[str, int]] = {}
        """Service id → node id → number of its active tasks there."""
        self._failures: dict[Version, dict[str, deque[Instant]]] = {}
        """Version → node id → times at which its last tasks failed there."""
        self._last_task_end: dict[str, Instant] = {}
        """Node id → the last time at which a task on that node ended or was shut down."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        placed: dict[str, dict[str, list[Task]]] = {}
        at = self._history.now
        for task, old, is_deleted in self._history.task_changes:
            if not task.node_id:
                # `--force-new-cluster` can undo an assignment.
                if old is not None and _is_counted_by_scheduler(old):
                    self._decrement_task_count(old)
                continue
            was_active = _is_counted_by_scheduler(task if is_deleted else old)
            is_active = not is_deleted and _is_counted_by_scheduler(task)
            if is_active and not was_active:
                on_nodes = self._counts.setdefault(task.service_id, {})
                on_nodes[task.node_id] = on_nodes.get(task.node_id, 0) + 1
                # The scheduler doesn't choose the node of a global task, or of a copied one.
                if old is not None and not old.node_id:
                    new = placed.setdefault(task.service_id, {})
                    new.setdefault(task.node_id, []).append(task)
            elif was_active and not is_active:
                self._decrement_task_count(task)
            if not is_active:
                self._last_task_end[task.node_id] = at
                if old is not None and _has_just_failed(old, task):
                    failures = self._failures.setdefault((task.service_id, task.spec_version), {})
                    times = failures.setdefault(task.node_id, deque(maxlen=MAX_RECENT_FAILURES))
                    times.append(at)
        for tasks in placed.values():
            self._check_spread(tasks)
            if self._failures:
                self._check_failing_nodes_avoided(tasks)

    def _decrement_task_count(self, task: Task) -> None:
        on_nodes = self._counts[task.service_id]
        on_nodes[task.node_id] -= 1
        if not on_nodes[task.node_id]:
            del on_nodes[task.node_id]
            if not on_nodes:
                del self._counts[task.service_id]

    def _check_spread(self, tasks: Mapping[str, Sequence[Task]]) -> None:
        """Check that new tasks were not placed on a node much busier than another eligible node."""
        self.checked += 1
        sample_task = next(iter(tasks.values()))[0]
        on_nodes = self._counts[sample_task.service_id]
        nodes = self._history.nodes
        levels = [
            key
            for preference in sample_task.spec.placement.preferences
            if (key := parse_label_key(preference))
        ]
        if len(levels) > 1:
            return  # Swarm fills inner branches by earlier counts, so they may get too many
        highest_count = max(on_nodes[id] for id in tasks)
        if not levels and (
            highest_count < 2 or all(on_nodes.get(id, 0) > highest_count - 2 for id in nodes)
        ):
            return
        tree = _PreferenceTree(nodes, levels, on_nodes)
        chosen = max((id for id in tasks if id in nodes), key=tree.get_task_counts, default="")
        if not chosen:
            return
        for id in nodes:
            task = tasks[chosen][-1]
            depth = tree.find_first_differing_level(chosen, id)
            chosen_branch = tree.get_branch(chosen, depth)
            other_branch = tree.get_branch(id, depth)
            if tree.counts[other_branch] > tree.counts[
                chosen_branch
            ] - 2 or not self._is_node_eligible(id, task):
                continue
            if depth <= len(levels):
                limit = self._compute_max_branch_tasks(tree, chosen_branch, task, tasks)
                if tree.counts[chosen_branch] <= limit:
                    continue
            if depth > len(levels) and self._is_explained_by_placement_order(chosen, id, tasks):
                continue
            self.fail(
                f"{describe(task)} was assigned to {nodes[chosen].name} instead of "
                f"{nodes[id].name}; the service has {tree.counts[chosen_branch]} tasks on the "
                f"chosen node or group, and only {tree.counts[other_branch]} on the other"
            )
            return

    def _is_explained_by_placement_order(
        self, chosen_node: str, other_node: str, new_tasks_by_node: Mapping[str, Sequence[Task]]
    ) -> bool:
        """Return True if the scheduler's batch placement order can explain an uneven spread.

        The scheduler fills nodes in sorted order, so it may keep adding tasks to `chosen_node`
        after it has moved past `other_node`.
        """
        if other_node not in new_tasks_by_node:
            return False
        (task, *_) = new_tasks_by_node[chosen_node]
        new = len(new_tasks_by_node[chosen_node])
        turns = len(new_tasks_by_node[other_node])
        on_nodes = self._counts[task.service_id]
        for id in self._history.nodes:
            if id in (chosen_node, other_node):
                continue
            count = on_nodes.get(id, 0)
            before = count - len(new_tasks_by_node.get(id, ()))
            if before >= on_nodes[chosen_node] - turns or self._has_repeated_failures_on_node(
                task, id
            ):
                return True  # this node comes after the chosen one
            if new <= turns and before < count and before <= on_nodes[other_node]:
                return True  # it comes between them, and the chosen one is the last
        return False

    def _check_failing_nodes_avoided(self, tasks: Mapping[str, Sequence[Task]]) -> None:
        """Check that the scheduler avoids nodes where tasks with the same spec keep failing.

        Only failures under the current leader count. A better node that received a task of the same
        batch is ignored, because the scheduler doesn't revisit it.
        """
        history = self._history
        since = max(history.led_since, history.now - FAILURE_WINDOW)
        for node_id, (task, *_) in tasks.items():
            failed = self._get_failure_times(task, node_id)
            if (
                not self._has_repeated_failures_on_node(task, node_id)
                or failed[0] <= since
                or task.spec.placement.preferences
            ):
                continue
            better = next(
                (
                    id
                    for id in history.nodes
                    if id not in tasks and self._is_node_eligible(id, task)
                ),
                None,
            )
            if better is not None:
                names = f"{history.nodes[node_id].name} instead of {history.nodes[better].name}"
                message = f"was assigned to {names}, despite {len(failed)} recent failures there"
                self.fail(f"{describe(task)} {message}")

    def _get_failure_times(self, task: Task, node_id: str) -> Sequence[Instant]:
        """Return the times at which tasks of the same service and spec last failed on a node."""
        return self._failures.get((task.service_id, task.spec_version), {}).get(node_id, ())

    def _has_repeated_failures_on_node(self, task: Task, node_id: str) -> bool:
        return len(self._get_failure_times(task, node_id)) >= MAX_RECENT_FAILURES

    def _compute_max_branch_tasks(
        self,
        tree: _PreferenceTree,
        chosen_branch: Branch,
        task: Task,
        new_tasks_by_node: Mapping[str, Sequence[Task]],
    ) -> int:
        """Return the maximum number of tasks that a branch of the preference tree may have.

        Swarm divides the tasks among the branches that it considers available, and fills each
        branch up to its share. Each branch without an eligible node can cause another pass.
        """
        eligible_by_branch: dict[Branch, bool] = {chosen_branch: True}
        new_counts: Counter[Branch] = Counter()
        for id in self._history.nodes:
            branch_path = tree.get_branch(id, len(chosen_branch))
            new_counts[branch_path] += len(new_tasks_by_node.get(id, ()))
            if branch_path[:-1] == chosen_branch[:-1] and not eligible_by_branch.get(branch_path):
                eligible_by_branch[branch_path] = self._is_node_eligible(id, task)
        recently_ended = sum(
            1 for at in self._last_task_end.values() if self._history.is_recent(at)
        )
        counts = {branch: tree.counts[branch] for branch in eligible_by_branch}
        eligible = [count for branch, count in counts.items() if eligible_by_branch[branch]]
        unusable = [count for branch, count in counts.items() if not eligible_by_branch[branch]]
        # An unusable branch counts as available until Swarm tries it, and can raise the share.
        ordered = eligible + sorted(unusable, reverse=True)
        share = max(
            ceil((sum(ordered[:available]) + recently_ended) / available)
            for available in range(len(eligible), len(ordered) + 1)
        )
        # Each further pass can again give the branch its initial deficit, and a remainder of one.
        before = {branch: count - new_counts[branch] for branch, count in counts.items()}
        deficit = max(before.values()) - before[chosen_branch]
        # A branch that got a single task was served only once.
        return share + min(len(unusable) * (deficit + 1), new_counts[chosen_branch] - 1)

    def _is_node_eligible(self, node_id: str, task: Task) -> bool:
        """Return True if the scheduler could have chosen this node, even with stale state."""
        history = self._history
        node = history.nodes[node_id]
        return (
            not self._has_repeated_failures_on_node(task, node.id)
            and not history.is_recent(self._last_task_end.get(node.id, 0))
            and not history.has_node_changed_recently(node.id)
            and not find_ineligibility_reason(history, task, node)
            and task_fits_on_node(history, task, node)
        )


def _has_just_failed(old: Task, task: Task) -> bool:
    """Return True if a task has just failed or been rejected."""
    return task.status.state in _FAILED and old.status.state <= TaskState.RUNNING


def _is_counted_by_scheduler(task: Task | None) -> bool:
    """Return True if the scheduler counts this task when it compares nodes."""
    return task is not None and occupies_node(task) and is_desired(task)
