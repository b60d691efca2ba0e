"""Checks that tasks are spread evenly over nodes and placement preferences.

Of the eligible nodes, a task goes to one with the fewest tasks of its service. With placement
preferences, it goes to a branch that has no more than its share. A node on which five tasks of a
version have failed recently gets no more of them, unless all others are full.

Swarm divides the tasks of a service by its first preference, then within each branch by the next
one, and finally between nodes. It never moves tasks later, so only the choice for new tasks is
checked.

Tasks that are placed together can end up unevenly spread. Swarm sorts the nodes once, fills each
until the next has fewer tasks, and takes turns only when it has reached the last:

    tasks on nodes a, b, c         0  0  5
    after six more                 1  5  5

Invariants:
    I1. Work is O(changed), and O(nodes) for an entry that assigns tasks of a service.

Source: swarmkit manager/scheduler/scheduler.go, nodeset.go.
Not here: which nodes are eligible (`placement.py`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping, Sequence

from simswarm.check.swarm.committed_history import (
    CommittedHistory,
    HistoryInvariant,
    is_desired,
    occupies_node,
)
from simswarm.check.swarm.placement import obstacle, task_fits
from simswarm.check.swarm.tasks import describe
from simswarm.swarm.base.time import MINUTE, Duration, Instant
from simswarm.swarm.model.constraints import Subject, label_key, label_of
from simswarm.swarm.model.objects import Node, Task, TaskState
from simswarm.swarm.store import Change

MAX_RECENT_FAILURES = 5
FAILURE_WINDOW: Duration = 4 * MINUTE
"""The scheduler remembers failures for five minutes; this is less, because clocks differ."""
_FAILED = (TaskState.FAILED, TaskState.REJECTED)
Version = tuple[str, int | None]
"""Service id and version of its spec."""
Place = tuple[str, ...]
"""Values of the labels in the placement preferences, down to a level; the last one is the node's
id."""


class _Tree:
    """The nodes, grouped by a service's placement preferences, and the number of its tasks in each
    group."""

    def __init__(
        self,
        nodes: Mapping[str, Node],
        levels: Sequence[tuple[Subject, str]],
        on_nodes: Mapping[str, int],
    ) -> None:
        self._places: dict[str, Place] = {
            id: (*(label_of(*level, node) for level in levels), id) for id, node in nodes.items()
        }
        self.counts: dict[Place, int] = {}
        for id, place in self._places.items():
            for depth in range(1, len(place) + 1):
                branch = place[:depth]
                self.counts[branch] = self.counts.get(branch, 0) + on_nodes.get(id, 0)

    def place(self, node_id: str, depth: int) -> Place:
        """Return the group of a node at a level."""
        return self._places[node_id][:depth]

    def task_counts(self, node_id: str) -> list[int]:
        """Return the number of tasks in each group that contains the node."""
        place = self._places[node_id]
        return [self.counts[place[:depth]] for depth in range(1, len(place) + 1)]

    def first_differing_level(self, first: str, other: str) -> int:
        """Return the first level at which two nodes are in different groups."""
        pairs = zip(self._places[first], self._places[other], strict=True)
        return next((depth for depth, (a, b) in enumerate(pairs, 1) if a != b), 1)


class TasksAreSpreadEvenly(HistoryInvariant):
    """A task goes to the node, or the group of nodes, with the fewest tasks of its service."""

    rule = "tasks are spread evenly"
    watched_kinds = (Task,)

    def __init__(self, history: CommittedHistory) -> None:
        super().__init__(history)
        self._counts: dict[str, dict[str, int]] = {}
        """Service id → node id → number of its active tasks there."""
        self._failures: dict[Version, dict[str, deque[Instant]]] = {}
        """Version → node id → times at which its last tasks failed there."""
        self._last_task_end: dict[str, Instant] = {}
        """Node id → when a task there last ended or was told to stop."""

    def on_committed(self, changes: Sequence[Change], index: int) -> None:
        placed: dict[str, dict[str, list[Task]]] = {}
        at = self._history.now
        for task, old, is_deleted in self._history.task_changes:
            if not task.node_id:
                continue
            was = _is_active(task if is_deleted else old)
            is_active = not is_deleted and _is_active(task)
            if is_active and not was:
                on_nodes = self._counts.setdefault(task.service_id, {})
                on_nodes[task.node_id] = on_nodes.get(task.node_id, 0) + 1
                # The first slot of a replicated job is 0, like that of every global task.
                if task.slot or (old is not None and not old.node_id):
                    new = placed.setdefault(task.service_id, {})
                    new.setdefault(task.node_id, []).append(task)
            elif was and not is_active:
                self._uncount(task)
            if not is_active:
                self._last_task_end[task.node_id] = at
                if old is not None and _fails(old, task):
                    failures = self._failures.setdefault((task.service_id, task.spec_version), {})
                    times = failures.setdefault(task.node_id, deque(maxlen=MAX_RECENT_FAILURES))
                    times.append(at)
        for tasks in placed.values():
            self._check_spread(tasks)
            if self._failures:
                self._check_failures(tasks)

    def _uncount(self, task: Task) -> None:
        on_nodes = self._counts[task.service_id]
        on_nodes[task.node_id] -= 1
        if not on_nodes[task.node_id]:
            del on_nodes[task.node_id]
            if not on_nodes:
                del self._counts[task.service_id]

    def _check_spread(self, tasks: Mapping[str, Sequence[Task]]) -> None:
        """Check the task that went to the fullest place."""
        self.checked += 1
        some = next(iter(tasks.values()))[0]
        on_nodes, nodes = self._counts[some.service_id], self._history.nodes
        levels = [
            key for preference in some.spec.placement.preferences if (key := label_key(preference))
        ]
        if len(levels) > 1:
            return  # Swarm fills inner branches by earlier counts, so they may get too many
        most = max(on_nodes[id] for id in tasks)
        if not levels and (most < 2 or all(on_nodes.get(id, 0) > most - 2 for id in nodes)):
            return
        tree = _Tree(nodes, levels, on_nodes)
        chosen = max((id for id in tasks if id in nodes), key=tree.task_counts, default="")
        if not chosen:
            return
        for id in nodes:
            task = tasks[chosen][-1]
            depth = tree.first_differing_level(chosen, id)
            here, there = tree.place(chosen, depth), tree.place(id, depth)
            if tree.counts[there] > tree.counts[here] - 2 or not self._is_eligible(id, task):
                continue
            if depth <= len(levels) and tree.counts[here] <= self._share(tree, here, task):
                continue
            if depth > len(levels) and self._fills_up(chosen, id, tasks):
                continue
            went = f"{nodes[chosen].name} with {tree.counts[here]} of its service"
            other = f"{nodes[id].name} with {tree.counts[there]}"
            self.fail(f"{describe(task)} went to {went}, not to {other}")
            return

    def _fills_up(self, chosen: str, other: str, placed: Mapping[str, Sequence[Task]]) -> bool:
        """Return True if Swarm had already given the other node its tasks when it filled the chosen
        one."""
        if other not in placed:
            return False
        (task, *_), new, turns = placed[chosen], len(placed[chosen]), len(placed[other])
        on_nodes = self._counts[task.service_id]
        for id in self._history.nodes:
            if id in (chosen, other):
                continue
            count = on_nodes.get(id, 0)
            before = count - len(placed.get(id, ()))
            if before >= on_nodes[chosen] - turns or self._has_failed_often(task, id):
                return True  # this node comes after the chosen one
            if new <= turns and before < count and before <= on_nodes[other]:
                return True  # it comes between them, and the chosen one is the last
        return False

    def _check_failures(self, tasks: Mapping[str, Sequence[Task]]) -> None:
        """Report tasks on a node where the present leader has seen many tasks of their version
        fail. Swarm doesn't return to a better node that has got one of the tasks."""
        history = self._history
        since = max(history.led_since, history.now - FAILURE_WINDOW)
        for node_id, (task, *_) in tasks.items():
            failed = self._failed(task, node_id)
            if (
                not self._has_failed_often(task, node_id)
                or failed[0] <= since
                or task.spec.placement.preferences
            ):
                continue
            better = next(
                (id for id in history.nodes if id not in tasks and self._is_eligible(id, task)),
                None,
            )
            if better is not None:
                names = f"{history.nodes[node_id].name}, not to {history.nodes[better].name}"
                message = f"went to {names}, though {len(failed)} have just failed there"
                self.fail(f"{describe(task)} {message}")

    def _failed(self, task: Task, node_id: str) -> Sequence[Instant]:
        """Return when the last tasks of the same version failed on a node."""
        return self._failures.get((task.service_id, task.spec_version), {}).get(node_id, ())

    def _has_failed_often(self, task: Task, node_id: str) -> bool:
        return len(self._failed(task, node_id)) >= MAX_RECENT_FAILURES

    def _share(self, tree: _Tree, here: Place, task: Task) -> int:
        """Return how many tasks a branch may have: Swarm divides them between the branches that it
        takes for free, and fills each up to its share."""
        is_open: dict[Place, bool] = {here: True}
        for id in self._history.nodes:
            place = tree.place(id, len(here))
            if place[:-1] == here[:-1] and not is_open.get(place):
                is_open[place] = self._is_eligible(id, task)
        left = sum(1 for at in self._last_task_end.values() if self._history.is_recent(at))
        every = [tree.counts[place] for place in is_open]
        some = [tree.counts[place] for place, takes in is_open.items() if takes]
        return max(-(-(sum(counts) + left) // len(counts)) for counts in (every, some))

    def _is_eligible(self, node_id: str, task: Task) -> bool:
        """Return True if the scheduler could have chosen this node, as far as it knew."""
        history = self._history
        node = history.nodes[node_id]
        return (
            not self._has_failed_often(task, node.id)
            and not history.is_recent(self._last_task_end.get(node.id, 0))
            and not history.has_just_changed(node.id)
            and not obstacle(history, task, node)
            and task_fits(history, task, node)
        )


def _fails(old: Task, task: Task) -> bool:
    """Return True if a task has just failed or been rejected."""
    return task.status.state in _FAILED and old.status.state <= TaskState.RUNNING


def _is_active(task: Task | None) -> bool:
    """Return True if the scheduler counts this task when it compares nodes."""
    return task is not None and occupies_node(task) and is_desired(task)
