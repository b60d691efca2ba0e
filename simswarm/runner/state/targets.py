"""Resolves a scenario's targets, such as `leader` or `random(workers)`, to the matching nodes.

Nodes are returned once each, managers before workers, in the natural order of their names. The
order appears in the trace. The syntax of targets is defined in `scenario/grammar/targets.py`.

Invariants:
    I1. The same view and the same state of the random stream give the same nodes.
    I2. Random targets draw from a dedicated random stream that nothing else uses.
    I3. Only existing nodes are returned: an unknown name gives none.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import (
    Each,
    Group,
    LabelSelector,
    Named,
    Random,
    Running,
    Target,
    serialize_target,
)
from simswarm.scenario.model import Event
from simswarm.swarm.base.entropy import Entropy


class Resolver:
    """Resolves targets to node names, based on the cluster's current state."""

    def __init__(self, view: ClusterView, entropy: Entropy) -> None:
        self._view = view
        self._entropy = entropy

    def nodes(self, targets: Iterable[Target]) -> tuple[str, ...]:
        """Return the names of the nodes that match any of the targets; the result may be empty."""
        matches: dict[str, None] = {}
        for target in targets:
            matches.update(dict.fromkeys(self._resolve_target(target)))
        return tuple(matches)

    def describe_unmatched(self, targets: Iterable[Target]) -> str:
        """Describe the first target that matches too few nodes, or return "" if there is none.

        A rack or a switch also counts as a match. This method draws no random numbers.
        """
        for target in targets:
            count = self._count_matches(target)
            if count < (target.count if isinstance(target, Random) else 1):
                noun = "nodes" if count > 1 else "node"
                matches = f"only {count} {noun}" if count else "no node"
                return f"the target '{serialize_target(target)}' matched {matches}"
        return ""

    def _count_matches(self, target: Target) -> int:
        match target:
            case Random(_, among):
                return len(self._resolve_target(among))
            case Named(name) if self._view.topology.can_forward(name):
                return 1
        return len(self._resolve_target(target))

    def _resolve_target(self, target: Target) -> Sequence[str]:
        view = self._view
        leader = view.truth.leader
        match target:
            case Named(name) if name in view.nodes:
                return (name,)
            case Named(name):
                rack = view.topology.racks.get(name, ())
                return [node for node in view.nodes if node in rack]
            case Group.LEADER:
                return (leader,) if leader else ()
            case Group.FOLLOWERS:
                return [name for name in view.members if name != leader]
            case Group.MANAGERS:
                return view.members
            case Group.WORKERS:
                managers = view.members
                return [name for name in view.nodes if name not in managers]
            case Group.ALL:
                return view.nodes
            case Group.MINORITY:
                return self._list_managers_leader_first()[: (len(view.members) - 1) // 2]
            case Group.MAJORITY:
                return self._list_managers_leader_first()[::-1][: len(view.members) // 2 + 1]
            case LabelSelector(key, value, equal):
                return [name for name in view.nodes if self._has_label(name, key, value) == equal]
            case Running(service):
                return self._find_nodes_running(service)
            case Random(count, of):
                return self._draw_nodes(count, self._resolve_target(of))
            case Each(of):  # `runner/turns/` takes these one at a time.
                return self._resolve_target(of)

    def _list_managers_leader_first(self) -> list[str]:
        return sorted(self._view.members, key=lambda name: name != self._view.truth.leader)

    def _has_label(self, name: str, key: str, value: str) -> bool:
        facts = self._view.committed.find_node(name)
        return facts is not None and self._view.committed.get_label(facts.node, key) == value

    def _find_nodes_running(self, service: str) -> list[str]:
        facts = self._view.committed.services_by_name.get(service)
        ids = facts.per_node if facts is not None else {}
        running = {self._view.committed.node_name(id): None for id in ids}
        return [name for name in self._view.nodes if name in running]

    def _draw_nodes(self, count: int, names: Sequence[str]) -> list[str]:
        pool = list(names)
        self._entropy.shuffle(pool)
        chosen = pool[:count]
        return [name for name in names if name in chosen]


def find_unknown_names(view: ClusterView, targets: Iterable[Target]) -> list[str]:
    """Return the names among the targets that match no node, rack or switch."""
    named = (target.name for target in targets if isinstance(target, Named))
    return [
        name for name in named if name not in view.nodes and not view.topology.can_forward(name)
    ]


def find_selectors(event: Event) -> Iterator[Target]:
    """Yield an event's targets that select nodes by a name, a label, a service or leadership."""
    return walk_targets(tuple(dict(event.action).values()))


def walk_targets(value: object) -> Iterator[Target]:
    """Yield the names, labels, services and `leader` in a target, or in nested tuples of them."""
    match value:
        case Named() | LabelSelector() | Running() | Group.LEADER:
            yield value
        case Random(of=among) | Each(of=among):
            yield from walk_targets(among)
        case tuple():
            for item in value:
                yield from walk_targets(item)


def is_random(targets: Iterable[Target]) -> bool:
    """Return True if any of the targets is random."""
    return any(isinstance(target, Random) for target in targets)
