"""Translate a scenario's networks and link faults into the simulator's values.

Jitter is ± around the latency, as in `tc netem`.
"""

from __future__ import annotations

from typing import Any

from simswarm.scenario.grammar.durations import Distribution, Fixed, Quantiles, Uniform
from simswarm.scenario.model import Cluster, Link
from simswarm.scenario.model.actions import LinkFault as FileLinkFault
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import replace
from simswarm.worlds.sim.network.faults import LinkFault
from simswarm.worlds.sim.network.profiles import PROFILES, LinkProfile, Profile

BITS_PER_BYTE = 8


def build_network_profile(cluster: Cluster) -> Profile:
    """Return the cluster's network and disk profile, with the scenario's link settings applied."""
    profile = PROFILES[cluster.network.profile]()
    link = _apply_link_overrides(profile.link, cluster.network)
    between = profile.between_zones
    if cluster.between_zones is not None:
        between = _apply_link_overrides(between or link, cluster.between_zones)
    return replace(profile, link=link, between_zones=between)


def _apply_link_overrides(profile: LinkProfile, link: Link) -> LinkProfile:
    """Override a link's profile with the values that the scenario sets."""
    overrides: dict[str, Any] = {
        name: value
        for name in ("loss", "duplicate", "reorder")
        if (value := getattr(link, name)) is not None
    }
    overrides["latency"] = add_jitter(link.latency or profile.latency, link.jitter or 0)
    if link.bandwidth is not None:
        overrides["bandwidth"] = _bytes_per_second(link.bandwidth)
    return replace(profile, **overrides)


def add_jitter(latency: Distribution, jitter: Duration) -> Distribution:
    """Return latency ± jitter, never below 0. For quantiles, add the jitter to p99 only."""
    if not jitter:
        return latency
    match latency:
        case Fixed(span):
            return Uniform(max(0, span - jitter), span + jitter)
        case Uniform(low, high):
            return Uniform(max(0, low - jitter), high + jitter)
        case Quantiles(p50, p99):
            return Quantiles(p50, p99 + jitter)


def convert_link_fault(link: FileLinkFault) -> LinkFault:
    """Convert a scenario's link fault to the network simulator's representation.

    The fault applies in addition to the link's normal profile.

    A range of latencies becomes its midpoint with jitter. Quantiles take jitter as in `add_jitter`.
    """
    jitter = link.jitter or 0
    quantiles: tuple[Quantiles, ...] = ()
    match link.latency:
        case None:
            latency = 0
        case Fixed(span):
            latency = span
        case Uniform(low, high):
            latency = (low + high) // 2
            jitter = jitter + (high - low) // 2
        case Quantiles(p50, p99):
            quantiles = (Quantiles(p50, p99 + jitter),)
            latency = jitter = 0
    return LinkFault(
        latency=latency,
        jitter=jitter,
        loss=link.loss or 0,
        duplicate=link.duplicate or 0,
        reorder=link.reorder or 0,
        bandwidth=0 if link.bandwidth is None else _bytes_per_second(link.bandwidth),
        burst=link.burst or 0,
        hold=link.hold,
        mtu=link.mtu or 0,
        drop=link.drop or (),
        quantiles=quantiles,
    )


def _bytes_per_second(bits: int) -> int:
    """Convert bits per second to bytes per second: at least 1, because 0 means no limit."""
    return max(1, bits // BITS_PER_BYTE)
