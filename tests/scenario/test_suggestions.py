"""An unknown key is named at its own position, with the key that was probably meant."""

from __future__ import annotations

import pytest

from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import load_scenario


@pytest.mark.parametrize(
    ("line", "unknown", "meant"),
    [
        ("events: [{at: 1s, crash: w1, duration: 60s}]", "duration", "for"),
        ("duration: 60s", "duration", "until"),
        ("events: [{at: 1s, kill: w2}]", "kill", "crash"),
        ("events: [{at: 1s, duration: 5s, kill: w2}]", "kill", "crash"),
        ("events: [{at: 1s, start: w2}]", "start", "restart"),
        ("events: [{at: 1s, partiton: w2}]", "partiton", "partition"),
        ("events: [{time: 1s, crash: w2}]", "time", "at"),
        ("expect: [{name: up, converge: {}}]", "converge", "converged"),
        ("expect: [converged: {timeout: 5s}]", "timeout", "within"),
    ],
)
def test_an_unknown_key_gets_the_key_of_the_same_meaning(line, unknown, meant):
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario(f"simswarm: 1\n{line}\n")
    (problem,) = raised.value.problems
    assert f"unknown key '{unknown}'" in problem.message
    assert problem.hint == f"did you mean '{meant}'?"
    assert (problem.line, problem.column) == (2, line.index(unknown) + 1)


def test_a_value_that_only_loosely_resembles_a_choice_gets_all_choices():
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario("simswarm: 1\nexpect: [update: {service: web, state: rolled_back}]\n")
    (problem,) = raised.value.problems
    assert problem.hint.startswith("one of: ")
    assert "rollback_completed" in problem.hint


@pytest.mark.parametrize("action", ["kill: api.2", "crash: api.2", "crash: {target: api.2}"])
def test_crashing_a_task_suggests_the_container_action(action):
    text = "simswarm: 1\nstack: {services: {api: {image: api, deploy: {replicas: 2}}}}\n"
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario(f"{text}events: [{{at: 9s, {action}}}]", runnable=True)
    (problem,) = raised.value.problems
    suggested = "container: {target: api.2, exit: 137}"
    assert suggested in problem.hint
    load_scenario(f"{text}events: [{{at: 9s, {suggested}}}]", runnable=True)
