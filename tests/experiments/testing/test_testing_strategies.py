"""Generated scenarios can run, shrink to simple ones, and find planted bugs."""

from __future__ import annotations

import pytest
from hypothesis import find, given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.swarm.raft.raft import Raft
from simswarm.testing import faults, scenarios, simulate

QUIET = settings(database=None, derandomize=True, deadline=None, max_examples=300)


@pytest.mark.slow
@given(scenarios(managers=[1, 3, 5], workers=[0, 2]))
@settings(max_examples=40, deadline=None)
def test_generated_scenarios_run_and_converge(scenario):
    run = simulate(scenario)
    assert run.verdict == "pass"


@pytest.mark.slow
@given(st.data())
@settings(max_examples=15, deadline=None)
def test_the_text_of_a_generated_scenario_is_complete(data):
    scenario = data.draw(scenarios())
    assert simswarm.run(scenario.text).digest == simulate(scenario).digest
    assert repr(scenario) == "\n" + scenario.text


@pytest.mark.slow
def test_the_simplest_scenario_has_no_events():
    smallest = find(scenarios(managers=[3, 5]), lambda _: True, settings=QUIET)
    assert smallest.events == []
    assert smallest.parts["cluster"] == {"managers": 3, "workers": 2}
    assert "stack" not in smallest.parts


@pytest.mark.slow
@pytest.mark.parametrize("kind", faults.all, ids=lambda kind: kind.__name__)
def test_each_kind_of_fault_is_drawn_alone_and_shrinks_to_one(kind):
    drawn = scenarios(faults=[kind], operations=False)
    smallest = find(drawn, lambda scenario: bool(scenario.events), settings=QUIET)
    fault, healing = smallest.events
    assert fault["at"] == "0ms"
    assert healing["heal"] == "all"
    assert simulate(smallest).verdict == "pass"


@given(faults(["m1", "w1"], [faults.crash, faults.pause], max_events=3))
def test_faults_alone_are_lists_of_events(events):
    assert len(events) <= 3
    assert all({"at", "for"} <= event.keys() for event in events)
    assert all("crash" in event or "pause" in event for event in events)


@pytest.mark.slow
def test_a_violated_invariant_fails_the_simulation(monkeypatch):
    monkeypatch.setattr(Raft, "send_durable", Raft.send)
    calm = find(scenarios(), lambda _: True, settings=QUIET)
    with pytest.raises(AssertionError, match="durable before acknowledged"):
        simulate(calm)
    assert simulate(calm, check=False).verdict == "fail"


def test_a_failed_expectation_is_described():
    text = "simswarm: 1\nname: it\nexpect:\n  - {always: raft.term > 9}\nuntil: 5s\n"
    with pytest.raises(AssertionError, match="verdict: fail"):
        simulate(text)
    assert simulate(text, seed=4, check=False).seed == 4
