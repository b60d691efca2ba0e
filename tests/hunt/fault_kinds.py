"""Lists the faults that tests and benchmarks look for in the counters of Raft hunts."""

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
"""The kinds of fault that a large batch of runs must inject."""
