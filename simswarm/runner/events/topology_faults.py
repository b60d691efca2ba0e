"""Resolves the targets of a fault to switches and physical links."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from simswarm.scenario.grammar.targets import Group, Named, Target
from simswarm.worlds.sim.network.topology import PhysicalNetwork

Links = tuple[tuple[str, ...], tuple[str, ...]]
"""A set of directed physical links between racks, switches or nodes."""


def find_named_switches(network: PhysicalNetwork, targets: Sequence[Target]) -> tuple[str, ...]:
    """Return the targets that name a switch, or a rack that has physical links."""
    names = (target.name for target in targets if isinstance(target, Named))
    return tuple(name for name in names if network.can_forward(name) and network.neighbours(name))


def find_links_between(
    network: PhysicalNetwork, sources: Sequence[Target], targets: Sequence[Target]
) -> list[Links] | None:
    """Return the physical links of a `link` fault, or None if the fault is between nodes.

    Racks stand for their nodes, unless each is linked to everything at the other end.
    """
    named = find_named_switches(network, (*sources, *targets))
    if not named:
        return None
    links: list[Links] = []
    for source in network.graph:
        ends = tuple(end for end in network.neighbours(source) if _targets_include(targets, end))
        if ends and _targets_include(sources, source):
            links.append(((source,), ends))
    if any(name in network.switches for name in named):
        return links
    if Group.ALL in (*sources, *targets):
        return links if len(named) + 1 == len(sources) + len(targets) else None
    return links if sum(len(ends) for _, ends in links) == len(sources) * len(targets) else None


def find_outgoing_links(network: PhysicalNetwork, group: Sequence[Target]) -> Iterator[Links]:
    """Yield the physical links that lead out of a group's switches, which a partition cuts.

    A node that is linked only to switches of the group belongs to the group.
    """

    def is_inside(name: str) -> bool:
        uplinks = () if network.can_forward(name) else network.neighbours(name)
        return _targets_include(group, name) or (bool(uplinks) and all(map(is_inside, uplinks)))

    for switch in network.switches:
        outside = tuple(name for name in network.neighbours(switch) if not is_inside(name))
        if outside and Named(switch) in group:
            yield (switch,), outside


def _targets_include(targets: Sequence[Target], name: str) -> bool:
    return Group.ALL in targets or Named(name) in targets
