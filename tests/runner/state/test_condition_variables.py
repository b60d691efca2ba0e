"""Conditions on tasks, responses to commands, DNS names, and flows."""

from __future__ import annotations

import pytest

import simswarm

BASE = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    web: {image: "web:1", networks: [front], ports: ["80:80"], deploy: {replicas: 2}}
    agent: {image: "agent:1", deploy: {mode: global}}
  networks: {front: }
"""


def not_passed(text: str) -> dict[str, str]:
    found = simswarm.run(BASE + text).expectations
    assert found
    return {one.name: one.message for one in found if one.verdict != "pass"}


def test_conditions_see_the_newest_task_of_a_slot():
    assert not not_passed("""
events: [{id: exit, at: 2s, container: {target: web.2, exit: 3}}]
expect:
  - eventually: tasks['web.2'].state == 'failed' && tasks['web.2'].error.contains('exit (3)')
  - eventually: tasks['web.2'].desired_state == 'ready'
  - always: tasks['web.1'].state == 'running' && tasks['agent.w1'].node == 'w1'
  - at_end: tasks.all(name, tasks[name].state == 'running' && tasks[name].error == '')
  - at_end: services.web.last_error.contains('exit (3)') && services.agent.last_error == ''
""")


def test_conditions_see_the_response_to_the_command_of_an_event():
    assert not not_passed("""
events:
  - {id: wrong, at: 1s, docker: service inspect nothing}
  - {id: list, at: 2s, docker: service ls}
expect:
  - {eventually: "events.wrong.error.contains('nothing')", after: wrong}
  - {never: "events.list.error == ''", during: 0s..2s}
  - at_end: events.list.output.contains('web') && events.wrong.error != ''
""")


def test_a_condition_on_names_turns_gossip_on():
    assert not not_passed("""
events: [{id: more, at: 1s, scale: {web: 3}}]
expect:
  - {always: "size(nodes.w1.resolves['tasks.web']) == 2", during: 0s..more}
  - at_end: nodes.w1.resolves['tasks.web'].size() == 3 && size(nodes.m1.resolves.web) == 1
  - always: nodes.w1.resolves['nobody'] == []
""")


@pytest.mark.parametrize(
    "condition",
    ["nodes[n].gossip_members == 2", "nodes[n]['gossip_mismatch'] == ''"],
)
def test_a_gossip_variable_in_a_macro_turns_gossip_on(condition):
    assert not not_passed(f'expect: [{{at_end: "nodes.all(n, {condition})"}}]')


def test_conditions_see_the_counters_and_errors_of_each_flow():
    assert not not_passed("""
traffic: [{name: users, to: web, rate: 5/s}, {to: web, rate: 5/s, via: vip, from: m1}]
events:
  - {id: none, when: flows.users.requests >= 10, scale: {web: 0}}
  - {id: back, after: none + 6s, scale: {web: 1}}
expect:
  - {always: flows.users.failed_requests == 0, during: 0s..none}
  - {always: "flows['web via vip'].last_error == 'unknown host'", during: none + 4s..back}
  - {eventually: "flows['web via vip'].last_error == ''", after: back}
  - at_end: flows['web via vip'].errors['unknown host'] > 10
  - at_end: flows.users.errors['unknown host'] == 0 && flows.users.failed_requests > 10
""")


@pytest.mark.slow
def test_an_isolated_leader_is_a_leader_until_it_steps_down():
    run = simswarm.run(
        "simswarm: 1\n"
        "cluster: {managers: 3, workers: 0}\n"
        "events: [{at: 3s, partition: m1}]\n"
        "expect:\n"
        "  - eventually: nodes.m1.leader && (nodes.m2.leader || nodes.m3.leader)\n"
        "  - at_end: '!nodes.m1.leader'\n"
        "until: 40s\n"
    )
    assert [result.verdict for result in run.expectations] == ["pass", "pass"]
