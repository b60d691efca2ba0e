r"""Spreads the tasks of a service evenly over the suitable nodes, least loaded first.

Nodes are ranked by recent failures (if 5 or more), then active tasks of the service, then all
active tasks, then a hash. Placement preferences form a tree, with one level per preference and one
branch per label value. Tasks are divided so that the branches have equal numbers of the service's
tasks, then over the nodes of a branch.

            root                    8 tasks over az=a (1 node), az=b (4 nodes)
           /    \                   → 4 on the single node of a, 1 on each of b
        az=a    az=b

Where Swarm uses the random order of a map, the order here is fixed: tasks by slot and id; equal
nodes and branches by a hash of their names and the first task's id. With names alone every group
would start on the same node, and start-first updates would become ever more uneven.

Invariants:
    I1. Every task is placed at most once, and only on a node that passes the pipeline at that time.
    I2. The division ends: each pass places a task or finds a branch full. A branch may get more
        tasks than intended, because the counts date from the building of the tree. Docker 20.10
        then loops forever; this doesn't.

Source: swarmkit manager/scheduler/scheduler.go (scheduleTaskGroup, scheduleNTasksOnSubtree,
scheduleNTasksOnNodes), nodeset.go (tree).
Filters are implemented in `filters.py`, and the accounting of free resources in `nodeinfo.py`.
"""

from __future__ import annotations

from bisect import insort
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.scheduler.filters import FilterPipeline
from simswarm.swarm.manager.scheduler.nodeinfo import (
    MAX_FAILURES,
    NodeInfo,
    ServiceVersion,
    get_service_version_key,
    hash_object_id,
)
from simswarm.swarm.manager.scheduler.tracker import NodesByLoad, Tracker
from simswarm.swarm.model.constraints import Subject, get_label_value, parse_label_key
from simswarm.swarm.model.objects import Task

Rank = tuple[int, int, int]
RankedNode = tuple[Rank, int, str, NodeInfo]
"""A node's sort entry: (rank when last checked, tie-breaking hash, node id, node)."""
HASH_MASK = 2**64 - 1


Assign = Callable[[Task, NodeInfo], None]
"""A callback that assigns a task to a node."""


class PreferenceBranch:
    """A subtree of the placement preference tree, with branches by label value or swarm nodes."""

    def __init__(self) -> None:
        self.tasks = 0
        """The number of the service's active tasks in this subtree when the tree was built."""
        self.branches: dict[str, PreferenceBranch] = {}
        self.nodes: list[RankedNode] = []
        """The candidate nodes of a leaf, best first; at most as many as there are tasks to place.
        """
        self.visited = False


