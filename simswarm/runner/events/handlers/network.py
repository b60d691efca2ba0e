"""Handles the actions that break and repair the network: `partition`, `link` and `heal`.

`topology_faults.py` finds the physical links that targets such as a switch stand for.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import combinations, product
from typing import NamedTuple, TypeAlias, assert_never

from simswarm.runner.events.event_targets import EventTargets
from simswarm.runner.events.handler_interface import (
    ZERO_ENDS_NO_FAULT,
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.events.topology_faults import (
    Links,
    find_links_between,
    find_named_switches,
    find_outgoing_links,
)
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import Target, serialize_target
from simswarm.scenario.links import convert_link_fault
from simswarm.scenario.model import Event, actions
from simswarm.worlds.sim.distributions import MILLION
from simswarm.worlds.sim.network.faults import LINK_KINDS, FaultID, LinkFault
from simswarm.worlds.world import World

NetworkAction: TypeAlias = actions.Partition | actions.LinkFault | actions.Heal
Sides: TypeAlias = Sequence[Sequence[str]]
"""Groups of nodes or switches. A fault affects the links between different groups."""

NOTHING_TO_HEAL = "no matching partition or link fault is active: heal does nothing"


class _Cut(NamedTuple):
    """The resolved groups of a partition."""

    sides: Sides
    """Disjoint groups of nodes. The nodes that no group names form the last one."""
    links: Sequence[Links]
    """The physical links that lead out of the groups' switches."""
    missed: str
    """A description of a target that matched too few nodes; empty if there is none."""


