"""Compares how soon a task's name is back after a short partition, in recordings and simulations.

    python -m tools.fidelity --only short-partitions

`tests/data/short-partitions.csv` has a row for each real partition among three hosts.
"""

from __future__ import annotations

import csv
import math
from collections.abc import Sequence
from concurrent.futures import Executor
from functools import partial
from pathlib import Path

import simswarm
from simswarm.swarm.base.trace.gossip import ServiceRecordChanged

RECORDING = Path(__file__).resolve().parents[1] / "tests/data/short-partitions.csv"
ENGINES = {"28.5.2": "28.5.2", "29.7-gossip": "29.7", "29.8.0-dev": "29.8"}
"""The value of `cluster.engine` for each recorded build."""
LATE_SECONDS = 4
PARTITION_SECONDS = (9, 11)
"""Long enough for gossip to give up on the worker, and mostly too short for its manager."""
SCENARIO = """\
simswarm: 1
begin: converged
cluster: {{managers: 1, workers: 2, engine: "{engine}", gossip: true}}
stack:
  services:
    client: {{image: "client:1", deploy: {{mode: global}}}}
    db: {{image: "db:1", deploy: {{placement: {{constraints: [node.hostname == w2]}}}}}}
events:
  - {{at: {start}s, partition: [[w2]], for: {seconds}s}}
until: {end}s
"""
HEAD = f"""\
## Short partitions

Among three hosts, the worker with the only task of a service is cut off for 9 or 11 s. A partition
is *late* if some host lacks the task's name for more than {LATE_SECONDS} s after it has
healed. Those after which Swarm has replaced the task are left out. `29.7-gossip` is the build of
29.8 with the NetworkDB of 29.7.2.

| recorded build | late, recorded | late, simulated | longest, recorded | longest, simulated |
|---|---|---|---|---|"""


def read_delays(build: str) -> list[float]:
    """Return the seconds from each real healing until every host had the name."""
    with RECORDING.open(newline="") as file:
        rows = [row for row in csv.DictReader(file) if row["engine"] == build]
    return [float(row["name_back_everywhere_s"]) for row in rows if row["task_replaced"] == "0"]


def simulate_delay(engine: str, seed: int) -> float | None:
    """Return the seconds from the healing until every host has the name.

    The result is None if the task is replaced, and infinite if the name never returns.
    """
    start = 15 + seed % 30  # Gossip syncs every 30 s, and any time between two syncs may occur.
    seconds = PARTITION_SECONDS[seed // 30 % 2]
    healed = start + seconds
    text = SCENARIO.format(engine=engine, start=start, seconds=seconds, end=healed + 90)
    trace = simswarm.run(text, seed).trace
    records = [
        record
        for record in trace
        if isinstance(record, ServiceRecordChanged) and record.service == "db"
    ]
    if len({record.task for record in records}) > 1:
        return None
    last_records = {record.node: record for record in records}.values()
    if any(record.action != "add" for record in last_records):
        return math.inf
    return max(0, *(record.t - healed for record in last_records))


def format_section(seeds: int, pool: Executor) -> list[str]:
    """Simulate each recorded engine, and return the lines of the comparison."""
    lines = [HEAD]
    for build, engine in ENGINES.items():
        recorded = read_delays(build)
        delays = pool.map(partial(simulate_delay, engine), range(1, seeds + 1))
        simulated = [delay for delay in delays if delay is not None]
        cells = [build, _count_late(recorded), _count_late(simulated)]
        cells += [f"{max(side):.1f} s" for side in (recorded, simulated)]
        lines.append(f"| {' | '.join(cells)} |")
    return [*lines, ""]


def _count_late(delays: Sequence[float]) -> str:
    return f"{sum(delay > LATE_SECONDS for delay in delays)} of {len(delays)}"
