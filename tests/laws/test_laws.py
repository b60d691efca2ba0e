"""Verdicts obey the laws in generated scenarios."""

from __future__ import annotations

import json
from collections import Counter
from random import Random

import pytest
from hypothesis import given, note, settings
from hypothesis import strategies as st

import simswarm
from simswarm.runner.expectations.checks import CHECKERS
from tests.laws.laws import LAWS, check_neutral_edit, check_phases, check_table
from tests.laws.recoveries import generate_recovery
from tests.laws.scenarios import generate_scenario
from tests.searches import sample


@pytest.mark.slow
@pytest.mark.parametrize("examples", [1, pytest.param(500, marks=pytest.mark.soak)])
def test_verdicts_obey_the_laws(examples):
    @given(st.randoms(use_true_random=False))
    @settings(max_examples=examples)
    def check(random):
        scenario = generate_scenario(random)
        note(json.dumps(scenario))
        run = simswarm.run(scenario)
        for law in LAWS:
            assert list(law(scenario, run, random)) == [], law.__name__

    check()


@pytest.mark.slow
@pytest.mark.parametrize("number", sample(range(40), first=3))
def test_a_numbered_scenario_obeys_the_laws(number):
    random = Random(number)
    scenario = generate_scenario(random)
    run = simswarm.run(scenario)
    violations = [violation for law in LAWS for violation in law(scenario, run, random)]
    assert violations == [], f"python -m tests.laws --first {number} --scenarios 1"


@pytest.mark.soak
def test_numbered_scenarios_decide_every_kind_of_expectation_both_ways():
    results = []
    for number in range(100):
        results += simswarm.run(generate_scenario(Random(number))).expectations
    for verdict in ("pass", "fail"):
        assert {result.kind for result in results if result.verdict == verdict} == set(CHECKERS)
    verdicts = Counter(result.verdict for result in results)
    assert verdicts["pass"] >= len(results) / 4
    assert verdicts["fail"] >= len(results) / 10
    assert verdicts["undecided"] <= len(results) / 20


@pytest.mark.slow
@pytest.mark.parametrize("scenarios", [5, pytest.param(200, marks=pytest.mark.soak)])
def test_the_phases_of_recoveries_add_up_and_name_nearly_all_of_the_time(scenarios):
    seconds = Counter()
    for number in range(scenarios):
        random = Random(number)
        scenario = generate_recovery(random)
        run = simswarm.run(scenario)
        assert list(check_phases(scenario, run, random)) == [], json.dumps(scenario)
        for result in run.expectations:
            seconds.update(result.phases)
    assert seconds["other"] < 0.03 * seconds.total()


@pytest.mark.parametrize("fault", [{"container": {"target": "web.w1", "exit": 1}}, {"crash": "w1"}])
def test_the_table_agrees_with_the_verdicts_of_a_global_service(fault):
    deploy = {"mode": "global", "restart_policy": {"condition": "none"}}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"web": {"image": "web:1", "deploy": deploy}}},
        "events": [{"id": "loss", "at": "1s", **fault}, {"id": "calm", "at": "30s", "note": "x"}],
        "expect": [
            {"name": "a", "converged": {"after": "calm"}},
            {
                "name": "b",
                "availability": {"service": "web", "min": "100%", "during": "calm..end"},
            },
        ],
        "until": "40s",
    }
    run = simswarm.run(scenario)
    assert list(check_table(scenario, run, Random(1))) == []
    assert run.verdict == ("pass" if "crash" in fault else "fail")


@pytest.mark.slow
def test_an_expectation_that_prolongs_the_turns_is_not_neutral():
    db = {"image": "db:1", "volumes": ["data:/data"], "deploy": {}}
    db["deploy"]["placement"] = {"constraints": ["node.role == worker"]}
    data = {"name": "data", "data_kept": {"service": "db"}}
    windows = [
        {"name": f"x{number}", "raft": {"leader_changes": 0, "during": "it..it + 1m"}}
        for number in range(9)
    ]
    scenario = {
        "simswarm": 1,
        "seed": 4,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"db": db}, "volumes": {"data": {}}},
        # Whether Swarm notices so short an outage depends on the time of the last heartbeat.
        "events": [{"id": "it", "at": "5s", "crash": "each(workers)", "for": "6s"}],
        "expect": [data, *windows],
    }
    run = simswarm.run(scenario)
    assert run.expectations[0].verdict == "pass"
    assert simswarm.run(scenario | {"expect": [data]}).expectations[0].verdict == "fail"
    keeps_only_the_first = Random(25)
    assert list(check_neutral_edit(scenario, run, keeps_only_the_first)) == []
