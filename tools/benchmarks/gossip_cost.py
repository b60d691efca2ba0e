"""Measures what gossip adds to the cost of a scenario, for a section of `results/scale.md`.

A swarm of three managers deploys a service with a published port and one replica per node. It is
simulated once as it is, and once with one request a second, which turns gossip on.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from time import process_time

import simswarm
from simswarm.swarm.base.json_types import JsonObject

MANAGERS = 3
SECONDS = 30
"""The simulated duration of each run, after the swarm has formed."""


@dataclass(frozen=True)
class Cost:
    """The cost of one run, including the time to form the swarm."""

    nodes: int
    has_gossip: bool
    cpu: float
    """CPU seconds."""
    steps: int


def build_scenario(nodes: int, has_gossip: bool) -> JsonObject:
    """Return the scenario for a swarm with this number of nodes, including the managers."""
    web = {"image": "shop/web:1", "ports": ["80:80"], "deploy": {"replicas": nodes}}
    return {
        "simswarm": 1,
        "cluster": {"managers": MANAGERS, "workers": nodes - MANAGERS},
        "stack": {"services": {"web": web}},
        "traffic": [{"to": "web", "rate": "1/s"}] if has_gossip else [],
        "until": f"{SECONDS}s",
    }


def measure_run(nodes: int, has_gossip: bool) -> Cost:
    """Simulate one scenario in this process, and return its cost.

    Raises:
        RuntimeError: The run didn't pass.
    """
    started = process_time()
    run = simswarm.run(build_scenario(nodes, has_gossip), seed=1)
    cpu = process_time() - started
    if run.verdict != "pass":
        raise RuntimeError(f"{nodes} nodes: expected a passing run, found {run.verdict}")
    return Cost(nodes, has_gossip, cpu, run.result["events"])


def measure_gossip(sizes: Sequence[int]) -> list[Cost]:
    """Measure swarms with these numbers of nodes, first without gossip and then with it."""
    # The first run of a process imports modules, which isn't a cost of the simulation.
    measure_run(MANAGERS, has_gossip=True)
    return [measure_run(nodes, has_gossip) for has_gossip in (False, True) for nodes in sizes]


def format_section(costs: Sequence[Cost]) -> list[str]:
    """Return the lines of the page's section on gossip."""
    lines = [
        "",
        "## With gossip",
        "",
        "The runs above have no gossip. A scenario with `traffic` turns it on, and then every node "
        "passes on the table entries of every other node, as in Docker. The following swarms have "
        f"{MANAGERS} managers, and deploy one replica per node with a published port. Each row is "
        f"a whole run of {SECONDS} simulated seconds; those with gossip get one request a second.",
        "",
        "| gossip | nodes | CPU s | events | events per node |",
        "| --- | ---: | ---: | ---: | ---: |",
    ]
    for cost in costs:
        gossip = "on" if cost.has_gossip else "off"
        events = f"{cost.steps:,} | {cost.steps / cost.nodes:,.0f}"
        lines.append(f"| {gossip} | {cost.nodes} | {cost.cpu:,.1f} | {events} |")
    return lines
