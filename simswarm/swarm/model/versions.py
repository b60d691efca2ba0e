"""Swarm behaviors that differ between versions of Docker Engine.

A swarm follows the rules of `cluster.engine`, the engine version of its leader.

Source: the history of moby/swarmkit, and the swarmkit commit in each Docker Engine (vendor.mod or
go.mod of moby/moby at its tags); release notes of Docker Engine.
Behavior that is the same in all versions isn't listed.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache

from simswarm.swarm.base.values import Value

Version = tuple[int, ...]
OLDEST: Version = (20, 10)
"""The oldest Docker Engine version whose behavior was examined."""
DEFAULT_ENGINE = "29"
VERSION_COMMAND = "docker version -f '{{.Server.Version}}'"
"""The command that shows users the version of their engine."""
_RELEASES = (
    "20.10.24", "23.0.18", "24.0.9", "25.0.17", "26.0.2", "26.1.5",
    "27.0.3", "27.1.2", "27.2.1", "27.3.1", "27.4.1", "27.5.1",
    "28.0.4", "28.1.1", "28.2.2", "28.3.3", "28.4.0", "28.5.2",
    "29.0.4", "29.1.5", "29.2.1", "29.3.1", "29.4.3", "29.5.3", "29.6.2", "29.7.2",
    "29.8.2",
)  # fmt: skip
"""The last release tag of each modeled series, oldest first; for 20.10, the recorded release."""


class Rules(Value, frozen=True):
    """Flags for Swarm behaviors that depend on the Docker Engine version; defaults match 20.10."""

    remove_tasks_of_removed_jobs: bool = False
    enforcer_accepts_assigned_resources: bool = False
    accept_larger_counts: bool = False
    enforcer_skips_finished: bool = False
    cluster_volumes: bool = False
    reconnects_on_demand: bool = False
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
    pull_error_is_reported: bool = False
    counts_aliases: bool = False
    shares_virtual_ips: bool = False
    remembers_failed_nodes: bool = False
    tolerates_reordering: bool = False


SINCE: Mapping[str, Version] = {
    "cluster_volumes": (23, 0),  # moby/swarmkit 516e8f3cf
    "new_capabilities": (23, 0),  # moby oci/caps/utils.go
    "reconnects_on_demand": (23, 0),  # grpc-go 1.27 became 1.48; seen with `ss` on 28.5.2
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
    "tolerates_reordering": (29, 0),  # moby/moby#49932, moby/moby#50342, moby/moby#50393
    "counts_aliases": (29, 5),  # moby/moby 1143f413f6
    "enforcer_skips_finished": (29, 6),  # moby/swarmkit 4e661c892
    "pull_error_is_reported": (29, 7),  # moby/moby#52698, moby/moby#53212
    "shares_virtual_ips": (29, 7),  # moby/moby 187436faf2
    "check_ends_start_period": (29, 8),  # moby/moby#52317
    "remembers_failed_nodes": (29, 8),  # moby/moby#53142
}
"""The first Docker Engine version with each rule. `docs/model-card.md` describes the rules."""
BACKPORTS: Mapping[str, Version] = {
    "tolerates_reordering": (25, 0, 13),  # moby/moby#50511; 23.0.18 and 26 to 28.5.2 lack it
}
"""The first release with a rule in an older series, whose successors don't have the rule."""


def version(text: str) -> Version | None:
    """Parse a version such as `20.10.24`, or return None if it is invalid."""
    match = re.fullmatch(r"(\d{1,4})(\.\d{1,4}){0,2}([-+~].*)?", text)
    return None if match is None else tuple(int(part) for part in re.findall(r"\d+", text)[:3])


@lru_cache(maxsize=64)
def release(engine: str) -> str:
    """Return the full version that an engine reports: `28` is 28.5.2, and `28.3` is 28.3.3.

    A full version is returned unchanged, an unknown series is padded with zeros, and a string that
    isn't a version selects the default engine.
    """
    numbers = version(engine)
    if numbers is None:
        return release(DEFAULT_ENGINE)
    if len(numbers) == 3:
        return engine
    in_series = (tag for tag in reversed(_RELEASES) if tag.startswith(f"{engine}."))
    return next(in_series, ".".join(map(str, (*numbers, 0, 0)[:3])))


def is_at_least(name: str, since: Version) -> bool:
    """Return True if a Docker version, expanded by `release`, is `since` or later."""
    return (version(release(name)) or OLDEST) >= since


@lru_cache(maxsize=64)
def get_version_rules(engine: str) -> Rules:
    """Return the rules that apply to a Docker Engine version such as `28` or `20.10.24`."""
    return Rules(**{rule: _has_rule(engine, rule) for rule in SINCE})


def _has_rule(engine: str, rule: str) -> bool:
    backport = BACKPORTS.get(rule)
    if backport is not None and is_at_least(engine, backport):
        major, minor, _ = backport
        if not is_at_least(engine, (major, minor + 1)):
            return True
    return is_at_least(engine, SINCE[rule])


DEFAULT_RULES = get_version_rules(DEFAULT_ENGINE)
NEWEST = Rules(**dict.fromkeys(SINCE, True))
