"""Measures the speed of large gossip groups, with the digest on and one new entry a second.

    python -m benchmarks.gossip                   100 and 1,000 nodes, all on the entries' network
    python -m benchmarks.gossip --peers 10        10 of them are on that network
    python -m benchmarks.gossip --swarm --nodes 100

Without `--swarm` the nodes only gossip (`sim/gossip_group.py`). With it they are a whole swarm in
which a service with a published port grows by one task a second. Forming isn't measured.
"""

from __future__ import annotations

import argparse
from collections.abc import Callable
from time import process_time
from typing import NamedTuple

import simswarm
from benchmarks.machine import bare_calls, max_rss
from simswarm.base.time import SECOND
from simswarm.gossip.agent import Packet
from simswarm.sim.gossip_group import Delivery, GossipGroup

WARM_UP = 4
"""Seconds until the queues are as full as they get."""


class Cost(NamedTuple):
    """CPU seconds for one simulated second."""

    total: float
    syncs: float
    """The part for received exchanges of state and bulk syncs; not measured in a whole swarm."""


class _TimedGroup(GossipGroup):
    syncs = 0.0

    def deliver(self, delivery: Delivery) -> None:
        if type(delivery[2]) is Packet:
            return super().deliver(delivery)
        began = process_time()
        super().deliver(delivery)
        self.syncs += process_time() - began
        return None


def group_cost(nodes: int, peers: int, seconds: int) -> Cost:
    """Measure nodes that only gossip."""
    group = _TimedGroup(nodes, 1, peers=peers, digest=True)

    def second(number: int) -> None:
        if number == WARM_UP:
            group.syncs = 0.0
        group.create(f"n{number % peers}", f"key{number}")
        group.run(SECOND)

    total = _cpu_per_second(second, seconds)
    assert sum(news.key == "key0" for news in group.entry_news) == peers - 1, "entries spread"
    return Cost(total, group.syncs / seconds)


def swarm_cost(nodes: int, seconds: int) -> Cost:
    """Measure a whole swarm."""
    swarm = simswarm.Cluster(managers=1, workers=nodes - 1, seed=1, gossip=True)
    swarm.docker("service create --name web --publish 80:80 web:1")
    swarm.advance("15s")

    def second(number: int) -> None:
        swarm.docker(f"service scale --detach web={number + 2}")
        swarm.advance("1s")

    return Cost(_cpu_per_second(second, seconds), 0.0)


def _cpu_per_second(second: Callable[[int], None], seconds: int) -> float:
    for number in range(WARM_UP):
        second(number)
    began = process_time()
    for number in range(WARM_UP, WARM_UP + seconds):
        second(number)
    return (process_time() - began) / seconds


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(
        "python -m benchmarks.gossip",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--nodes", type=int, nargs="+", default=[100, 1000])
    parser.add_argument("--seconds", type=int, default=10, help="simulated")
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--peers", type=int, help="nodes on the network; default: all")
    kind.add_argument("--swarm", action="store_true")
    options = parser.parse_args()
    if min(*options.nodes, options.seconds, options.peers or 1) < 1:
        parser.error("all numbers must be at least 1")
    print(f"This machine makes {bare_calls() / 1e6:.0f} million plain calls per CPU second.\n")
    print("| nodes | times real time | µs per node and second | without syncs | peak MB |")
    print("| --- | --- | --- | --- | --- |")
    for nodes in sorted(options.nodes):
        peers, seconds = min(options.peers or nodes, nodes), options.seconds
        cost = swarm_cost(nodes, seconds) if options.swarm else group_cost(nodes, peers, seconds)
        per_node = 1e6 * cost.total / nodes
        rest = "" if options.swarm else f"{1e6 * (cost.total - cost.syncs) / nodes:.0f}"
        cells = f"{1 / cost.total:.1f} | {per_node:.0f} | {rest} | {max_rss() / 1e6:.0f}"
        print(f"| {nodes} | {cells} |", flush=True)


if __name__ == "__main__":
    main()
