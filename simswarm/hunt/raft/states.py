"""Lists the coverage goals of Raft hunts: events that must occur in at least some runs.

Every run counts these events in `Outcome.counters`. Over a batch of runs with the default profile,
no counter may remain zero. The summary of a search names those that did.

The events are counted in `oracles.py`, `nemesis.py` and `run.py`. The coverage goals for complete
swarms are in `swarm/states.py`.

Source: "sometimes assertions" (Antithesis); raft-and-faults catalogue, run discipline.
"""

from __future__ import annotations

PROBES: tuple[str, ...] = (
    "leader changed",
    "term without a leader",
    "leaders of different terms",
    "entry replaced",
    "write failed",
    "torn tail cut",
    "segment begun",
    "keys written anew",
    "disk refused",
    "snapshot made",
    "snapshot installed",
    "configuration changed",
    "configuration changed under a network fault",
    "joint configuration entered",
    "joint configuration left by another leader",
    "member added",
    "learner promoted",
    "member removed",
    "leader removed",
    "transfer done",
    "transfer abandoned",
    "read without an entry",
    "read at a follower",
    "read within a lease",
    "command repeated",
    "session ended",
    "old message heard again",
)
"""The Raft events that a large batch of runs must cover."""
