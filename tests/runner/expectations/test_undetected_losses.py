"""A swarm hasn't converged while it still has to notice that a node with tasks is lost."""

from __future__ import annotations

import pytest

import simswarm

pytestmark = pytest.mark.slow

HEAD = """simswarm: 1
begin: converged
cluster: {managers: 3, workers: 2}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 2, placement: {constraints: [node.role==worker]}}}
"""


def check(fault: str, rest: str = "", limit: str = ", within: 10s") -> tuple[str, object, str]:
    text = f"{HEAD}events: [{{id: it, at: 1s, {fault}}}]\n"
    run = simswarm.run(f"{text}expect: [{{converged: {{after: it{limit}}}}}]\n{rest}")
    (result,) = run.expectations
    return result.verdict, result.measured, result.message


@pytest.mark.parametrize(
    "fault",
    [
        "partition: [[w2]]",
        "partition: [[leader, w2]]",
        "pause: w2",
        "link: {from: w2, loss: 100%}",
        "link: {from: w2, loss: 100%, oneway: true}",
        "link: {to: w2, loss: 100%, oneway: true}",
        "link: {from: w2, hold: true}",
        "crash: {target: w2, containers: run}",
    ],
)
def test_convergence_is_measured_after_swarm_has_noticed_the_loss(fault):
    verdict, measured, _ = check(fault)
    assert verdict == "fail"
    assert isinstance(measured, float)
    assert measured > 10


def test_a_run_without_a_deadline_lasts_until_the_loss_is_noticed():
    verdict, measured, _ = check("partition: [[w2]]", limit="")
    assert verdict == "pass"
    assert isinstance(measured, float)
    assert measured > 10


@pytest.mark.parametrize(
    "fault",
    [
        "pause: w2, for: 7s",
        "partition: [[m3]]",
        "partition: {groups: [[w2]], only: gossip}",
        "link: {from: w2, to: leader, loss: 100%}",
        "link: {to: w2, hold: true, oneway: true}",
    ],
)
def test_a_fault_that_costs_no_task_leaves_the_swarm_converged(fault):
    assert check(fault)[:2] == ("pass", 0.0)


def test_a_manager_needs_its_own_link_to_the_leader():
    head = HEAD.replace("==worker", "==manager").replace("replicas: 2", "replicas: 3")
    run = simswarm.run(
        f"{head}events: [{{id: it, at: 1s, link: {{from: m2, to: m1, loss: 100%}}}}]\n"
        "expect: [{converged: {after: it, within: 10s}}]"
    )
    assert run.verdict == "fail"


def test_a_run_that_ends_before_the_loss_is_noticed_is_undecided():
    message = "the run ended before Swarm had noticed the loss of w2"
    assert check("partition: [[w2]]", "until: 9s") == ("undecided", None, message)


def test_a_cluster_waits_for_the_replacement_of_a_task_that_is_cut_off():
    swarm = simswarm.Cluster(managers=1, workers=1)
    swarm.docker("service create --name web --replicas 2 web:1")
    start = swarm.advance(until="converged")
    swarm.act(partition=[["w1"]])
    assert swarm.advance(until="converged") > start + 10


def test_a_leftover_count_ends_if_its_node_is_marked_down_while_it_boots():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1, node: {boot: 60s}}
stack: {services: {web: {image: "web:1", deploy: {placement: {constraints: [node.role==worker]}}}}}
events: [{at: 1s, crash: m1, for: 1s}, {id: lost, at: 50s, crash: w1, for: 20s}]
expect: [running: {service: web, exactly: 1, seen_by: managers, after: lost, within: 5s}]
until: 105s
""")
    assert run.verdict == "fail"


def test_a_later_fault_excuses_nothing_while_an_earlier_one_is_undetected():
    run = simswarm.run("""
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", deploy: {replicas: 2}}}}
events: [{id: cut, at: 1s, partition: [[w1]]}, {at: 3s, crash: m1}]
expect: [{eventually: nodes.m1.up, after: cut, within: 5s}]
until: 10s
""")
    assert run.verdict == "fail"
