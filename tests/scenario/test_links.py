"""A scenario's link settings reach the simulated network."""

from __future__ import annotations

from simswarm.scenario.links import build_network_profile
from simswarm.scenario.model import Cluster
from simswarm.swarm.base.time import MICROSECOND
from simswarm.worlds.sim.distributions import Uniform

AROUND_PERFECT = Uniform(60 * MICROSECOND, 140 * MICROSECOND)


def test_jitter_alone_applies_to_the_latency_of_the_profile():
    cluster = Cluster.model_validate({"network": {"profile": "perfect", "jitter": "40us"}})
    assert build_network_profile(cluster).link.latency == AROUND_PERFECT


def test_jitter_alone_applies_between_zones():
    cluster = Cluster.model_validate({"network": "perfect", "between_zones": {"jitter": "40us"}})
    assert build_network_profile(cluster).between_zones.latency == AROUND_PERFECT
