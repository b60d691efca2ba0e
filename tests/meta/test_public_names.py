"""The public modules list the names of their packages."""

from __future__ import annotations

from simswarm import raft, store
from simswarm.swarm import raft as raft_package
from simswarm.swarm import store as store_package


def test_raft_lists_its_package_and_the_entropy_that_it_needs():
    assert sorted(raft.__all__) == sorted([*raft_package.__all__, "Entropy"])


def test_store_lists_its_package():
    assert sorted(store.__all__) == sorted(store_package.__all__)
