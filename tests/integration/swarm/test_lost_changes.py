"""Invariants, the story and `explain` forget the changes that `--force-new-cluster` discards."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.cli.explain import _print_explanation
from simswarm.report.story.story import Story
from simswarm.swarm.base.time import SECOND
from tests.explained import explain_task

pytestmark = pytest.mark.slow

LOST_SCALE = """
simswarm: 1
until: 120s
cluster: {managers: 3, workers: 2}
stack: {services: {payroll: {image: "acme/payroll:7", deploy: {replicas: 6}}}}
events:
  - {at: 15s, partition: [[m3]], for: 6s}
  - {at: 16s, docker: --host m1 service scale -d payroll=8}
  - {at: 20s, crash: [m1, m2]}
  - {at: 60s, docker: --host m3 swarm init --force-new-cluster}
"""
UPDATE = "service update -d --image web:8 --update-parallelism 0 web"
END = 120 * SECOND


def lose(command: str) -> simswarm.Run:
    return simswarm.run(f"""
simswarm: 1
begin: converged
until: 120s
cluster: {{managers: 3, workers: 1}}
stack:
  services:
    web:
      image: web:7
      deploy: {{replicas: 2, placement: {{constraints: [node.role==worker]}}}}
events:
  - {{at: 5s, partition: [[m3]], for: 8s}}
  - {{at: 6s, docker: "--host m1 {command}"}}
  - {{at: 12s, crash: [m1, m2]}}
  - {{at: 60s, docker: --host m3 swarm init --force-new-cluster}}
""")


def tell_recovery(run: simswarm.Run) -> list[str]:
    return [line.text for line in Story().tell(run.trace) if line.t >= 60 * SECOND]


def test_lost_assignments_do_not_count_against_an_even_spread():
    assert simswarm.run(LOST_SCALE, seed=7).result["verdict"] == "pass"


@pytest.mark.parametrize("command", ["service rm web", "service scale -d web=1"])
def test_a_lost_removal_does_not_have_to_be_completed(command):
    assert lose(command).result["verdict"] == "pass"


def test_a_new_task_is_not_attributed_to_a_lost_update():
    explanation = explain_task(lose(UPDATE).scenario, "web.1", END)
    steps = " ".join(step.text for step in explanation.path.steps)
    assert "web:7" in steps
    assert "web:8" not in steps
    assert "being updated" not in steps
    assert not explanation.others


def test_a_lost_task_is_explained_as_unknown_to_the_forced_cluster(capsys):
    scenario = lose(UPDATE).scenario
    lost = explain_task(scenario, "web.1", 59 * SECOND)
    _print_explanation(explain_task(scenario, lost.id, END))
    assert "the new cluster doesn't know the task" in capsys.readouterr().out
    restored = explain_task(scenario, "web.1", 61 * SECOND)
    assert restored.id != lost.id
    assert (restored.state, restored.desired) == ("running", "running")


def test_the_story_shows_how_the_containers_of_a_lost_update_are_replaced():
    lines = tell_recovery(lose(UPDATE))
    assert "w1 stops web.1 (web:8), which the forced cluster doesn't know" in lines
    assert "w1 starts web.1 (web:7)" in lines
    assert "all 2 web tasks are running" in lines


def test_the_story_says_that_a_lost_removal_restores_the_service():
    lines = tell_recovery(lose("service rm web"))
    assert "web is back: its removal is lost" in lines
    assert "all 2 web tasks are running" in lines
