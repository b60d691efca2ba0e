"""Hunts find every planted bug of gossip, by the invariant that it breaks."""

import pytest

import simswarm
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.target import SwarmTarget
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_locked_scenario
from tests.hunt.swarm_mutants import GOSSIP_MUTANTS
from tests.oracles import checks
from tests.oracles.runner import CheckedRunner
from tests.searches import sample

CHANGING_NETWORKS = """\
simswarm: 1
name: gossip
cluster: {managers: 1, workers: 4, node: {boot: 0s}, raft: {election_tick: 6}}
stack:
  services:
    web: {image: "web:1", ports: ["8000:80"], networks: [front], deploy: {replicas: 3}}
    visitor: {image: "web:1", networks: [back], deploy: {replicas: 4}}
  networks: {front: {}, back: {}}
events:
  - {at: 10s, scale: {visitor: 2}}
  - {at: 15s, link: {loss: 40%, duplicate: 10%, reorder: 30%, only: gossip}, for: 25s}
  - {at: 18s, scale: {visitor: 5}}
  - {at: 25s, update: {service: web, image: "web:2"}}
  - {at: 30s, partition: {groups: [[w1]], only: gossip}, for: 12s}
  - {at: 45s, docker: {command: service rm visitor, retry: 1s}}
until: 60s
"""
MISSED_REFUTATION = """\
simswarm: 1
name: gossip
cluster: {managers: 1, workers: 4, node: {boot: 0s}}
events:
  - {at: 1s, pause: w1, for: 3s}
  - {at: 1s, pause: w2, for: 4s}
  - {at: 1s, partition: {groups: [[w2]], only: gossip}, for: 4s}
  - {at: 4500ms, pause: w1, for: 4s}
until: 12s
"""
SCENARIOS = {
    "Q01": MISSED_REFUTATION,
    "Q10": CHANGING_NETWORKS.replace("workers: 4", 'workers: 4, engine: "28"'),
}
"""For the bugs that need a rare situation, or an engine that forgets failed nodes."""


@pytest.fixture
def hunted(tmp_path):
    """Return a function that yields the failures of hunts with a planted bug, or with none."""
    path = tmp_path / "gossip.yaml"

    def failures(id, seeds):
        path.write_text(SCENARIOS.get(id, CHANGING_NETWORKS))
        target = SwarmTarget(
            format_locked_scenario(load_scenario(path, {"x-mutant": id} if id else {}))
        )
        for seed in seeds:
            yield from run_scenario(
                target.scenario(seed), digest=False, runner=CheckedRunner
            ).failures

    return failures


@pytest.mark.slow
@pytest.mark.parametrize("id", GOSSIP_MUTANTS)
def test_a_hunt_finds_the_planted_bug(id, hunted, monkeypatch):
    monkeypatch.setattr(checks, "CHECKS", ())
    assert next(hunted(id, range(1, 21))).name in GOSSIP_MUTANTS[id].caught_by


@pytest.mark.slow
@pytest.mark.parametrize("seed", sample([1, 2]))
def test_hunts_of_the_correct_code_pass(hunted, seed):
    assert list(hunted("", [seed])) == []


def test_every_invariant_of_gossip_has_a_bug_that_breaks_it():
    off, on = (
        {rule.name for rule in simswarm.run(f"simswarm: 1\nuntil: 1s\n{cluster}").invariants}
        for cluster in ("", "cluster: {gossip: on}")
    )
    assert on - off == {name for bug in GOSSIP_MUTANTS.values() for name in bug.caught_by}
