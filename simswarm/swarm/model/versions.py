"""Rules of Swarm that differ between versions of Docker Engine.

A swarm follows the rules of `cluster.engine`, the engine version of its leader.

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
DEFAULT_ENGINE = "28"
_RELEASES = (
    *("20.10.24", "23.0.18", "24.0.9", "25.0.17", "26.0.2", "26.1.5"),
    *("27.0.3", "27.1.2", "27.2.1", "27.3.1", "27.4.1", "27.5.1"),
    *("28.0.4", "28.1.1", "28.2.2", "28.3.3", "28.4.0", "28.5.2"),
    *("29.0.4", "29.1.5", "29.2.1", "29.3.1", "29.4.3", "29.5.3", "29.6.2", "29.7.2"),
)
"""The last tag of each series in moby/moby, oldest first; for 20.10, the one that was recorded."""


class Rules(Value, frozen=True):
    """The rules that differ between versions; the defaults are those of 20.10."""

    remove_tasks_of_removed_jobs: bool = False
    enforcer_accepts_assigned_resources: bool = False
    accept_larger_counts: bool = False
    enforcer_skips_finished: bool = False
    cluster_volumes: bool = False
    timeout_for_each_piece: bool = False
    start_interval: bool = False
    start_is_checked_every_5s: bool = False
    check_ends_start_period: bool = False
    volume_subpaths: bool = False
    new_capabilities: bool = False
    networks_checked_at_start: bool = False
    cifs_port_is_refused: bool = False
    nameservers_are_parsed: bool = False
    interfaces_added_last: bool = False
    invalid_pool_request: bool = False
    logentries_is_removed: bool = False
    oom_score: bool = False
    ipv6_subnets_fail: bool = False


SINCE: Mapping[str, Version] = {
    "cluster_volumes": (23, 0),  # moby/swarmkit 516e8f3cf
    "new_capabilities": (23, 0),  # moby oci/caps/utils.go
    "remove_tasks_of_removed_jobs": (23, 0, 2),  # moby/swarmkit 75e563b4b
    "enforcer_accepts_assigned_resources": (23, 0, 2),  # moby/swarmkit 770a4d305
    "timeout_for_each_piece": (24, 0, 3),  # swarmkit's transport/peer.go at v24.0.2 and v24.0.3
    "logentries_is_removed": (25, 0),  # moby daemon/logger at v24.0.9 and v25.0.0
    "networks_checked_at_start": (25, 0),  # moby daemon/cluster/executor/container/adapter.go
    "cifs_port_is_refused": (25, 0),  # moby volume/local/local_unix.go
    "start_interval": (25, 0, 1),  # moby/moby#47162
    "accept_larger_counts": (25, 0, 3),  # moby/swarmkit d67eec88a
    "nameservers_are_parsed": (26, 0),  # moby libnetwork/sandbox_dns_unix.go
    "volume_subpaths": (26, 1),  # moby/moby#47711
    "start_is_checked_every_5s": (27, 0),  # moby/moby#47799
    "invalid_pool_request": (27, 0),  # moby libnetwork/ipams/defaultipam/allocator.go
    "oom_score": (27, 0),  # moby daemon/cluster/convert/container.go at v27.0.1
    "ipv6_subnets_fail": (27, 0),  # moby's defaultipam/allocator.go at v27.0.1; seen on 28.5.2
    "interfaces_added_last": (28, 0),  # moby daemon/start_linux.go
    "enforcer_skips_finished": (29, 6),  # moby/swarmkit 4e661c892
    "check_ends_start_period": (29, 8),  # moby/moby#52317
}
"""The first version with each rule. `docs/model-card.md` says what the rules change."""


def version(text: str) -> Version | None:
    """Parse a version such as `20.10.24`; None if it isn't one."""
    found = re.fullmatch(r"(\d{1,4})(\.\d{1,4}){0,2}([-+~].*)?", text)
    return None if found is None else tuple(int(part) for part in re.findall(r"\d+", text)[:3])


@lru_cache(maxsize=64)
def release(engine: str) -> str:
    """Return the full version that an engine reports: `28` is 28.5.2, and `28.3` is 28.3.3.

    A full version stays as it is, an unknown series begins with its first release, and a text that
    is no version means the default engine.
    """
    known = version(engine)
    if known is None:
        return release(DEFAULT_ENGINE)
    if len(known) == 3:
        return engine
    in_series = (one for one in reversed(_RELEASES) if one.startswith(f"{engine}."))
    return next(in_series, ".".join(map(str, (*known, 0, 0)[:3])))


def is_at_least(name: str, since: Version) -> bool:
    """Tell whether the `release` that a version of Docker means is `since` or a later one."""
    return (version(release(name)) or OLDEST) >= since


@lru_cache(maxsize=64)
def rules_of(engine: str) -> Rules:
    """Return the rules of the `release` that an engine version means."""
    return Rules(**{rule: is_at_least(engine, since) for rule, since in SINCE.items()})


DEFAULT_RULES = rules_of(DEFAULT_ENGINE)
NEWEST = Rules(**dict.fromkeys(SINCE, True))
