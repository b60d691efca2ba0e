"""Targets that match no node are reported, and overlapping image changes are undone correctly."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story.story import Story

SMALL = """\
simswarm: 1
name: small
cluster: {managers: 1, workers: 2}
until: 20s
stack: {services: {web: {image: i:1, deploy: {replicas: 2}}}}
events:
"""
JOINS_LATER = "{at: 10s, join: m9}"


def played(*events: str, **more):
    return simswarm.run(SMALL + "".join(f"  - {event}\n" for event in events), **more)


@pytest.mark.parametrize(
    "action",
    [
        *("crash: m9", "restart: m9", "pause: m9", "resume: m9", "drain: m9", "activate: m9"),
        *("pause_node: m9", "label: {m9: {a: b}}", "heal: m9", "link: {from: m9, loss: 5%}"),
        "partition: [[m9], [w1]]",
    ],
)
@pytest.mark.slow
def test_a_node_that_has_not_joined_yet_is_reported_with_its_line(action):
    run = played(f"{{at: 1s, {action}}}", JOINS_LATER)
    assert run.verdict == "undecided"
    assert "line 7: there is no node m9" in run.result["warnings"]


def test_the_nodes_that_do_exist_are_crashed_all_the_same():
    run = played("{at: 1s, crash: [m9, w1]}", JOINS_LATER)
    assert [record.node for record in run.trace.records("process.crash")] == ["w1"]


def test_healing_an_empty_target_heals_nothing():
    run = played("{at: 1s, heal: m9}", JOINS_LATER)
    assert not run.trace.records("network.heal")


def test_a_partition_with_all_nodes_on_one_side_warns_that_it_has_no_effect():
    run = played("{at: 1s, partition: [[m1, w1, w2]]}")
    assert any("all nodes are in the same group" in warning for warning in run.result["warnings"])


def test_a_command_to_a_host_that_does_not_exist_is_a_refused_call():
    run = played('{id: lost, at: 1s, docker: "--host m9 service scale web=3"}', JOINS_LATER)
    (call,) = [record for record in run.trace.records("call") if record.get("event") == "lost"]
    assert call.get("target") == "m9"
    assert "no such host" in call.get("error")


def test_every_firing_draws_its_own_random_target():
    many = SMALL.replace("workers: 2", "workers: 9").replace("until: 20s", "until: 100s")
    run = simswarm.run(many + '  - {every: 5s, crash: "random(workers)", for: 1s}\n')
    struck = [record.node for record in run.trace.records("process.crash")]
    assert len(struck) > 10
    assert len(set(struck)) > 3


def test_changes_of_an_image_that_overlap_are_each_undone():
    fails = "image: {j:1: {start: fail}}"
    slow = "image: {j:1: {pull: 9s}}"
    create = 'docker: "service create --name late --restart-condition none j:1"'
    run = played(
        f"{{at: 1s, {fails}, for: 4s}}",
        f"{{at: 3s, {slow}, for: 1s}}",
        f"{{at: 7s, {create}}}",
    )
    (task,) = run.result["services"]["late"]["tasks"]
    assert task["state"] == "running"
    assert task["started"] < 12


def test_an_image_that_is_changed_again_and_again_with_overlap_breaks_nothing():
    run = played("{every: 3s, image: {i:1: {start: fail}}, for: 5s}", "{at: 5s, scale: {web: 3}}")
    assert run.verdict == "pass"


def test_a_replaced_task_is_not_reported_as_a_drop_in_running_tasks():
    run = played("{at: 5s, crash: w1}", until=40)
    lines = [line.text for line in Story().tell(run.trace)]
    assert any("w1 is down" in line for line in lines)
    assert not any("web 2 -> 1" in line or "web 1 -> 2" in line for line in lines)
