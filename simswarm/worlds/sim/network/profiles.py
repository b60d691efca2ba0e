"""The four network profiles: latency, losses and disk speed without injected faults.

    perfect   constant latency, no losses: for the start of a swarm, and to study a protocol alone
    lan       one data centre (the default)
    wan       managers and workers in several regions
    flaky     lossy and slow, with reordering and disks that stall

Profiles are derived from one another. Latencies are one-way.

The sources are cited with each profile and in `docs/model-card.md`. For faults, see `faults.py`.
"""

from __future__ import annotations

from collections.abc import Callable

from simswarm.swarm.base.time import MICROSECOND, MILLISECOND
from simswarm.swarm.base.values import Value, replace
from simswarm.worlds.sim.distributions import Distribution, Fixed, Quantiles


class LinkProfile(Value, frozen=True):
    """One direction of a link. Probabilities are in parts per million."""

    latency: Distribution
    loss: int = 0
    duplicate: int = 0
    """The probability that a datagram is duplicated. Streams are unaffected."""
    reorder: int = 0
    """The probability that a message is delayed by two additional latencies. On a stream, later
    messages wait for the delayed one.
    """
    bandwidth: int = 0
    """Bytes per second for each stream; 0: no limit."""
    routed: bool = False
    """True if the two nodes are on different LANs, so that they don't use ARP for each other."""


class Profile(Value, frozen=True):
    """The behaviour of a network and of its nodes' disks."""

    name: str
    link: LinkProfile
    fsync: Distribution
    """Time until a write is durable."""
    between_zones: LinkProfile | None = None
    """The profile of links between different zones, or None to use the same profile as within a
    zone.
    """


def perfect() -> Profile:
    """Return a profile with constant latency, no losses and no random draws."""
    return Profile(
        "perfect",
        LinkProfile(Fixed(100 * MICROSECOND)),
        fsync=Fixed(100 * MICROSECOND),
    )


def lan() -> Profile:
    """Return the profile of one data centre.

    Source: round trips of about 0.5 ms within a data centre (J. Dean, "Numbers everyone should
    know", 2009) and 0.3 to 1.5 ms between zones of one region; fsync as measured by `fio` on an SSD
    for etcd, with a median of 0.8 ms and a 99 % quantile of 2.4 ms (IBM, 2019; etcd requires a 99 %
    quantile below 10 ms).
    """
    return Profile(
        "lan",
        LinkProfile(Quantiles(250 * MICROSECOND, 1 * MILLISECOND)),
        fsync=Quantiles(800 * MICROSECOND, 2400 * MICROSECOND),
    )


def wan() -> Profile:
    """Return the profile of several regions on one continent.

    Source: round trips of 60 to 100 ms between regions thousands of kilometres apart (light in
    fibre takes 10 ms for 1,000 km and back); backbone operators promise a loss of about 1 in
    10,000.
    """
    return replace(
        lan(),
        name="wan",
        link=LinkProfile(Quantiles(40 * MILLISECOND, 70 * MILLISECOND), loss=100, routed=True),
    )


def flaky() -> Profile:
    """Return the profile of an unreliable network. Its values are assumed, not measured.

    Source: loss, duplication and reordering within the ranges of TigerBeetle's simulator (0–30 %,
    0–50 %); fsync stalls as in etcd's guides for shared disks (50–100 ms).
    """
    return replace(
        lan(),
        name="flaky",
        link=LinkProfile(
            Quantiles(15 * MILLISECOND, 250 * MILLISECOND),
            loss=20_000,
            duplicate=5_000,
            reorder=10_000,
        ),
        fsync=Quantiles(5 * MILLISECOND, 100 * MILLISECOND),
    )


PROFILES: dict[str, Callable[[], Profile]] = {
    "perfect": perfect,
    "lan": lan,
    "wan": wan,
    "flaky": flaky,
}
"""The profiles by their names in scenario files."""
