"""A node that can never exist is an error wherever a scenario names it."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.files.problems import ScenarioErrors
from simswarm.runner.fork import fork_scenario
from simswarm.scenario.loading.load import load_scenario

HEAD = 'simswarm: 1\nstack: {services: {web: {image: "web:1", ports: ["80:80"]}}}\n'
CRASH = "events: [{id: it, at: 1s, crash: m3}]\n"
VERBS = (
    *("crash", "restart", "pause", "resume", "drain", "activate", "pause_node"),
    *("patch", "promote", "demote", "leave", "heal", "partition"),
)
ACTIONS = (
    *(f"{verb}: [m1, NODE]" for verb in VERBS),
    "crash: random(NODE), may_fail: true",
    "partition: [[m1], [NODE]]",
    "link: {from: NODE, loss: 5%}",
    "link: {to: NODE, loss: 5%}",
    "label: {NODE: {a: b}}",
    "remove: {node: NODE}",
    "slow: {target: NODE, service_time: 1ms}",
    "disk: {target: NODE, full: true}",
    "clock: {target: NODE, jump: 1s}",
    "container: web.NODE",
    "docker: --host NODE node ls",
)


@pytest.mark.parametrize(
    "part",
    [
        *(f"events: [{{at: 1s, {action}}}]" for action in ACTIONS),
        "cluster: {nodes: {NODE: {cpus: 1}}}",
        "traffic: [{to: web, rate: 1/s, from: NODE}]",
        "traffic: [{to: web, rate: 1/s, entry: [NODE]}]",
        "expect: [placement: {service: web, never: NODE}]",
        "expect: [never: nodes.NODE.up]",
    ],
)
@pytest.mark.slow
def test_a_misspelt_node_is_an_error_with_its_location_and_a_hint(part):
    load_scenario(HEAD + part.replace("NODE", "m2"))
    with pytest.raises(ScenarioErrors) as raised:
        load_scenario(HEAD + part.replace("NODE", "manager2"))
    (error,) = [problem for problem in raised.value.problems if problem.is_error]
    assert (error.line, error.column) == (3, part.index("NODE") + 1)
    assert error.hint == "did you mean 'm2'?"


def test_settings_grids_and_forks_are_checked_too():
    with pytest.raises(ScenarioErrors, match="no node 'm3'"):
        load_scenario(HEAD + CRASH, {"cluster.managers": 1})
    with pytest.raises(ScenarioErrors, match="no node 'm3'"):
        load_scenario(HEAD + CRASH + "sweep: {grid: {cluster.managers: [3, 1]}}")
    with pytest.raises(ScenarioErrors, match="no node 'm4'"):
        fork_scenario(load_scenario(HEAD + CRASH), 0, ["crash: m4"])


def test_host_names_and_nodes_that_join_are_valid():
    run = simswarm.run(f"""{HEAD}
cluster: {{managers: 1, workers: 1, nodes: {{m1: {{hostname: boss}}, w1: {{hostname: web}}}}}}
traffic: [{{to: web, rate: 1/s, entry: boss}}]
events:
  - {{at: 1s, join: extra}}
  - {{at: 2s, docker: --host boss node ls}}
  - {{at: 4s, crash: [web, extra]}}
until: 5s
""")
    assert run.verdict == "pass"
    assert [record.node for record in run.trace.records("process.crash")] == ["w1", "extra"]
    assert run.result["traffic"][0]["requests"] > 0
