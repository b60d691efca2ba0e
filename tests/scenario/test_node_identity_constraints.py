"""Constraints on a node's ID or IP address, which a scenario can't assign."""

import pytest

import simswarm
from simswarm.scenario.loading.load import check


def build_scenario(*constraints: str, cluster: str = "cluster: {managers: 1, workers: 1}") -> str:
    service = f"{{image: nginx, deploy: {{placement: {{constraints: {list(constraints)}}}}}}}"
    return f"simswarm: 1\n{cluster}\nuntil: 10s\nstack: {{services: {{web: {service}}}}}\n"


def list_warnings(text: str):
    return [problem for problem in check(text) if problem.code == "W205"]


@pytest.mark.slow
@pytest.mark.parametrize("constraint", ["node.id==abcdef", "node.ip==0.0.0.0/0"])
def test_check_warns_of_a_constraint_that_leaves_the_task_pending(constraint):
    text = build_scenario(constraint)
    (warning,) = list_warnings(text)
    assert constraint in warning.message
    assert "node.hostname" in warning.hint
    never_runs = "expect: [{always: \"services['web'].running == 0\", during: 5s..10s}]"
    assert simswarm.run(text + never_runs).verdict == "pass"


def test_check_warns_of_a_node_id_in_a_command():
    command = "service create -d --name web --constraint node.id==abcdef nginx"
    (warning,) = list_warnings(f"simswarm: 1\nevents: [{{at: 1s, docker: {command}}}]")
    assert "depend on the seed" in warning.hint


@pytest.mark.parametrize("constraint", ["node.id!=abcdef", "node.ip!=10.1.1.1"])
def test_excluding_a_node_does_not_hide_the_other_constraints(constraint):
    (warning,) = list_warnings(build_scenario(constraint, "node.labels.disk==ssd"))
    assert "node.labels.disk" in warning.message
    assuming = simswarm.load_scenario(
        build_scenario(constraint, "node.labels.disk==ssd", cluster="")
    )
    assert assuming.cluster.nodes["w1"].labels == {"disk": "ssd"}
