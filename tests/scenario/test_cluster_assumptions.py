"""The hints of `check` about a cluster, and the assumptions of a scenario without one."""

from __future__ import annotations

from pathlib import Path

import pytest

from simswarm.files.yamltext import Document
from simswarm.runner.fork import fork_scenario
from simswarm.runner.runner import play
from simswarm.scenario.cluster_assumptions import assumed_settings, cluster_assumptions
from simswarm.scenario.loading.load import (
    check,
    load_locked,
    load_locked_with_overrides,
    load_scenario,
)
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario
from simswarm.swarm.base.time import SECOND

DEMANDING = """simswarm: 1
stack:
  services:
    ui:
      image: ui:1
      networks: [back, proxy]
      deploy: {placement: {constraints: [node.role == manager, node.labels.ui.data == true]}}
    db:
      image: db:1
      secrets: [key]
      deploy: {placement: {constraints: [node.hostname == db01, engine.labels.disk == ssd]}}
    arm: {image: "arm:1", deploy: {placement: {constraints: [node.platform.arch == aarch64]}}}
    intel: {image: "x:1", deploy: {placement: {constraints: [node.platform.arch == x86_64]}}}
    migrate: {image: "ui:1", deploy: {mode: replicated-job}}
  networks:
    back: {ipam: {config: [{subnet: 10.0.1.0/24}]}}
    proxy: {external: true}
  secrets: {key: {external: true}}
expect: [converged: {within: 30s}]
"""


def assumed(scenario):
    return {assumption.key: assumption.value for assumption in cluster_assumptions(scenario)}


def leaves(data, path=""):
    if not isinstance(data, dict):
        return {path: data}
    parts = (leaves(value, f'{path}["{key}"]') for key, value in data.items())
    return {key: value for part in parts for key, value in part.items()}


@pytest.mark.slow
def test_a_scenario_without_a_cluster_gets_what_its_stack_needs():
    scenario = load_scenario(DEMANDING)
    run = play(scenario)
    assert run.result["verdict"] == "pass"
    assert run.result["services"]["ui"]["tasks"][-1]["state"] == "running"
    some = {
        'cluster.nodes.m1.labels["ui.data"]': '"true"',
        "cluster.nodes.w1.hostname": "db01",
        "cluster.existing.networks": "[proxy]",
        'images["ui:1"].job': "5s",
    }
    assert some.items() <= assumed(scenario).items()
    again = load_locked(run.lock())
    assert (assumed(again), play(again).result["digest"]) == (
        assumed(scenario),
        run.result["digest"],
    )


def test_the_assumptions_can_be_written_out():
    scenario = load_scenario(DEMANDING)
    stated = load_scenario(DEMANDING, assumed_settings(scenario))
    assert (stated.cluster, stated.images) == (scenario.cluster, scenario.images)
    assert not assumed(stated)


def test_nothing_is_assumed_beside_a_cluster():
    scenario = load_scenario(DEMANDING + "cluster: {managers: 3}")
    for one in (
        scenario,
        load_locked(format_locked_scenario(scenario)),
        load_locked(format_scenario(scenario)),
    ):
        assert (one.cluster.nodes, one.images, assumed(one)) == ({}, {}, {})


@pytest.mark.parametrize(
    "settings",
    [{"cluster.workers": 0}, {"cluster.managers": 5}, {"cluster.nodes.w3.hostname": "db01"}],
)
def test_settings_and_grids_get_the_same_new_assumptions(settings):
    direct = load_scenario(DEMANDING, settings)
    cell = load_locked_with_overrides(
        format_locked_scenario(load_scenario(DEMANDING)), settings, Path()
    )
    assert assumed(cell) == assumed(direct)
    assert cell.cluster.machines == direct.cluster.machines
    assert [machine.description.hostname for machine in cell.cluster.machines].count("db01") == 1


def test_a_fork_leaves_the_assumptions_as_they_were():
    scenario = load_scenario(DEMANDING)
    fork = fork_scenario(scenario, SECOND, ["label: {target: m2, add: {ui.data: 'true'}}"])
    assert (fork.cluster, assumed(fork)) == (scenario.cluster, assumed(scenario))


def test_following_the_hints_leads_to_a_stack_that_converges():
    text, settings = DEMANDING + "cluster: {managers: 1}", {}
    for problem in check(text):
        if problem.code != "W220":
            settings |= leaves(
                Document(problem.hint.removeprefix("add to the scenario: "), "").data
            )
    assert [problem.code for problem in check(text, settings)] == ["W220"]
    assert play(load_scenario(text, settings)).result["verdict"] == "pass"


def test_an_architecture_that_no_node_reports_is_not_assumed():
    text = DEMANDING.replace("aarch64", "arm64")
    assert not [key for key in assumed(load_scenario(text)) if key.endswith("platform")]
    assert any(problem.hint.endswith("write aarch64") for problem in check(text))


def reserving(*services):
    parts = (
        f"s{number}: {{image: 'a:1', deploy: {{{mode}, resources: {{reservations: {amount}}}}}}}"
        for number, (mode, amount) in enumerate(services)
    )
    stack = f"{{services: {{{', '.join(parts)}}}}}"
    return f"simswarm: 1\ncluster: {{managers: 1, workers: 1}}\nstack: {stack}\n"


@pytest.mark.parametrize(
    ("services", "words"),
    [
        ([("replicas: 6", "{memory: 4G}")], "only 4 of 6 tasks fit"),
        ([("replicas: 3", "{memory: 5G}")], "only 2 of 3 tasks fit"),
        ([("mode: global", "{memory: 5G}"), ("replicas: 2", "{memory: 4G}")], "reserve 18g"),
    ],
)
def test_a_stack_that_does_not_fit_is_reported_with_the_size_and_its_key(services, words):
    text = reserving(*services)
    (problem,) = check(text)
    assert words in problem.message
    assert problem.hint.startswith("a node has 8g of memory: set cluster.node.memory")
    assert not check(text, {"cluster.node.memory": "12g"})


def test_defaults_are_assumptions_only_where_they_matter_and_are_not_written():
    text = reserving(("replicas: 1", "{cpus: '1'}"))
    reboot = {"events": [{"at": "1s", "crash": "w1", "for": "1s"}]}
    assert assumed(load_scenario(text)) == {"cluster.node.cpus": "4"}
    scenario = load_scenario(text, reboot | {"cluster.node.cpus": 4})
    assert assumed(load_locked(format_locked_scenario(scenario))) == {"cluster.node.boot": "5s"}
