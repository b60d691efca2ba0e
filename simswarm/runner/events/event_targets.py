"""Resolves the targets of an event that fires, and remembers the nodes that random targets drew.

`state/targets.py` defines the nodes that each kind of target matches.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from simswarm.runner.events.handler_interface import Occurrence
from simswarm.runner.state.targets import Resolver, find_unknown_names, is_random
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import Target
from simswarm.swarm.base.entropy import Entropy


class ResolvedTargets(NamedTuple):
    """The nodes that one field of an action selects."""

    nodes: tuple[str, ...]
    missed: str
    """A description of the first target that matched too few nodes; empty if there is none."""


class EventTargets:
    """Resolves the targets of a run's events."""

    def __init__(self, view: ClusterView, entropy: Entropy) -> None:
        self._view = view
        self._entropy = entropy
        self.drawn: dict[int, dict[str, tuple[str, ...]]] = {}
        """The nodes of random targets: event index → field → nodes; for the locked scenario."""

    def resolve(
        self, occurrence: Occurrence, targets: Sequence[Target], field: str = "target"
    ) -> ResolvedTargets:
        """Return the nodes that match `targets`, which are the value of an action's `field`."""
        if occurrence.turn is not None:
            return ResolvedTargets(occurrence.turn, "")
        # Every occurrence of an event draws its own random targets.
        suffix = f"/{occurrence.count}" if occurrence.count > 1 else ""
        stream = self._entropy.fork(f"targets/{occurrence.number}/{field}{suffix}")
        resolver = Resolver(self._view, stream)
        nodes = resolver.nodes(targets)
        missed = resolver.describe_unmatched(targets)
        # The locked scenario keeps missed targets as written, so that its verdict is the same.
        if not missed and is_random(targets):
            self.drawn.setdefault(occurrence.number, {})[field] = nodes
        return ResolvedTargets(nodes, missed)

    def describe_missing(
        self, occurrence: Occurrence, targets: Sequence[Target], found: Sequence[str]
    ) -> list[str]:
        """Return a remark if a target names an unknown node, or if nothing was `found`."""
        if unknown := find_unknown_names(self._view, targets):
            return [f"there is no node {' or '.join(unknown)}"]
        if not found:
            return [f"{occurrence.event.verb}: the target matches no node"]
        return []
