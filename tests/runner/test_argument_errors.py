"""A wrong argument of a Python call is reported as such, and not as a command-line option."""

from __future__ import annotations

import numpy as np
import pytest

import simswarm
from simswarm import lab
from simswarm.swarm.base.errors import ScenarioError
from simswarm.testing import DockerSwarm

CALLS = {
    "Cluster": lambda: simswarm.Cluster(managers=0),
    "DockerSwarm": lambda: DockerSwarm(managers=0),
    "run": lambda: simswarm.run("leader-crash", set={"cluster.managers": 0}),
    "sweep": lambda: simswarm.sweep("leader-crash", set={"cluster.managers": 0}),
}


@pytest.mark.parametrize("name", CALLS)
def test_the_error_names_the_argument(name):
    with pytest.raises(ScenarioError, match="managers=0") as raised:
        CALLS[name]()
    assert "--set" not in str(raised.value)


SEEDED_CALLS = {
    "run": lambda seed: simswarm.run("leader-crash", seed=seed),
    "Cluster": lambda seed: simswarm.Cluster(seed=seed),
    "hunt": lambda seed: lab.hunt(lab.adapt_raft(lab.VERSIONS["ada-corrected"]), seeds=[seed]),
}


@pytest.mark.parametrize("seed", ["x", -1, 1.5, True])
@pytest.mark.parametrize("name", SEEDED_CALLS)
def test_an_invalid_seed_is_refused(name, seed):
    with pytest.raises(simswarm.InvalidSpec, match="expected a non-negative integer"):
        SEEDED_CALLS[name](seed)


def test_a_numpy_integer_is_a_valid_seed():
    text = "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 1s\n"
    assert simswarm.run(text, seed=np.int64(7)).digest == simswarm.run(text, seed=7).digest
