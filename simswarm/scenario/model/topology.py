"""`cluster.topology`: racks, switches and the links between them.

Not here: the check of its names (`loading/networks.py`), routes (`sim/network/topology.py`).
"""

from collections.abc import Mapping
from typing import Annotated

from pydantic import Field

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import FrozenModel, Many, ManyOrNone
from simswarm.scenario.grammar.quantities import Bandwidth, Text
from simswarm.worlds.sim.network.topology import Cable, PhysicalNetwork


class PhysicalLinks(FrozenModel):
    """A link, in both directions, from each of some racks, switches or nodes to each of others."""

    source: Annotated[Many[Text], Field(alias="from")]
    target: Annotated[Many[Text], Field(alias="to")]
    latency: Span = 0
    """One way."""
    bandwidth: Bandwidth | None = None


class Topology(FrozenModel):
    """The physical network."""

    racks: Mapping[Text, ManyOrNone[Text]] = Field(default_factory=dict)
    """The nodes of each rack; default: the zones are the racks."""
    switches: ManyOrNone[Text] = ()
    links: tuple[PhysicalLinks, ...] = ()
    """Default: all racks reach each other directly."""

    def network(self, zones: Mapping[str, tuple[str, ...]]) -> PhysicalNetwork:
        """Return the graph; `zones` has the nodes of each zone."""
        links = {
            (source, target): Cable(link.latency, -(-(link.bandwidth or 0) // 8))
            for link in self.links
            for source in link.source
            for target in link.target
        }
        uses_zones = not links or any(end in zones for ends in links for end in ends)
        return PhysicalNetwork(self.racks or (zones if uses_zones else {}), self.switches, links)
