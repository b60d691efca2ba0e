"""The classes of trace records, in one module for each group of `docs/trace-format.md`.

from simswarm.records import committed

for record in run.trace.records(committed.TaskStateChanged):
    print(record.t, record.service, record.to)
"""

from simswarm.swarm.base.trace import (
    committed,
    consensus,
    containers,
    faults,
    gossip,
    live,
    messages,
    nodes,
    scenario,
    traffic,
)
from simswarm.swarm.base.trace.record import TraceRecord

__all__ = [
    "TraceRecord",
    "committed",
    "consensus",
    "containers",
    "faults",
    "gossip",
    "live",
    "messages",
    "nodes",
    "scenario",
    "traffic",
]
