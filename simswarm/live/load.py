"""Measure the load of this machine, and describe an overload.

The load includes the live swarm itself, so an overload is only reported, and changes no verdict.
"""

from __future__ import annotations

import os
from typing import Literal

from simswarm.live.hosts.plan import HostPlan

OVERLOAD = 2.0
"""The load per CPU from which a machine counts as overloaded."""
REDUCE_LOAD_HINT = "stop other work on it, or spread the hosts with --on"


def measure_load(hosts: HostPlan | None = None) -> float | None:
    """Return this machine's load average per CPU, or None if `--on` has placed the `hosts`."""
    if hosts is not None and any(machine.context for machine in hosts.machines):
        return None
    return round(os.getloadavg()[0] / (os.cpu_count() or 1), 1)


def describe_overload(load: float | None, verb: Literal["is", "was"]) -> str | None:
    """Return the note about a load per CPU, or None if that load is low or unknown."""
    if load is None or load < OVERLOAD:
        return None
    return (
        f"the machine {verb} overloaded (a load of {load:.1f} per CPU), which makes "
        f"everything late: {REDUCE_LOAD_HINT}"
    )
