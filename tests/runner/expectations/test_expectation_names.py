"""Unnamed expectations get distinct names wherever runs are compared."""

from __future__ import annotations

import pytest

from simswarm.hunt.swarm.failures import run_scenario
from simswarm.hunt.swarm.simplifications import build_scenario_shrinker
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model.expect import derive_expectation_names
from simswarm.swarm.base.errors import ScenarioError
from simswarm.sweeps.job import measure
from simswarm.sweeps.sweep import plan

FILE = """
simswarm: 1
name: twice
cluster: {managers: 1, workers: 1, network: perfect}
images: {"web:1": {pull: 100ms, start: 100ms}}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
events:
  - {id: more, at: 10s, scale: {web: 3}}
  - {id: most, at: 20s, scale: {web: 30}}
expect:
  - {converged: {after: more, within: 3s}}
  - {converged: {after: most, within: 100ms}}
"""
BOTH = ("converged after more", "converged after most")


def names(*expectations: str) -> tuple[str, ...]:
    listed = "".join(f"  - {expectation}\n" for expectation in expectations)
    return derive_expectation_names(
        load_scenario(FILE.partition("  - {converged")[0] + listed).expect
    )


def test_only_ambiguous_default_names_get_a_time_qualifier():
    assert names("converged: {after: more}", "leader_elected: 5s") == (
        "converged",
        "leader elected",
    )
    assert names("converged: {after: more}", "converged: {after: most + 5s}") == (
        "converged after more",
        "converged after most + 5s",
    )
    running = "running: {service: web, at_least: 1, during: %s}"
    assert names(running % "more", running % "10s..end") == (
        "web running at least 1 during more",
        "web running at least 1 during 10s..end",
    )


def test_remaining_duplicate_names_get_unused_numbers():
    given = "{converged: {within: 5s}}", "{converged: {within: 9s}}"
    assert names(*given) == ("converged", "converged (2)")
    assert names(*given, "{name: converged, leader_elected: 5s}") == (
        "converged (2)",
        "converged (3)",
        "converged",
    )


def test_a_name_can_be_chosen_once_only():
    named = "  - {name: it holds, converged: {within: 5s}}\n"
    text = FILE.partition("  - {converged")[0] + named * 2
    with pytest.raises(ScenarioError, match=r"E122.*'it holds' is already in use"):
        load_scenario(text)


def test_sweeps_keep_both_of_a_kind():
    scenario = load_scenario(FILE, runnable=True)
    assert plan(scenario).measures == BOTH


def test_a_measure_named_after_a_kind_stands_for_all_of_that_kind():
    sweep = "sweep: {seeds: 1..2, measure: [%s]}\n"
    assert plan(load_scenario(FILE + sweep % "converged, leader_changes")).measures == (
        *BOTH,
        "leader_changes",
    )
    assert plan(load_scenario(FILE + sweep % "converged after most")).measures == BOTH[::-1]


def test_a_name_comes_before_a_kind_when_something_is_measured():
    expectations = [
        {"name": "first", "kind": "converged", "measured": 1.0},
        {"name": "converged", "kind": "converged", "measured": 2.0},
    ]
    assert measure({"expectations": expectations}, "converged") == (2.0, None)


def test_an_expectation_named_like_a_column_of_the_table_is_refused():
    named = FILE.replace("{converged: {after: more", "{name: seed, converged: {after: more")
    with pytest.raises(ScenarioError, match="'seed' is a column"):
        plan(load_scenario(named))


@pytest.mark.slow
def test_the_name_of_a_failure_survives_when_others_are_left_out():
    scenario = load_scenario(FILE, runnable=True)
    shrinker = build_scenario_shrinker(scenario, run_scenario(scenario), budget=1)
    assert derive_expectation_names(shrinker.shrink().expect) == BOTH[1:]
