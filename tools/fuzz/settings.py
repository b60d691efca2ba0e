"""Generates a swarm's machines and settings: intervals, limits, lifetimes and Docker's version.

Long-running timers are sped up, so that certificates are renewed and keys rotate within a hunt.

Source: FoundationDB's and TigerBeetle's simulators, which draw every setting for each seed.
"""

from __future__ import annotations

from collections.abc import Sequence

from simswarm.runner.faults.random_stream import RandomStream
from tools.fuzz.services import Data

ENGINES = (("29", 4), ("20.10", 2), ("23", 1), ("28", 1))
"""Versions of Docker with their relative frequency. Cluster volumes came with 23."""
RAFT_CLOCKS: tuple[Data, ...] = (
    {"tick": "200ms", "election_tick": 5},
    {"tick": "400ms", "election_tick": 3},
    {"tick": "200ms", "election_tick": 6, "heartbeat_tick": 2},
)
"""Election timeouts of about a second, a tenth of Docker's: short faults cause elections."""
HEARTBEATS = ("700ms", "1s", "2s", "5s")
"""Dispatcher heartbeat periods. A node is marked down after three missed heartbeats, so most faults
last long enough only with the first two values.
"""
LONG_TIMERS: tuple[Data, ...] = (
    {"speedup": 2000, "cert_expiry": "16h"},
    {"speedup": 1000, "cert_expiry": "12h"},
    {"speedup": 2500},
)
"""Shortened values for timers that normally take hours or days.

Keys rotate every 17 to 43 s, and tasks are orphaned after twice that time. With the first two
values, certificates are renewed after 13 to 34 s.
"""


def draw_cluster(
    rng: RandomStream, managers: int, nodes: Sequence[str], *, has_volumes: bool
) -> Data:
    """Generate the `cluster` section of a random scenario.

    Every second worker has the label `disk=ssd`, and the first worker has two GPUs.
    """
    machines: dict[str, Data] = {name: {"cpus": 3, "memory": "4G"} for name in nodes}
    for name in nodes[managers::2]:
        machines[name]["labels"] = {"disk": "ssd"}
    machines["w1"]["generic"] = {"gpu": 2}
    engines = [engine for engine in ENGINES if not (has_volumes and engine[0] == "20.10")]
    cluster: Data = {
        "engine": rng.weighted(engines),
        "managers": managers,
        "workers": len(nodes) - managers,
        "zones": ["a", "b"],
        "node": {"boot": "0s"},  # the event sequences assume that outages are short
        "nodes": machines,
        "raft": rng.choice(RAFT_CLOCKS) | _draw_snapshot_settings(rng),
        "dispatcher_heartbeat": rng.choice(HEARTBEATS),
        "task_history": rng.number(0, 3),
    }
    if has_volumes:
        cluster["volume_plugins"] = {"csi": {}}
    if rng.one_in(2):
        cluster["long_timers"] = rng.choice(LONG_TIMERS)
    return cluster


def _draw_snapshot_settings(rng: RandomStream) -> Data:
    """Draw the snapshot settings, sized for runs that write a few hundred entries."""
    if rng.one_in(3):
        return {}
    return {
        "snapshot_interval": rng.log_uniform(16, 128),
        "log_entries_for_slow_followers": rng.choice((0, 2, 10)),
    }