class GroupPlacement:
    """Places a group of tasks with the same service and spec version."""

    def __init__(
        self, pipeline: FilterPipeline, tasks: Sequence[Task], assign: Assign, now: Instant
    ) -> None:
        """Prepare to place `tasks`, which must not be empty. `now` is monotonic time."""
        first = tasks[0]
        self._tasks = deque(tasks)
        self._pipeline = pipeline
        self._assign = assign
        self._now = now
        self._service_id = first.service_id
        self._key: ServiceVersion = get_service_version_key(first)
        self._levels = parse_preference_levels(first.spec.placement.preferences)
        # An odd multiplier is invertible modulo 2**64, so distinct node hashes stay distinct.
        self._hash = hash_object_id(first.id) | 1
        pipeline.prepare(first)

    def place(self, tracker: Tracker) -> list[Task]:
        """Assign as many tasks as possible to nodes, and return the unassigned tasks.

        `FilterPipeline.explain` reports why the remaining tasks could not be placed.
        """
        best = None if self._levels else self._find_least_loaded_nodes(tracker.nodes_by_load)
        if best is not None:
            self._place_on_nodes(len(best), best)
        else:
            self._place_in_branch(len(self._tasks), self._build_preference_tree(tracker.nodes()))
        return list(self._tasks)

    def _find_least_loaded_nodes(self, nodes_by_load: NodesByLoad) -> list[NodeInfo] | None:
        """Return the least loaded suitable nodes that run no task of the service, one per task.

        This fast path avoids checking most nodes of a large swarm. Return None if there are not
        enough such nodes.
        """
        task_count = len(self._tasks)
        chosen: list[NodeInfo] = []
        for nodes in nodes_by_load:
            for info in self._iter_nodes_without_service(nodes):
                if self._pipeline.passes(info):
                    chosen.append(info)
                    if len(chosen) == task_count:
                        return chosen
        self._pipeline.reset()
        return None

    def _iter_nodes_without_service(self, nodes: Collection[NodeInfo]) -> Iterator[NodeInfo]:
        """Yield the nodes that have no task of the service and few failures, in order of hash.

        Hashes are spread evenly, so those up to `limit` are usually enough. Ranking only these is
        three times as fast with thousands of nodes.
        """
        group_hash = self._hash
        limit = HASH_MASK * (2 * len(self._tasks) + 8) // len(nodes)
        yield from self._sort_nodes_without_service(
            [info for info in nodes if info.hash * group_hash & HASH_MASK <= limit]
        )
        yield from self._sort_nodes_without_service(
            [info for info in nodes if info.hash * group_hash & HASH_MASK > limit]
        )

    def _sort_nodes_without_service(self, nodes: Iterable[NodeInfo]) -> list[NodeInfo]:
        ranked = sorted(
            (info.hash * self._hash & HASH_MASK, info.node.id, info)
            for info in nodes
            if self._service_id not in info.active_by_service
            and not (info.has_failures and self._rank_node(info)[0])
        )
        return [info for _, _, info in ranked]

    def _rank_node(self, info: NodeInfo) -> Rank:
        failures = info.count_recent_failures(self._key, self._now)
        return (
            failures if failures >= MAX_FAILURES else 0,
            info.count_active_tasks(self._service_id),
            info.active,
        )

    def _build_preference_tree(self, nodes: Iterable[NodeInfo]) -> PreferenceBranch:
        """Build the preference tree.

        Once a branch has as many nodes as there are tasks, only better nodes are filtered. For one
        task and a thousand nodes these are a handful.
        """
        root = PreferenceBranch()
        max_nodes = len(self._tasks)
        service_id = self._service_id
        group_hash = self._hash
        for info in nodes:
            active = info.active_by_service.get(service_id, 0)
            branch = root
            branch.tasks += active
            for subject, key in self._levels:
                value = get_label_value(subject, key, info.node)
                next_branch = branch.branches.get(value)
                if next_branch is None:
                    next_branch = branch.branches[value] = PreferenceBranch()
                branch = next_branch
                branch.tasks += active
            rank = self._rank_node(info) if info.has_failures else (0, active, info.active)
            best = branch.nodes
            is_full = len(best) >= max_nodes
            if is_full and rank > best[-1][0]:
                continue
            ranked = rank, info.hash * group_hash & HASH_MASK, info.node.id, info
            if is_full and ranked > best[-1]:
                continue
            if self._pipeline.passes(info):
                if is_full:
                    best.pop()
                insort(best, ranked)
        return root

    def _place_in_branch(self, max_tasks: int, tree: PreferenceBranch) -> int:
        """Place up to `max_tasks` tasks in a branch, and return how many were placed."""
        if not tree.branches:
            nodes = self._sort_leaf_nodes(tree)
            return self._place_on_nodes(max_tasks, nodes) if nodes else 0
        branches = [
            tree.branches[value] for value in sorted(tree.branches, key=self._branch_sort_key)
        ]
        placed = 0
        tasks_in_open_branches = tree.tasks
        full = [False] * len(branches)
        while placed < max_tasks and not all(full):
            target, remainder = divmod(
                tasks_in_open_branches + max_tasks - placed, full.count(False)
            )
            for number, branch in enumerate(branches):
                if (
                    full[number]
                    or branch.tasks > target
                    or (branch.tasks == target and not remainder)
                ):
                    continue
                share = target - branch.tasks + (1 if remainder else 0)
                placed_in_branch = self._place_in_branch(share, branch)
                placed += placed_in_branch
                if placed_in_branch < share:
                    full[number] = True
                    tasks_in_open_branches -= branch.tasks
                elif remainder:
                    remainder -= 1
        return placed

    def _branch_sort_key(self, value: str) -> tuple[int, str]:
        """Return the sort key that breaks ties between branches of the preference tree."""
        return hash_object_id(value) * self._hash & HASH_MASK, value

    def _sort_leaf_nodes(self, leaf: PreferenceBranch) -> list[NodeInfo]:
        """Return the nodes in a leaf of the preference tree, best ranked first.

        On repeated visits the nodes are filtered again, because earlier placements use up
        resources.
        """
        if leaf.visited:
            leaf.nodes = sorted(
                (self._rank_node(info), hash, id, info)
                for _, hash, id, info in leaf.nodes
                if self._pipeline.passes(info)
            )
        leaf.visited = True
        return [info for *_, info in leaf.nodes]

    def _place_on_nodes(self, max_tasks: int, nodes: Sequence[NodeInfo]) -> int:
        """Place up to `max_tasks` tasks: even out the nodes' load first, then go round-robin."""
        placed = 0
        position = 0
        count = len(nodes)
        full = [False] * count
        while self._tasks:
            info = nodes[position % count]
            self._assign(self._tasks.popleft(), info)
            placed += 1
            if placed == max_tasks:
                break
            # in the first pass stay on a node until the next one is emptier
            if position + 1 >= count or self._rank_node(nodes[position + 1]) < self._rank_node(
                info
            ):
                position += 1
            started = position
            while full[position % count] or not self._pipeline.passes(nodes[position % count]):
                full[position % count] = True
                position += 1
                if position - started == count:
                    return placed
        return placed


def parse_preference_levels(preferences: Sequence[str]) -> tuple[tuple[Subject, str], ...]:
    """Parse spread preferences into label keys, one per tree level. Skip non-label preferences."""
    levels = (parse_label_key(descriptor) for descriptor in preferences)
    return tuple(level for level in levels if level is not None)
