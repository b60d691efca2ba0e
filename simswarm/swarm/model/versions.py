"""Rules of Swarm that differ between versions of Docker Engine.

A swarm follows the rules of `cluster.engine`, the engine version of its leader. simswarm is
compared with recordings and vectors of 20.10.24, the default.

Source: the history of moby/swarmkit, and the swarmkit commit in each Docker Engine (vendor.mod or
go.mod of moby/moby at its tags); release notes of Docker Engine. Not here: rules that never
changed.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache

from simswarm.swarm.base.values import Value

Version = tuple[int, ...]
OLDEST: Version = (20, 10)
"""Older versions were not examined."""


class Rules(Value, frozen=True):
    """The rules that differ between versions; the defaults are those of 20.10."""

    remove_tasks_of_removed_jobs: bool = False
    enforcer_accepts_assigned_resources: bool = False
    accept_larger_counts: bool = False
    enforcer_skips_finished: bool = False
    cluster_volumes: bool = False
    start_interval: bool = False
    start_is_checked_every_5s: bool = False
    check_ends_start_period: bool = False
    volume_subpaths: bool = False


AS_IN_20_10 = Rules()


SINCE: Mapping[str, Version] = {
    "cluster_volumes": (23, 0),  # moby/swarmkit 516e8f3cf
    "remove_tasks_of_removed_jobs": (23, 0, 2),  # moby/swarmkit 75e563b4b
    "enforcer_accepts_assigned_resources": (23, 0, 2),  # moby/swarmkit 770a4d305
    "start_interval": (25, 0, 1),  # moby/moby#47162
    "accept_larger_counts": (25, 0, 4),  # moby/swarmkit d67eec88a
    "volume_subpaths": (26, 1),  # moby/moby#47711
    "start_is_checked_every_5s": (27, 0),  # moby/moby#47799
    "enforcer_skips_finished": (29, 6),  # moby/swarmkit 4e661c892
    "check_ends_start_period": (29, 8),  # moby/moby#52317
}
"""The first version with each rule. `docs/model-card.md` says what the rules change."""


def version(text: str) -> Version | None:
    """Parse a version such as `20.10.24`; None if it isn't one."""
    found = re.fullmatch(r"(\d{1,4})(\.\d{1,4}){0,2}([-+~].*)?", text)
    return None if found is None else tuple(int(part) for part in re.findall(r"\d+", text)[:3])


@lru_cache(maxsize=64)
def rules_of(engine: str) -> Rules:
    """Return the rules of an engine version; `23` means the newest 23.x, an unknown text 20.10."""
    known = version(engine) or OLDEST
    newest = (*known, *(9999,) * (3 - len(known)))
    return Rules(**{rule: newest >= since for rule, since in SINCE.items()})


NEWEST = Rules(**dict.fromkeys(SINCE, True))
