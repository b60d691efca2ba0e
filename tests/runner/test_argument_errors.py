"""A wrong argument of a Python call is reported as such, and not as a command-line option."""

from __future__ import annotations

import pytest

import simswarm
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
