"""Hunts find every planted bug of gossip, by the invariant that it breaks."""

from pathlib import Path

import pytest

import simswarm
from simswarm.experiments.hunt.mutants import GOSSIP_MUTANTS
from simswarm.experiments.hunt.swarm.failures import run_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.discovery import ServiceDiscovery
from simswarm.swarm.gossip.overlay import OverlayPeers
from tools.benchmarks.catalogues import GOSSIP


@pytest.mark.slow
@pytest.mark.parametrize("id", GOSSIP_MUTANTS)
def test_a_hunt_finds_the_planted_bug(id):
    target = GOSSIP.targets["main"](id)
    short = (
        target.scenario(seed).model_copy(update={"until": 80 * SECOND}) for seed in range(1, 31)
    )
    failures = (run_scenario(scenario, digest=False).failure for scenario in short)
    found = next(failure for failure in failures if failure and failure.kind != "expectation")
    assert found.name in GOSSIP_MUTANTS[id].caught_by


@pytest.mark.slow
def test_hunts_of_the_correct_code_hold():
    outcomes = GOSSIP.control["gossip"].outcomes(range(1, 6))
    assert [outcome.verdict for _, outcome in outcomes] == ["held"] * 5


def test_every_invariant_of_gossip_has_a_bug_that_breaks_it():
    off, on = (
        {rule.name for rule in simswarm.run(f"simswarm: 1\nuntil: 1s\n{cluster}").invariants}
        for cluster in ("", "cluster: {gossip: on}")
    )
    assert on - off == {name for bug in GOSSIP_MUTANTS.values() for name in bug.caught_by}


@pytest.mark.slow
@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(1454, id="a worker refuses its certificate at boot"),
        pytest.param(5412, id="an entry arrives with the death of its owner"),
        pytest.param(141, id="a machine loses its disk while it joins"),
        pytest.param(150, id="a late leave deletes a newer entry, as in Docker"),
    ],
)
def test_hunts_that_raised_a_false_alarm_hold(seed):
    ((_, outcome),) = GOSSIP.control["gossip"].outcomes([seed])
    assert not outcome.violated, outcome.message


@pytest.mark.parametrize(("cut", "verdict"), [("", "pass"), ("w1", "fail")])
def test_a_worker_that_is_down_excuses_no_other_from_the_gossip_group(cut, verdict):
    events = [{"at": "5s", "crash": "w2"}]
    if cut:
        events.append({"at": "5s", "partition": {"groups": [[cut]], "only": "gossip"}})
    path = Path(__file__).parents[4] / "scenarios" / "hunting" / "gossip.yaml"
    run = simswarm.run(path, set={"events": events}, until="90s")
    (group,) = (one for one in run.expectations if one.name == "one gossip group")
    assert group.verdict == verdict


def nothing(*_, **__):
    """Stand in for a method that has lost its body."""


def add_with(**changes):
    add = ServiceDiscovery.add
    return lambda discovery, endpoint: add(discovery, replace(endpoint, **changes))


TABLE_BUGS = {
    "nothing is added": (ServiceDiscovery, "add", nothing, "missing: "),
    "nothing is removed": (ServiceDiscovery, "_remove_from_service", nothing, "wrong: "),
    "names stay": (ServiceDiscovery, "_remove_name", nothing, "wrong: "),
    "no names": (ServiceDiscovery, "_add_name", nothing, "missing: on front"),
    "no backend": (ServiceDiscovery, "_balance", nothing, "is balanced over"),
    "backends stay": (ServiceDiscovery, "_unbalance", nothing, "is balanced over"),
    "wrong address": (ServiceDiscovery, "add", add_with(address="10.9.9.9"), "missing: "),
    "no alias": (ServiceDiscovery, "add", add_with(aliases=()), "missing: on front, shop is"),
    "closed port": (ServiceDiscovery, "add", add_with(ports=()), "port 8000/tcp is open"),
    "peers aren't programmed": (OverlayPeers, "_program", nothing, " is on "),
    "peers stay": (OverlayPeers, "remove", nothing, " is on "),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", TABLE_BUGS)
def test_wrong_tables_fail_the_hunt(name, monkeypatch):
    owner, method, wrong, difference = TABLE_BUGS[name]
    monkeypatch.setattr(owner, method, wrong)
    ((_, outcome),) = GOSSIP.control["gossip"].outcomes([1])
    assert outcome.invariant.startswith("the tables of ")
    assert difference in outcome.message
