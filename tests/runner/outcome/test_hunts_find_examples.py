"""Hunts find bugs that only their outcome shows."""

import pytest

import simswarm
from simswarm.hunt.swarm.target import Swarm
from simswarm.runner.outcome.network.tables import TablesAreRight
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import lock
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.gossip.discovery import ServiceDiscovery


def first_finding(mutant=""):
    """Return the name of the check that fails first in the hunts of seeds 1 to 60."""
    settings = {"x-mutant": mutant} if mutant else {}
    hunted = Swarm(lock(load_scenario(find_scenario("control-plane"), settings)))
    outcomes = (outcome for _, outcome in hunted.outcomes(range(1, 61)))
    return next((outcome.invariant for outcome in outcomes if outcome.violated), None)


@pytest.mark.slow
@pytest.mark.usefixtures("swarm_mutants")
def test_hunts_find_that_a_node_loses_a_secret_that_it_needs():
    assert first_finding("O140") in ("nodes and managers agree", "every failed task has a cause")


@pytest.mark.slow
@pytest.mark.usefixtures("swarm_mutants")
def test_hunts_find_that_a_start_first_update_leaves_no_task():
    assert first_finding("O160") == "updates keep the promised availability"


@pytest.mark.slow
def test_hunts_find_that_nodes_know_no_names(monkeypatch):
    monkeypatch.setattr(ServiceDiscovery, "add", lambda *_, **__: None)
    assert first_finding() == TablesAreRight.rule


@pytest.mark.slow
def test_the_hunted_scenario_has_a_service_with_an_alias_that_runs(monkeypatch):
    added, add = [], ServiceDiscovery.add

    def noting(*args, **kwargs):
        added.append(repr(args))
        return add(*args, **kwargs)

    monkeypatch.setattr(ServiceDiscovery, "add", noting)
    simswarm.run(find_scenario("control-plane"))
    assert any("shop" in arguments for arguments in added)
