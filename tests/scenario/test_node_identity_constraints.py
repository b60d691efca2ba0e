"""Constraints on a node's ID or IP address, which a scenario can't assign."""

import pytest

import simswarm
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import check


def build_scenario(*constraints: str, cluster: str = "cluster: {managers: 1, workers: 1}") -> str:
    service = f"{{image: nginx, deploy: {{placement: {{constraints: {list(constraints)}}}}}}}"
    return f"simswarm: 1\n{cluster}\nuntil: 10s\nstack: {{services: {{web: {service}}}}}\n"


def list_warnings(text: str):
    return [problem for problem in check(text) if problem.code == "W205"]


@pytest.mark.parametrize("constraint", ["node.id==abcdef", "node.ip==0.0.0.0/0"])
def test_check_warns_of_a_constraint_that_leaves_the_task_pending(constraint):
    text = build_scenario(constraint)
    (warning,) = list_warnings(text)
    assert constraint in warning.message
    assert "node.hostname" in warning.hint


@pytest.mark.parametrize("running", [0, 1])
@pytest.mark.parametrize(
    "constraint",
    ["node.id==abcdef", "node.id!=abcdef", "node.ip==0.0.0.0/0", "Node.IP != 10.0.0.1"],
)
@pytest.mark.slow
def test_a_run_with_such_a_constraint_neither_passes_nor_fails(constraint, running):
    expect = f"expect: [{{at_end: services.web.running == {running}}}]"
    run = simswarm.run(build_scenario(constraint) + expect)
    (premise,) = run.unmet_premises
    assert (run.verdict, premise.name) == ("undecided", "service 'web'")
    assert constraint in premise.message


def test_a_constraint_counts_even_if_it_was_added_and_removed_again():
    update = "service update -d --constraint-{} node.ip!=10.0.0.1 web"
    events = (
        f"[{{at: 1s, docker: {update.format('add')}}}, {{at: 2s, docker: {update.format('rm')}}}]"
    )
    run = simswarm.run(build_scenario() + f"events: {events}\nexpect: [{{at_end: time > 1}}]")
    assert [premise.cause for premise in run.unmet_premises] == ["assumption"]


def test_the_id_of_a_simulated_node_is_a_valid_constraint():
    runner = ScenarioRunner(simswarm.load_scenario(build_scenario()))
    runner.run()
    node_id = next(iter(runner.simulation.view.committed.nodes))
    expect = "expect: [{at_end: services.web.running == 1}]"
    assert simswarm.run(build_scenario(f"node.id=={node_id}") + expect).verdict == "pass"


def test_check_warns_of_a_node_id_in_a_command():
    command = "service create -d --name web --constraint node.id==abcdef nginx"
    (warning,) = list_warnings(f"simswarm: 1\nevents: [{{at: 1s, docker: {command}}}]")
    assert "depend on the seed" in warning.hint


@pytest.mark.parametrize("constraint", ["node.id!=abcdef", "node.ip!=10.1.1.1"])
def test_excluding_a_node_does_not_hide_the_other_constraints(constraint):
    exclusion, warning = list_warnings(build_scenario(constraint, "node.labels.disk==ssd"))
    assert f"'{constraint}' excludes no" in exclusion.message
    assert "node.labels.disk" in warning.message
    assuming = simswarm.load_scenario(
        build_scenario(constraint, "node.labels.disk==ssd", cluster="")
    )
    assert assuming.cluster.nodes["w1"].labels == {"disk": "ssd"}
