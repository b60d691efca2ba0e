"""Spreads the tasks of a service evenly over the suitable nodes, least loaded first.

Nodes are ranked by recent failures (if 5 or more), then active tasks of the service, then all
active tasks, then a hash. Placement preferences form a tree, with one level per preference and one
branch per label value. Tasks are divided so that the branches have equal numbers of the service's
tasks, then over the nodes of a branch.

            root                    8 tasks over az=a (1 node), az=b (4 nodes)
           /    \\                   → 4 on the single node of a, 1 on each of b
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
Not here: filters (`filters`), a node's free resources (`nodeinfo`).
"""

from __future__ import annotations

from bisect import insort
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from simswarm.swarm.base.time import Instant
from simswarm.swarm.manager.scheduler.filters import Pipeline
from simswarm.swarm.manager.scheduler.nodeinfo import (
    MAX_FAILURES,
    NodeInfo,
    ServiceVersion,
    hash_of,
    service_version,
)
from simswarm.swarm.manager.scheduler.tracker import NodesByLoad, Tracker
from simswarm.swarm.model.constraints import Subject, label_key, label_of
from simswarm.swarm.model.objects import Task

Rank = tuple[int, int, int]
Ranked = tuple[Rank, int, str, NodeInfo]
"""(rank when last checked, hash that decides between equals, node id, node)"""
HASH_MASK = 2**64 - 1


Assign = Callable[[Task, NodeInfo], None]
"""Carries out the placement of a task on a node."""


class Branch:
    """A node of the preference tree: contains branches by label value, or nodes."""

    def __init__(self) -> None:
        self.tasks = 0
        """Active tasks of the service below it when the tree was built."""
        self.branches: dict[str, Branch] = {}
        self.nodes: list[Ranked] = []
        """Best first; at most as many as there are tasks to place."""
        self.visited = False


