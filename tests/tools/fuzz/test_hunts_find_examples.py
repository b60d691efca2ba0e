"""Hunts find bugs that only the outcome checks can detect."""

import pytest

from simswarm.swarm.gossip.discovery import ServiceDiscovery
from tests.oracles.network.tables import TablesMatchContainers
from tests.oracles.runner import run_checked
from tools.fuzz.target import SCENARIO, build_target


def first_finding(mutant="", first_seed=1):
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
    assert first_finding() == TablesMatchContainers.rule


@pytest.mark.slow
def test_the_hunted_scenario_has_a_service_with_an_alias_that_runs(monkeypatch):
    added, add = [], ServiceDiscovery.add

    def noting(*args, **kwargs):
        added.append(repr(args))
        return add(*args, **kwargs)

    monkeypatch.setattr(ServiceDiscovery, "add", noting)
    run_checked(SCENARIO)
    assert any("shop" in arguments for arguments in added)
