"""Generates a swarm's machines and settings: intervals, limits, lifetimes and Docker's version.

Timers of hours are made short, so that certificates are renewed and keys rotate within a hunt.

Source: FoundationDB's and TigerBeetle's simulators, which draw every setting for each seed.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.hunt.swarm.services import Data
from simswarm.runner.faults.dice import Dice

ENGINES = (("28", 4), ("20.10", 2), ("23", 1), ("29", 1))
"""Versions of Docker with their relative frequency. Cluster volumes came with 23."""
RAFT_CLOCKS: tuple[Data, ...] = (
    {"tick": "200ms", "election_tick": 5},
    {"tick": "400ms", "election_tick": 3},
    {"tick": "200ms", "election_tick": 6, "heartbeat_tick": 2},
)
"""Election timeouts of about a second, a tenth of Docker's: short faults cause elections."""
HEARTBEATS = ("700ms", "1s", "2s", "5s")
"""A node is down after three of these, so most faults are long enough only with the first two."""
LONG_TIMERS: tuple[Data, ...] = (
    {"speedup": 2000, "cert_expiry": "16h"},
    {"speedup": 1000, "cert_expiry": "12h"},
    {"speedup": 2500},
)
"""Keys rotate every 17 to 43 s, tasks are orphaned after twice that time, and with the first two
certificates are renewed after 13 to 34 s."""


def draw_cluster(dice: Dice, managers: int, nodes: Sequence[str], *, has_volumes: bool) -> Data:
    """Draw a scenario's `cluster`. Every other worker has a fast disk, the first has two GPUs."""
    machines: dict[str, Data] = {name: {"cpus": 3, "memory": "4G"} for name in nodes}
    for name in nodes[managers::2]:
        machines[name]["labels"] = {"disk": "ssd"}
    machines["w1"]["generic"] = {"gpu": 2}
    engines = [one for one in ENGINES if not (has_volumes and one[0] == "20.10")]
    cluster: Data = {
        "engine": dice.weighted(engines),
        "managers": managers,
        "workers": len(nodes) - managers,
        "zones": ["a", "b"],
        "node": {"boot": "0s"},  # sequences count on short faults
        "nodes": machines,
        "raft": dice.choice(RAFT_CLOCKS) | _snapshots(dice),
        "dispatcher_heartbeat": dice.choice(HEARTBEATS),
        "task_history": dice.number(0, 3),
    }
    if has_volumes:
        cluster["volume_plugins"] = {"csi": {}}
    if dice.one_in(2):
        cluster["long_timers"] = dice.choice(LONG_TIMERS)
    return cluster


def _snapshots(dice: Dice) -> Data:
    """Draw how often managers make snapshots; a hunt writes some hundred entries."""
    if dice.one_in(3):
        return {}
    return {
        "snapshot_interval": dice.magnitude(16, 128),
        "log_entries_for_slow_followers": dice.choice((0, 2, 10)),
    }