class GroupPlacement:
    """Places a group of tasks with the same service and spec version."""

    def __init__(
        self, pipeline: Pipeline, tasks: Sequence[Task], assign: Assign, now: Instant
    ) -> None:
        """`tasks`: at least one. `now`: monotonic time."""
        first = tasks[0]
        self._tasks = deque(tasks)
        self._pipeline = pipeline
        self._assign = assign
        self._now = now
        self._service_id = first.service_id
        self._key: ServiceVersion = service_version(first)
        self._levels = preference_levels(first.spec.placement.preferences)
        self._hash = hash_of(first.id) | 1
        pipeline.prepare(first)

    def place(self, tracker: Tracker) -> list[Task]:
        """Place as many tasks as possible, and return the rest. The pipeline explains why they are
        left."""
        best = None if self._levels else self._least_loaded(tracker.nodes_by_load)
        if best is not None:
            self._place_on_nodes(len(best), best)
        else:
            self._place_in_branch(len(self._tasks), self._tree(tracker.nodes()))
        return list(self._tasks)

    def _least_loaded(self, nodes_by_load: NodesByLoad) -> list[NodeInfo] | None:
        """Return one node per task, if enough suitable nodes have no task of the service yet.

        These are then the best ones, and most nodes of a large swarm needn't be checked. Else None.
        """
        wanted = len(self._tasks)
        found: list[NodeInfo] = []
        for nodes in nodes_by_load:
            for info in self._free_nodes(nodes):
                if self._pipeline.passes(info):
                    found.append(info)
                    if len(found) == wanted:
                        return found
        self._pipeline.reset()
        return None

    def _free_nodes(self, nodes: Collection[NodeInfo]) -> Iterator[NodeInfo]:
        """Yield the nodes that have no task of the service and few failures, in order of hash.

        Hashes are spread evenly, so those up to `limit` are usually enough. Ranking only these is
        three times as fast with thousands of nodes.
        """
        own_hash = self._hash
        limit = HASH_MASK * (2 * len(self._tasks) + 8) // len(nodes)
        yield from self._ranked([i for i in nodes if i.hash * own_hash & HASH_MASK <= limit])
        yield from self._ranked([i for i in nodes if i.hash * own_hash & HASH_MASK > limit])

    def _ranked(self, nodes: Iterable[NodeInfo]) -> list[NodeInfo]:
        ranked = sorted(
            (info.hash * self._hash & HASH_MASK, info.node.id, info)
            for info in nodes
            if self._service_id not in info.active_by_service
            and not (info.has_failures and self._rank(info)[0])
        )
        return [info for _, _, info in ranked]

    def _rank(self, info: NodeInfo) -> Rank:
        failures = info.recent_failures(self._key, self._now)
        return (
            failures if failures >= MAX_FAILURES else 0,
            info.active_tasks(self._service_id),
            info.active,
        )

    def _tree(self, nodes: Iterable[NodeInfo]) -> Branch:
        """Build the preference tree.

        Once a branch has as many nodes as there are tasks, only better nodes are filtered. For one
        task and a thousand nodes these are a handful.
        """
        root, most = Branch(), len(self._tasks)
        service_id, own_hash = self._service_id, self._hash
        for info in nodes:
            active = info.active_by_service.get(service_id, 0)
            branch = root
            branch.tasks += active
            for subject, key in self._levels:
                value = label_of(subject, key, info.node)
                next_branch = branch.branches.get(value)
                if next_branch is None:
                    next_branch = branch.branches[value] = Branch()
                branch = next_branch
                branch.tasks += active
            rank = self._rank(info) if info.has_failures else (0, active, info.active)
            best = branch.nodes
            is_full = len(best) >= most
            if is_full and rank > best[-1][0]:
                continue
            ranked = rank, info.hash * own_hash & HASH_MASK, info.node.id, info
            if is_full and ranked > best[-1]:
                continue
            if self._pipeline.passes(info):
                if is_full:
                    best.pop()
                insort(best, ranked)
        return root

    def _place_in_branch(self, wanted: int, tree: Branch) -> int:
        """Place up to `wanted` tasks in a branch, and return how many were placed."""
        if not tree.branches:
            nodes = self._ordered(tree)
            return self._place_on_nodes(wanted, nodes) if nodes else 0
        branches = [tree.branches[value] for value in sorted(tree.branches, key=self._branch_key)]
        placed, usable = 0, tree.tasks
        full = [False] * len(branches)
        while placed < wanted and not all(full):
            target, odd = divmod(usable + wanted - placed, full.count(False))
            for number, branch in enumerate(branches):
                if full[number] or branch.tasks > target or (branch.tasks == target and not odd):
                    continue
                share = target - branch.tasks + (1 if odd else 0)
                got = self._place_in_branch(share, branch)
                placed += got
                if got < share:
                    full[number] = True
                    usable -= branch.tasks
                elif odd:
                    odd -= 1
        return placed

    def _branch_key(self, value: str) -> tuple[int, str]:
        """Return the sort key of a branch among equals."""
        return hash_of(value) * self._hash & HASH_MASK, value

    def _ordered(self, leaf: Branch) -> list[NodeInfo]:
        """Return the nodes of a leaf, best first. On later visits they are filtered again, as they
        fill up."""
        if leaf.visited:
            leaf.nodes = sorted(
                (self._rank(info), hash, id, info)
                for _, hash, id, info in leaf.nodes
                if self._pipeline.passes(info)
            )
        leaf.visited = True
        return [info for *_, info in leaf.nodes]

    def _place_on_nodes(self, wanted: int, nodes: Sequence[NodeInfo]) -> int:
        """Place up to `wanted` tasks: the first pass evens the nodes out, later ones take turns."""
        placed, at, count = 0, 0, len(nodes)
        full = [False] * count
        while self._tasks:
            info = nodes[at % count]
            self._assign(self._tasks.popleft(), info)
            placed += 1
            if placed == wanted:
                break
            # in the first pass stay on a node until the next one is emptier
            if at + 1 >= count or self._rank(nodes[at + 1]) < self._rank(info):
                at += 1
            started = at
            while full[at % count] or not self._pipeline.passes(nodes[at % count]):
                full[at % count] = True
                at += 1
                if at - started == count:
                    return placed
        return placed


def preference_levels(preferences: Sequence[str]) -> tuple[tuple[Subject, str], ...]:
    """Return the levels of the tree. Preferences that aren't labels are ignored."""
    levels = (label_key(descriptor) for descriptor in preferences)
    return tuple(level for level in levels if level is not None)
