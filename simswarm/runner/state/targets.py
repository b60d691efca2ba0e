"""Resolves a target of a scenario (`leader`, `random(workers)`) to the nodes it means now.

Nodes are returned once each, managers before workers, in the natural order of their names. The
order appears in the trace.

Invariants:
    I1. The same view and the same state of the stream give the same nodes.
    I2. A random target draws from the run's own stream, and nothing else draws from that.
    I3. Only existing nodes are returned: an unknown name gives none.

Not here: how targets are written (`scenario/grammar/targets.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import (
    Group,
    Labelled,
    Named,
    Random,
    Running,
    Target,
    write_target,
)
from simswarm.scenario.model import Event
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.values import label


class Resolver:
    """Finds the nodes of targets."""

    def __init__(self, view: ClusterView, entropy: Entropy) -> None:
        self._view = view
        self._entropy = entropy

    def nodes(self, targets: Iterable[Target]) -> tuple[str, ...]:
        """Return the nodes that several targets refer to; perhaps none."""
        found: dict[str, None] = {}
        for target in targets:
            found.update(dict.fromkeys(self._resolve(target)))
        return tuple(found)

    def describe_unmatched(self, targets: Iterable[Target]) -> str:
        """Describe the first target that matches no node, rack or switch, or fewer nodes than it
        asks for; empty if there is none. This draws no random number."""
        for target in targets:
            count = self._count_matches(target)
            if count < (target.count if isinstance(target, Random) else 1):
                found = f"only {count} node{'s' * (count > 1)}" if count else "no node"
                return f"the target '{write_target(target)}' matched {found}"
        return ""

    def _count_matches(self, target: Target) -> int:
        match target:
            case Random(_, among):
                return len(self._resolve(among))
            case Named(name) if self._view.topology.forwards(name):
                return 1
        return len(self._resolve(target))

    def _resolve(self, target: Target) -> Sequence[str]:
        view = self._view
        managers, leader = view.members, view.truth.leader
        leader_first = sorted(managers, key=lambda name: name != leader)
        match target:
            case Named(name) if name in view.nodes:
                return (name,)
            case Named(name):
                rack = view.topology.racks.get(name, ())
                return [node for node in view.nodes if node in rack]
            case Group.LEADER:
                return (leader,) if leader else ()
            case Group.FOLLOWERS:
                return [name for name in managers if name != leader]
            case Group.MANAGERS:
                return managers
            case Group.WORKERS:
                return [name for name in view.nodes if name not in managers]
            case Group.ALL:
                return view.nodes
            case Group.MINORITY:
                return leader_first[: (len(managers) - 1) // 2]
            case Group.MAJORITY:
                return leader_first[::-1][: len(managers) // 2 + 1]
            case Labelled(key, value, equal):
                return [name for name in view.nodes if self._has_label(name, key, value) == equal]
            case Running(service):
                return self._running(service)
            case Random(count, of):
                return self._draw(count, self._resolve(of))

    def _has_label(self, name: str, key: str, value: str) -> bool:
        facts = self._view.committed.node_named(name)
        return facts is not None and label(facts.node.spec.labels, key) == value

    def _running(self, service: str) -> list[str]:
        facts = self._view.committed.services_by_name.get(service)
        ids = facts.per_node if facts is not None else {}
        running = {self._view.committed.node_name(id): None for id in ids}
        return [name for name in self._view.nodes if name in running]

    def _draw(self, count: int, names: Sequence[str]) -> list[str]:
        pool = list(names)
        self._entropy.shuffle(pool)
        chosen = pool[:count]
        return [name for name in names if name in chosen]


def absent(view: ClusterView, targets: Iterable[Target]) -> list[str]:
    """Return the names among the targets that no node, rack or switch has."""
    named = (target.name for target in targets if isinstance(target, Named))
    return [name for name in named if name not in view.nodes and not view.topology.forwards(name)]


def named_nodes(event: Event) -> Iterator[str]:
    """Yield the names of nodes, racks and switches in the targets and groups of an event."""
    return (target.name for target in find_selectors(event) if isinstance(target, Named))


def find_selectors(event: Event) -> Iterator[Named | Labelled | Running]:
    """Yield the targets of an event that select nodes by a name, a label or a service."""
    return _walk(tuple(dict(event.action).values()))


def _walk(value: object) -> Iterator[Named | Labelled | Running]:
    match value:
        case Named() | Labelled() | Running():
            yield value
        case Random(_, among):
            yield from _walk(among)
        case tuple():
            for item in value:
                yield from _walk(item)


def is_random(targets: Iterable[Target]) -> bool:
    """True if any of the targets is random."""
    return any(isinstance(target, Random) for target in targets)