@dataclass(slots=True, eq=False, repr=False)
class NetworkHandler:
    """Injects and heals network faults."""

    _world: World
    _view: ClusterView
    _targets: EventTargets
    _faults: dict[FaultID, Event] = field(default_factory=dict, init=False)
    """The faults that have not been undone, and the events that caused them."""

    def prepare(self, occurrence: Occurrence, action: NetworkAction) -> PreparedAction:
        """Return what an action is about to do."""
        match action:
            case actions.Partition():
                return self._prepare_partition(occurrence, action)
            case actions.LinkFault():
                return self._prepare_link_fault(occurrence, action)
            case actions.Heal():
                return self._prepare_heal(occurrence, action)
            case _:
                assert_never(action)

    def describe_active_faults(self) -> list[str]:
        """Describe the network faults that have not been undone."""
        descriptions = []
        for event in self._faults.values():
            whose = f"event '{event.id}'" if event.id else f"the {event.verb} event"
            descriptions.append(f"network faults of {whose} are active")
        return descriptions

    # ── partition ────────────────────────────────────────────────────────────────────────────

    def _prepare_partition(
        self, occurrence: Occurrence, action: actions.Partition
    ) -> PreparedAction:
        cut = self._resolve_groups(occurrence, action.groups)
        nodes = tuple(name for side in cut.sides for name in side)
        targets = [target for group in action.groups for target in group]
        remarks = self._targets.describe_missing(occurrence, targets, nodes)
        no_effect = None
        if len(cut.sides) > 1:
            shown = cut.sides
        elif cut.links:
            shown = [switch for switch, _ in cut.links]
        else:
            shown = cut.sides
            remarks.append("the partition has no effect: all nodes are in the same group")
            no_effect = NoEffect.FAILED
        return PreparedAction(
            targets=nodes,
            text=f"partition {_format_sides(shown)}",
            remarks=remarks,
            missed=cut.missed,
            no_effect=no_effect,
            apply=partial(self._partition, occurrence.event, action, cut),
        )

    def _resolve_groups(self, occurrence: Occurrence, groups: Sequence[Sequence[Target]]) -> _Cut:
        sides: list[tuple[str, ...]] = []
        links: list[Links] = []
        placed: set[str] = set()
        missed = ""
        for index, group in enumerate(groups):
            resolved = self._targets.resolve(occurrence, group, f"group{index}")
            sides.append(tuple(name for name in resolved.nodes if name not in placed))
            links += find_outgoing_links(self._world.topology, group)
            placed.update(resolved.nodes)
            missed = resolved.missed or missed
        sides.append(tuple(name for name in self._view.nodes if name not in placed))
        return _Cut([side for side in sides if side], links, missed)

    def _partition(self, event: Event, action: actions.Partition, cut: _Cut) -> AppliedAction:
        only = action.only or LINK_KINDS
        total_loss = LinkFault(loss=MILLION)
        faults = [self._world.set_link(*ends, total_loss, only=only) for ends in cut.links]
        if len(cut.sides) > 1 or not cut.links:
            faults.append(self._world.partition(cut.sides, only))
        return self._track_faults(event, faults, [cut.sides, *cut.links])

    # ── link ─────────────────────────────────────────────────────────────────────────────────

    def _prepare_link_fault(
        self, occurrence: Occurrence, action: actions.LinkFault
    ) -> PreparedAction:
        links = find_links_between(self._world.topology, action.source, action.target)
        if links is None:
            return self._prepare_fault_between_nodes(occurrence, action)
        sources = tuple(map(serialize_target, action.source))
        ends = _format_ends(sources, tuple(map(serialize_target, action.target)))
        return PreparedAction(
            targets=sources,
            text=f"link {ends}",
            remarks=[] if links else [f"there is no link from {ends}"],
            no_effect=None if links else NoEffect.FAILED,
            apply=partial(self._degrade_links, occurrence.event, action, links),
        )

    def _prepare_fault_between_nodes(
        self, occurrence: Occurrence, action: actions.LinkFault
    ) -> PreparedAction:
        source = self._targets.resolve(occurrence, action.source, "from")
        target = self._targets.resolve(occurrence, action.target, "to")
        has_both_ends = bool(source.nodes and target.nodes)
        links = [(source.nodes, target.nodes)] if has_both_ends else []
        found = source.nodes + target.nodes if has_both_ends else ()
        if len(source.nodes) == 1 and source.nodes == target.nodes:
            missed = f"the link fault has no effect: both ends are {source.nodes[0]}"
        else:
            missed = target.missed or source.missed
        return PreparedAction(
            targets=source.nodes,
            text=f"link {_format_ends(source.nodes, target.nodes)}",
            remarks=self._targets.describe_missing(
                occurrence, action.source + action.target, found
            ),
            missed=missed,
            no_effect=None if has_both_ends else NoEffect.FAILED,
            apply=partial(self._degrade_links, occurrence.event, action, links),
        )

    def _degrade_links(
        self, event: Event, action: actions.LinkFault, links: Sequence[Links]
    ) -> AppliedAction:
        only = action.only or LINK_KINDS
        faults = [
            self._world.set_link(*ends, convert_link_fault(action), oneway=action.oneway, only=only)
            for ends in links
        ]
        applied = self._track_faults(event, faults, links)
        if _is_zero(event):
            real = [id for id, cause in self._faults.items() if not _is_zero(cause)]
            if any(self._has_fault_between(*ends, real) for ends in links):
                return replace(applied, failures=[ZERO_ENDS_NO_FAULT])
        return applied

    def _track_faults(
        self, event: Event, faults: Sequence[FaultID], affected: Sequence[Sides]
    ) -> AppliedAction:
        """Remember the faults that an event has injected, and return how to undo them."""
        self._faults.update(dict.fromkeys(faults, event))
        names = list(dict.fromkeys(name for sides in affected for side in sides for name in side))
        return AppliedAction(
            undo=partial(self._heal_faults, faults),
            is_active=lambda: any(self._world.is_fault_active(id, names) for id in faults),
        )

    # ── heal ─────────────────────────────────────────────────────────────────────────────────

    def _prepare_heal(self, occurrence: Occurrence, action: actions.Heal) -> PreparedAction:
        if action.event is not None:
            return self._prepare_heal_of_event(action.event)
        if action.groups is not None:
            return self._prepare_heal_of_groups(occurrence, action.groups)
        assert action.target is not None, "'heal' needs nodes, groups or an event"
        return self._prepare_heal_of_nodes(occurrence, action.target)

    def _prepare_heal_of_event(self, event_id: str) -> PreparedAction:
        faults = [id for id, cause in self._faults.items() if cause.id == event_id]
        return PreparedAction(
            text=f"heal {event_id}",
            remarks=[] if faults else [NOTHING_TO_HEAL],
            no_effect=None if faults else NoEffect.NOTHING_TO_END,
            apply=partial(self._heal_faults, faults),
        )

    def _prepare_heal_of_groups(
        self, occurrence: Occurrence, groups: Sequence[Sequence[Target]]
    ) -> PreparedAction:
        cut = self._resolve_groups(occurrence, groups)
        affected = [cut.sides, *cut.links]
        pairs = (pair for sides in affected for pair in combinations(sides, 2))
        has_fault = any(self._has_fault_between(*pair, self._faults) for pair in pairs)
        return PreparedAction(
            text=f"heal {_format_sides(cut.sides)}",
            remarks=[] if has_fault else [NOTHING_TO_HEAL],
            missed=cut.missed,
            no_effect=None if has_fault else NoEffect.NOTHING_TO_END,
            apply=partial(self._heal_groups, affected),
        )

    def _prepare_heal_of_nodes(
        self, occurrence: Occurrence, targets: Sequence[Target]
    ) -> PreparedAction:
        topology = self._world.topology
        nodes, missed = self._targets.resolve(occurrence, targets)
        names = nodes + find_named_switches(topology, targets)
        remarks = self._targets.describe_missing(occurrence, targets, names)
        if not names:
            return PreparedAction(remarks=remarks, missed=missed, no_effect=NoEffect.FAILED)
        if set(names) >= set(self._view.nodes):
            # `heal: all` ends whatever faults there were, if any, so it always has an effect.
            return PreparedAction(
                targets=names,
                remarks=remarks if self._faults else [*remarks, NOTHING_TO_HEAL],
                missed=missed,
                apply=self._heal_all,
            )
        everything = (*self._view.nodes, *topology.racks, *topology.switches)
        has_fault = self._has_fault_between(names, everything, self._faults)
        return PreparedAction(
            targets=names,
            remarks=remarks if has_fault else [*remarks, NOTHING_TO_HEAL],
            missed=missed,
            no_effect=None if has_fault else NoEffect.NOTHING_TO_END,
            apply=partial(self._heal_nodes, names),
        )

    def _has_fault_between(
        self, first: Sequence[str], second: Sequence[str], faults: Iterable[FaultID]
    ) -> bool:
        """Return True if one of `faults` affects a link between two groups of nodes or switches."""
        return any(
            self._world.is_fault_active(id, ends)
            for id in faults
            for ends in product(first, second)
            if ends[0] != ends[1]
        )

    def _heal_faults(self, faults: Sequence[FaultID]) -> AppliedAction:
        for fault in faults:
            if self._faults.pop(fault, None) is not None:
                self._world.heal(fault)
        return AppliedAction()

    def _heal_groups(self, affected: Sequence[Sides]) -> AppliedAction:
        for sides in affected:
            self._world.heal_groups(sides)
        return AppliedAction()

    def _heal_nodes(self, names: Sequence[str]) -> AppliedAction:
        self._world.heal_nodes(names)
        return AppliedAction()

    def _heal_all(self) -> AppliedAction:
        self._faults.clear()
        self._world.heal()
        return AppliedAction()


def _is_zero(event: Event) -> bool:
    """Return True if an event is a link fault without any effect, such as `loss: 0%`."""
    link = event.link
    return link is not None and convert_link_fault(link) == LinkFault(burst=link.burst or 0)


def _format_sides(sides: Sides) -> str:
    return " | ".join(" ".join(side) for side in sides)


def _format_ends(sources: Sequence[str], targets: Sequence[str]) -> str:
    return f"{' '.join(sources)} to {' '.join(targets)}"
