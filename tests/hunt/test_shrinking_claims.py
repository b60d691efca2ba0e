"""Shrinking ends, keeps the cause of a failure, and claims only what it has tested."""

from __future__ import annotations

import dataclasses
from functools import partial

import pytest

from simswarm.cli.counterexamples import format_header_comment
from simswarm.hunt.swarm import target
from simswarm.hunt.swarm.anchors import replace_events
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.simplifications import build_scenario_shrinker
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_scenario
from simswarm.swarm.base.time import SECOND

SWARM = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services: {db: {image: "postgres:16", volumes: ["pg:/var/lib/postgresql/data"]}}
  volumes: {pg: {}}
"""
ANCHORED = f"""{SWARM}\
events:
- {{id: blip, at: 2s, pause: w1, for: 1s}}
- {{id: die, after: blip + 5s, crash: running(db)}}
expect: [{{data_kept: {{service: db, during: blip..end}}}}]
"""


def shrink(text):
    scenario = load_scenario(text)
    return target.shrink_scenario(scenario, run_scenario(scenario))


@pytest.fixture(scope="module")
def shrunk():
    return shrink(ANCHORED)


@pytest.mark.slow
def test_an_event_that_is_only_a_time_anchor_is_removed(shrunk):
    assert [event.id for event in load_scenario(shrunk.text).events] == ["die"]
    assert shrunk.necessary == (True,)


@pytest.mark.slow
def test_the_cause_of_a_data_loss_is_kept(shrunk):
    assert "without the volume pg" in shrunk.message
    assert shrunk.original_message is None


@pytest.mark.slow
def test_shrinking_ends_with_a_scenario_that_cannot_be_shrunk_further(shrunk):
    assert shrunk.reached_limit is None
    assert shrunk.runs < 60
    assert shrink(shrunk.text).text == shrunk.text


@pytest.mark.slow
def test_a_search_that_ends_at_its_limit_says_so(monkeypatch):
    monkeypatch.setattr(
        target, "build_scenario_shrinker", partial(build_scenario_shrinker, budget=1)
    )
    header = format_header_comment(shrink(ANCHORED), "small.yaml")
    assert "its limit of 1 run, so the scenario may not be minimal" in header
    assert "Every fault" not in header


@pytest.mark.slow
def test_the_command_that_an_expectation_measures_is_kept_but_not_called_necessary():
    small = shrink(
        f"{SWARM}events: [{{id: grow, at: 5s, scale: {{db: 2}}}}]\n"
        "expect: [{running: {service: db, at_least: 2, after: grow, within: 1ms}}]\n"
    )
    assert small.necessary == (None,)
    assert "scale: {db: 2}" in small.text, "only faults are simplified"
    header = format_header_comment(small, "small.yaml")
    assert "Not tested" in header
    assert "Every fault" not in header


@pytest.mark.slow
def test_a_changed_failure_message_is_reported(shrunk):
    scenario = load_scenario(shrunk.text.replace("at: 0s", "at: 1s"))
    outcome = run_scenario(scenario)
    failures = (outcome.failure._replace(message="something else"),)
    small = target.shrink_scenario(scenario, dataclasses.replace(outcome, failures=failures))
    assert "the message was: something else" in format_header_comment(small, "small.yaml")


@pytest.mark.slow
def test_a_counterexample_to_an_expectation_keeps_the_stack_and_the_cluster():
    text = (
        f"{SWARM}images: {{postgres: {{start: 1s}}}}\n"
        "traffic: [{to: db, rate: 1/s}]\n"
        "until: 3s\n"
        "events: [{at: 1s, crash: [m1, w1, w2]}]\n"
        "expect: [{running: {service: db, at_least: 1}}]\n"
    ).replace("volumes: [", 'ports: ["5432:5432"], volumes: [')
    original, small = load_scenario(text), load_scenario(shrink(text).text)
    kept = {"stack", "cluster", "images", "traffic"}
    assert small.model_dump(include=kept) == original.model_dump(include=kept)
    assert small.events != original.events


@pytest.mark.slow
def test_a_random_fault_is_not_moved_into_the_first_deploy():
    small = shrink(
        "simswarm: 1\nuntil: 9s\ncluster: {managers: 1, workers: 0}\n"
        "stack: {services: {web: {image: web}}}\n"
        "events: [{id: fault-1, at: 7s, crash: m1}]\n"
        "expect: [{running: {service: web, at_least: 1, during: 6s..9s}}]\n"
    )
    assert [event.at for event in load_scenario(small.text).events] == [7 * SECOND]


def test_references_to_a_removed_event_become_times():
    scenario = load_scenario(
        f"{SWARM}events:\n"
        "- {id: blip, when: services.db.running == 1, pause: w1, for: 1s}\n"
        "- {id: die, after: blip + 5s, crash: w2}\n"
        "expect:\n"
        "- {converged: {after: blip + 1s, within: 9s}}\n"
        "- {always: 'true', during: blip}\n"
        "- {never: 'false', during: blip..die}\n"
    )
    text = format_scenario(replace_events(scenario, scenario.events[1:], {"blip": 2 * SECOND}))
    for expected in ("id: die, at: 7s", "after: 3s", "2s..3s", "2s..die"):
        assert expected in text
