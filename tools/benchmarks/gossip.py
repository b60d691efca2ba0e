"""Measures the speed of large gossip groups, with the digest on and one new entry a second.

    python -m tools.benchmarks.gossip             100 and 1,000 nodes, all on the entries' network
    python -m tools.benchmarks.gossip --peers 10  10 of them are on that network
    python -m tools.benchmarks.gossip --swarm --nodes 100

Without `--swarm` the nodes only gossip (`tools/gossip_group.py`). With it they are a whole swarm in
which a service with a published port grows by one task a second. Forming isn't measured. The sizes
are measured alternately, so that a change in the machine's load affects all of them.

The floor is the cost of the same messages and timers if the nodes did nothing: one callback of the
kernel and one step of the digest for each. Faster gossip code can't go below it.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from itertools import cycle
from statistics import fmean
from time import process_time
from typing import NamedTuple, TypeAlias, cast

import simswarm
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.gossip.agent import Packet
from simswarm.worlds.sim.digest import Digest
from simswarm.worlds.sim.kernel import SimEnvironment
from tools.benchmarks.machine import bare_calls, max_rss
from tools.gossip_group import Delivery, GossipGroup
from tools.papers.experiment import table

WARM_UP = 4
"""Seconds until the gossip queues reach their steady-state length."""
SAMPLE = 256
"""The floor repeats this many contents: all of them wouldn't fit into the processor's cache."""
Step: TypeAlias = tuple[Instant, Delivery | str]
"""A message that arrives, or the name of a node whose timer fires."""


class Cost(NamedTuple):
    """CPU seconds for one simulated second."""

    total: float
    syncs: float = 0.0
    """The part for received exchanges of state and bulk syncs; not measured in a whole swarm."""
    floor: float = 0.0


class _TimedGroup(GossipGroup):
    syncs = 0.0

    def deliver(self, delivery: Delivery) -> None:
        if type(delivery[2]) is Packet:
            return GossipGroup.deliver(self, delivery)
        began = process_time()
        super().deliver(delivery)
        self.syncs += process_time() - began
        return None


class _Recorder(Digest):
    def __init__(self) -> None:
        super().__init__()
        self.added: list[Step] = []

    def add(self, step: object) -> bool:
        self.added.append(cast("Step", step))
        return False


class Group:
    """A group of nodes that run only the gossip protocol."""

    def __init__(self, nodes: int, peers: int) -> None:
        self._group = group = _TimedGroup(nodes, 1, peers=peers, digest=True)
        self._nodes, self._peers = nodes, peers
        self._run(WARM_UP)
        assert sum(news.key == "key0" for news in group.entry_changes) == peers - 1, (
            "entries spread"
        )
        digest, recorder = group.digest, _Recorder()
        group.digest = recorder
        self._run(1)
        group.digest = digest
        steps = recorder.added
        self.timers = sum(type(cause) is str for _, cause in steps)
        self.messages = len(steps) - self.timers
        causes = cycle([cause for _, cause in steps[:: len(steps) // SAMPLE + 1]])
        self.steps = [(at, next(causes)) for at, _ in steps]
        """The times of one second's steps, with a sample of their contents."""

    def cost(self, seconds: int) -> Cost:
        """Simulate `seconds` more seconds and return their CPU cost."""
        self._group.syncs, began = 0.0, process_time()
        self._run(seconds)
        between = process_time()
        replay(self.steps, self._nodes)
        floor = process_time() - between
        return Cost((between - began) / seconds, self._group.syncs / seconds, floor)

    def _run(self, seconds: int) -> None:
        for _ in range(seconds):
            number = self._group.now // SECOND
            self._group.create(f"n{number % self._peers}", f"key{number}")
            self._group.run(SECOND)


class Swarm:
    """A complete swarm, with managers and a service, for the gossip benchmark."""

    def __init__(self, nodes: int) -> None:
        self._swarm = simswarm.Cluster(managers=1, workers=nodes - 1, seed=1, gossip=True)
        self._swarm.docker("service create --name web --publish 80:80 web:1")
        self._swarm.advance("15s")
        self._replicas = 1
        self.cost(WARM_UP)

    def cost(self, seconds: int) -> Cost:
        """Simulate `seconds` more seconds and return their CPU cost."""
        began = process_time()
        for _ in range(seconds):
            self._replicas += 1
            self._swarm.docker(f"service scale --detach web={self._replicas}")
            self._swarm.advance("1s")
        return Cost((process_time() - began) / seconds)


def replay(steps: Sequence[Step], queued: int) -> Digest:
    """Pass steps through the kernel and the digest alone, with `queued` of them in the queue."""
    env, digest, later = SimEnvironment(), Digest(), iter(steps[queued:])

    def take(step: Step) -> None:
        digest.add(step)
        if following := next(later, None):
            env.call_at(following[0], take, following)

    for step in steps[:queued]:
        env.call_at(step[0], take, step)
    env.run()
    return digest


def _figures(nodes: int, subject: Group | Swarm, cost: Cost) -> dict[str, str]:
    figures = {
        "nodes": f"{nodes:,}",
        "times real time": f"{1 / cost.total:.1f}",
        "µs per node and second": f"{1e6 * cost.total / nodes:.0f}",
    }
    if isinstance(subject, Group):
        figures["without syncs"] = f"{1e6 * (cost.total - cost.syncs) / nodes:.0f}"
        figures["messages a second"] = f"{subject.messages:,}"
        figures["timers a second"] = f"{subject.timers:,}"
        figures["floor, times real time"] = f"{1 / cost.floor:.1f}"
    return figures


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(
        "python -m tools.benchmarks.gossip",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--nodes", type=int, nargs="+", default=[100, 1000])
    parser.add_argument("--seconds", type=int, default=3, help="simulated seconds per round")
    parser.add_argument("--rounds", type=int, default=8)
    kind = parser.add_mutually_exclusive_group()
    kind.add_argument("--peers", type=int, help="nodes on the network; default: all")
    kind.add_argument("--swarm", action="store_true")
    options = parser.parse_args()
    if min(*options.nodes, options.seconds, options.rounds, options.peers or 1) < 1:
        parser.error("all numbers must be at least 1")
    print(f"This machine makes {bare_calls() / 1e6:.0f} million plain calls per CPU second.\n")
    subjects = {
        nodes: Swarm(nodes) if options.swarm else Group(nodes, min(options.peers or nodes, nodes))
        for nodes in sorted(options.nodes)
    }
    rounds = [
        {nodes: subject.cost(options.seconds) for nodes, subject in subjects.items()}
        for _ in range(options.rounds)
    ]
    rows = []
    for nodes, subject in subjects.items():
        means = map(fmean, zip(*(costs[nodes] for costs in rounds), strict=True))
        rows.append(_figures(nodes, subject, Cost(*means)))
    print(table(list(rows[0]), [list(row.values()) for row in rows]))
    print(f"\nPeak memory of all sizes together: {max_rss() / 1e6:.0f} MB.")


if __name__ == "__main__":
    main()
