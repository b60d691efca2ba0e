"""Measures the cost of joining: a thousand workers get certificates from one manager.

`python -m tools.benchmarks.joining` writes `results/joining.md`.
"""

from __future__ import annotations

import time
from pathlib import Path

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.objects import Cluster, Node, NodeState
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.node import Node as Machine
from simswarm.swarm.pki.certificates import (
    WORKER,
    Subject,
    create_root,
    issue,
    new_request,
    new_serial,
)
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.pki.verify import verify
from simswarm.swarm.store import Store
from simswarm.worlds.sim.machine.clock import WALL_EPOCH
from simswarm.worlds.sim.world import World

WORKERS = 1000
PAGE = Path("results") / "joining.md"


def main() -> None:
    """Measure, and write the page."""
    world, joined = World(1), 0
    world.add(NodeConfig("m1", "m1", NodeRole.MANAGER, ("m1",), (Member(1, "m1", "m1"),), True))
    world.boot("m1")
    world.run(2 * SECOND)
    store = _store(world)
    root_ca = store.find(Cluster)[0].root_ca
    assert root_ca is not None
    for number in range(WORKERS):
        name = f"w{number}"
        token = root_ca.worker_token
        world.add(NodeConfig(name, name, NodeRole.WORKER, ("m1",), join_token=token))
    begun, begun_at = time.process_time(), world.now
    for number in range(WORKERS):
        world.boot(f"w{number}")
    while joined < WORKERS + 1:
        world.run(world.now + SECOND // 10)
        joined = sum(node.status.state is NodeState.READY for node in store.find(Node))
    took, simulated = time.process_time() - begun, (world.now - begun_at) / SECOND
    keys = _certificates()
    PAGE.write_text(
        "# What joining costs\n\n"
        f"{WORKERS} workers join one manager at once, each with a key, a request and a certificate "
        "of its own: "
        f"**{took:.1f} s of CPU**, {simulated:.1f} simulated seconds until all are ready.\n"
        f"Making and verifying as many certificates alone takes {keys:.1f} s: "
        f"{100 * keys / took:.0f} % of it.\n\n"
        "Made by `python -m tools.benchmarks.joining`.\n"
    )
    print(PAGE.read_text())


def _store(world: World) -> Store:
    node = world.host("m1").node
    assert isinstance(node, Machine)
    assert node.manager is not None
    return node.manager.store


def _certificates() -> float:
    """Return the CPU seconds for the certificates alone."""
    entropy = Entropy(1)
    root = create_root(entropy, WALL_EPOCH)
    begun = time.process_time()
    for number in range(WORKERS):
        request = new_request(new_private_key(entropy))
        subject = Subject(f"n{number}", WORKER, "swarm")
        verify(
            issue(root, request, subject, WALL_EPOCH, new_serial(entropy)),
            root.certificate,
            WALL_EPOCH,
        )
    return time.process_time() - begun


if __name__ == "__main__":
    main()
