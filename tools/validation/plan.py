"""Defines the experiment: its scenarios, the times of their faults, and the simulated seeds.

The plan was fixed before the first real run. Every expectation of a scenario is one measured
quantity; its limit is only there to end the run. The scenarios leave all times of containers at
their defaults, except that they pull no image, because live hosts have no registry. They use no
virtual IP, so they also run on a kernel without IPVS.
"""

from __future__ import annotations

from hashlib import sha256
from pathlib import Path

SCENARIOS = (
    "leader-crash",
    "worker-crash",
    "short-partition",
    "rolling-update",
    "rollback",
    "drain",
    "scale-up",
    "worker-freeze",
)
FAULT_TIME_KEY = "events.0.at"
FAULT_TIMES = ("1s", "2.2s", "3.4s", "4.6s", "5.8s")
"""The time of the event in each real run of a scenario.

These cover the period of the heartbeats (5 s), and that of Raft's ticks and gossip's probes (1 s).
"""
SEEDS = 100
"""The simulated runs of a scenario. They use the fault times in turn, and form one prediction."""


def get_scenario_file(name: str) -> Path:
    """Return the file of one of `SCENARIOS`."""
    return Path(__file__).with_name("scenarios") / f"{name}.yaml"


def build_settings(name: str, fault_time: str) -> dict[str, str | int]:
    """Return the values that a real or simulated run of a scenario sets."""
    settings: dict[str, str | int] = {FAULT_TIME_KEY: fault_time}
    if name == "short-partition":
        # Its outage can outlast the window. A pass is then undecided, but a failure has a value.
        settings["expect.0.availability.max_downtime"] = "0s"
        settings["expect.1.availability.failed_requests"] = 0
    return settings


def compute_scenario_digest(name: str) -> str:
    """Return a hash of a scenario's text, which ties a measurement to the scenario that ran."""
    return sha256(get_scenario_file(name).read_text().encode()).hexdigest()[:12]
