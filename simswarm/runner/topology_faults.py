"""Finds the switches and physical links that the targets of a fault mean."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.scenario.grammar.targets import Group, Named, Target
from simswarm.worlds.sim.network.topology import PhysicalNetwork

Links = tuple[tuple[str, ...], tuple[str, ...]]
"""The physical links from some racks, switches or nodes to others."""


def named_switches(network: PhysicalNetwork, targets: Sequence[Target]) -> tuple[str, ...]:
    """Return the switches among targets, and the racks that have links."""
    names = (target.name for target in targets if isinstance(target, Named))
    return tuple(name for name in names if network.forwards(name) and network.neighbours(name))


def links_between(
    network: PhysicalNetwork, sources: Sequence[Target], targets: Sequence[Target]
) -> list[Links] | None:
    """Return the physical links of a `link` fault; None if the fault is between nodes.

    Racks stand for their nodes, unless each is linked to everything at the other end.
    """
    named = named_switches(network, (*sources, *targets))
    if not named:
        return None
    found: list[Links] = []
    for source in network.graph:
        ends = tuple(end for end in network.neighbours(source) if _includes(targets, end))
        if ends and _includes(sources, source):
            found.append(((source,), ends))
    if any(name in network.switches for name in named):
        return found
    if Group.ALL in (*sources, *targets):
        return found if len(named) + 1 == len(sources) + len(targets) else None
    return found if sum(len(ends) for _, ends in found) == len(sources) * len(targets) else None


def links_out_of(network: PhysicalNetwork, group: Sequence[Target]) -> Iterator[Links]:
    """Yield the links that a partition cuts: from the switches of a group to anything outside it.

    A node that is linked only to switches of the group belongs to the group.
    """

    def is_inside(name: str) -> bool:
        uplinks = () if network.forwards(name) else network.neighbours(name)
        return _includes(group, name) or (bool(uplinks) and all(map(is_inside, uplinks)))

    for switch in network.switches:
        outside = tuple(name for name in network.neighbours(switch) if not is_inside(name))
        if outside and Named(switch) in group:
            yield (switch,), outside


def _includes(targets: Sequence[Target], name: str) -> bool:
    return Group.ALL in targets or Named(name) in targets
