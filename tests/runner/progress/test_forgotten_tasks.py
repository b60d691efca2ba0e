"""A pending task that the scheduler has forgotten is explained by the quirk."""

import pytest

import simswarm
from simswarm.report.task_path import format_task_path
from simswarm.swarm.base.time import SECOND
from tests.explained import explain_task

SCENARIO = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack: {services: {web: {image: web, deploy: {replicas: 2}}}}
events:
  - {at: 1s, docker: node update --availability drain m1}
  - {at: 10s, scale: {web: 3}}
  - {at: 20s, docker: node update --availability active m1}
expect: [converged: {after: 20s, within: 10s}]
until: 40s
"""
REMEDY = "`docker service update --force web`"


@pytest.mark.slow
@pytest.mark.parametrize(("at", "is_forgotten"), [(9, False), (39, True)])
def test_explain_chooses_no_node_for_a_pending_task(at, is_forgotten):
    explanation = explain_task(simswarm.load_scenario(SCENARIO), "web.1", at * SECOND)
    assert explanation.decision is not None
    assert not any(candidate.chosen for candidate in explanation.decision.candidates)
    assert (REMEDY in "".join(format_task_path(explanation.path))) is is_forgotten


@pytest.mark.slow
def test_the_verdict_and_the_shortage_note_name_the_remedy():
    run = simswarm.run(SCENARIO)
    assert REMEDY in run.expectations[0].message
    assert any(REMEDY in note for note in run.result["warnings"])
