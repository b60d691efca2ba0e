"""Lists events that must happen sometimes: a hunt in which one never happened hasn't tested it.

Counted in every run (`Outcome.counters`); over a batch of runs of the default profile none of
these may stay zero. A search's summary names those that did.

Source: "sometimes assertions" (Antithesis); raft-and-faults catalogue, run discipline.
Not here: who counts them (`oracles.py`, `nemesis.py`, `run.py`), the same for a whole swarm
(`swarm/states.py`).
"""

from __future__ import annotations

PROBES: tuple[str, ...] = (
    "leader changed",
    "term without a leader",
    "two leaders at once",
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
"""Events at the members."""
FAULT_KINDS: tuple[str, ...] = (
    "crash",
    "wipe",
    "crash_on_event",
    "effect",
    "power_loss",
    "pause",
    "slow",
    "late",
    "partition",
    "isolate",
    "link",
    "filter",
    "clog",
    "reset",
    "replay",
    "disk",
    "corrupt",
    "clock",
    "campaign",
    "transfer",
    "change",
    "rotate",
    "burst",
)
"""Kinds of fault."""
