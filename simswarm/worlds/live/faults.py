"""Compute the delay, loss and duplication that link faults cause in a live node's transport.

Every node applies the rules for its own outgoing links, so a two-way fault needs a rule on both
nodes, and a one-way fault only on the sender. The supervisor always sends the complete table.

Theory: streams use TCP, so packet loss appears as delay (a lost segment is retransmitted with
exponential backoff), and a cut link as silence. Only datagrams are really lost, duplicated and
reordered.

Faults are chosen in `live/supervisor/` and applied in `transport.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.effects import Address
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Duration
from simswarm.worlds.sim.distributions import MILLION, U32
from simswarm.worlds.sim.network.faults import LinkFault, list_added_latencies
from simswarm.worlds.sim.network.streams import RTO, RTO_MAX

LinkTable = tuple[tuple[Address, LinkFault], ...]
"""The faults on a node's outgoing links, sorted by target; 1,000,000 ppm loss cuts a link."""
HEALTHY = LinkFault()


def sample_stream_delay(fault: LinkFault, size: int, entropy: Entropy) -> Duration:
    """Return the additional delay of a frame on a stream."""
    delay = sample_datagram_delay(fault, size, entropy)
    resend = RTO
    while entropy.integer(1, MILLION) <= fault.loss:
        delay += resend
        resend = min(2 * resend, RTO_MAX)
    return delay


def sample_datagram_delay(fault: LinkFault, size: int, entropy: Entropy) -> Duration:
    """Return the delay from latency, jitter (uniform, ±) and bandwidth."""
    delay = sum(added.at(entropy.integer(0, U32 - 1)) for added in list_added_latencies(fault))
    if fault.bandwidth:
        delay += size * SECOND // fault.bandwidth
    return delay


def draw_datagram_copies(fault: LinkFault, entropy: Entropy) -> int:
    """Return how many copies of a datagram arrive: none, one or two."""
    if entropy.integer(1, MILLION) <= fault.loss:
        return 0
    return 2 if entropy.integer(1, MILLION) <= fault.duplicate else 1
