"""Random faults that keep the quorum allow for the promotions and demotions of their scenario."""

import pytest

from simswarm.hunt.swarm.target import generate_fault_events
from simswarm.runner.faults.budget import Budget
from simswarm.runner.faults.expand import expand
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Event
from simswarm.swarm.base.time import SECOND


def load(event):
    return load_scenario(
        f"simswarm: 1\ncluster: {{managers: 5, workers: 1}}\nevents: [{{{event}}}]\nuntil: 3m\n"
        "nemesis: {between: 20s..50s, every: 5s, pick: [crash], for: 40s}\n"
    )


@pytest.mark.parametrize(
    ("event", "allowed", "refused"),
    [
        ("at: 2s, demote: [m4, m5]", ["m1"], ["m1", "m2"]),
        ("at: 2s, demote: leader", ["m1"], ["m1", "m2"]),
        ("at: 2s, docker: node demote m4 m5", ["m1"], ["m1", "m2"]),
        ("at: 2s, docker: node update --role=worker m5", ["m1"], ["m1", "m2"]),
        ("at: 2s, docker: node demote x7k2", ["w1"], ["m1"]),
        ("at: 2s, docker: --host m5 swarm leave --force", ["w1"], ["m1"]),
        ("at: 2m, demote: [m4, m5]", ["m1", "m2"], ["m1", "m2", "m3"]),
        ("at: 2s, promote: w1", ["m1", "w1"], ["m1", "m2", "w1"]),
    ],
)
def test_the_budget_keeps_the_quorum_of_every_possible_membership(event, allowed, refused):
    budget = Budget(load(event), keep_quorum=True)
    for nodes, expected in ((refused, False), (allowed, True)):
        crash = Event.model_validate({"at": "20s", "crash": nodes, "for": "10s"})
        assert budget.spend([crash]) == expected


def test_a_nemesis_crashes_only_one_of_the_three_managers_that_remain():
    scenario = load("at: 2s, demote: [m4, m5]")
    for seed in range(5):
        crashes = [event.crash for event in expand(scenario, seed).drawn_events]
        names = {target.name for crash in crashes for target in crash.target}
        assert len(names & {"m1", "m2", "m3"}) <= 1


def test_a_hunt_injects_no_crash_of_a_manager_if_only_two_remain():
    scenario = load_scenario(
        "simswarm: 1\ncluster: {managers: 3, workers: 1}\nevents: [{at: 2s, demote: m3}]\nuntil: 3m"
    )
    window = (20 * SECOND, 50 * SECOND)
    crashed = {
        target.name
        for seed in range(30)
        for event in generate_fault_events(scenario, seed, "swarm", window=window)
        if event.crash is not None
        for target in event.crash.target
    }
    assert crashed == {"w1"}
