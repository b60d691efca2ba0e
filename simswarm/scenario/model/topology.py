"""Models for `cluster.topology`: racks, switches and the links between them.

Names are checked in `loading/networks.py`, and routes are computed in `sim/network/topology.py`.
"""

from collections.abc import Mapping
from typing import Annotated

from pydantic import Field

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import FrozenModel, Many, ManyOrNone
from simswarm.scenario.grammar.quantities import Bandwidth, Text
from simswarm.worlds.sim.network.topology import PhysicalLink, PhysicalNetwork


class PhysicalLinks(FrozenModel):
    """Bidirectional links from each rack, switch or node in `from` to each one in `to`."""

    source: Annotated[Many[Text], Field(alias="from")]
    target: Annotated[Many[Text], Field(alias="to")]
    latency: Span = 0
    """The one-way latency."""
    bandwidth: Bandwidth | None = None


class Topology(FrozenModel):
    """The physical network topology: racks, switches and links."""

    racks: Mapping[Text, ManyOrNone[Text]] = Field(default_factory=dict)
    """The nodes of each rack; default: the zones are the racks."""
    switches: ManyOrNone[Text] = ()
    links: tuple[PhysicalLinks, ...] = ()
    """The physical links; by default, all racks are directly connected."""

    def network(self, zones: Mapping[str, tuple[str, ...]]) -> PhysicalNetwork:
        """Build the network graph; `zones` maps each zone to its nodes."""
        links = {
            (source, target): PhysicalLink(link.latency, -(-(link.bandwidth or 0) // 8))
            for link in self.links
            for source in link.source
            for target in link.target
        }
        uses_zones = not links or any(end in zones for ends in links for end in ends)
        return PhysicalNetwork(self.racks or (zones if uses_zones else {}), self.switches, links)
