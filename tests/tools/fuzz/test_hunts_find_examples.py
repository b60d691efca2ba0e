"""Hunts find bugs that only the outcome checks can detect."""

import pytest

from simswarm.swarm.gossip.discovery import ServiceDiscovery
from tests.oracles.network.tables import TablesMatchContainers
from tools.fuzz.target import build_target


def first_finding(mutant="", *, first_seed):
    """Return the name of the check that fails first in 60 hunts, from a seed known to find it."""
    hunted = build_target(mutant)
    outcomes = (outcome for _, outcome in hunted.run_seeds(range(first_seed, first_seed + 60)))
    return next((outcome.invariant for outcome in outcomes if outcome.violated), None)


@pytest.mark.slow
@pytest.mark.usefixtures("swarm_mutants")
def test_hunts_find_that_a_node_loses_a_secret_that_it_needs():
    assert first_finding("O140", first_seed=2) in (
        "nodes and managers agree",
        "every failed task has a cause",
    )


@pytest.mark.slow
@pytest.mark.usefixtures("swarm_mutants")
def test_hunts_find_that_a_start_first_update_leaves_no_task():
    assert first_finding("O160", first_seed=4) == "updates keep the promised availability"


@pytest.mark.slow
def test_hunts_find_that_nodes_know_no_names(monkeypatch):
    monkeypatch.setattr(ServiceDiscovery, "add", lambda *_, **__: None)
    assert first_finding(first_seed=3) == TablesMatchContainers.rule
