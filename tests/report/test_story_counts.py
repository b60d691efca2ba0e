"""The story's task counts follow the run's."""

import re

import pytest

import simswarm


@pytest.mark.slow
def test_the_story_reports_a_slot_that_an_update_refills():
    run = simswarm.run("""\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 3, restart_policy: {condition: none}}}
events:
  - {at: 5s, docker: node update --availability drain w1}
  - {at: 20s, update: {service: web, image: "web:2"}}
  - {at: 60s, scale: {web: 4}}
""")
    assert re.findall(r"web (\d -> \d) task", str(run.story())) == ["3 -> 2", "2 -> 3", "3 -> 4"]


@pytest.mark.slow
def test_tasks_that_were_not_restarted_are_reported_before_an_update_replaces_them():
    run = simswarm.run("""\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
images: {"web:1": {exit: {after: 20s, code: 1}}}
stack: {services: {web: {image: "web:1", deploy: {restart_policy: {condition: none}}}}}
events: [{at: 40s, update: {service: web, image: "web:2"}}]
""")
    assert re.findall(r"web (\d -> \d) task", str(run.story())) == ["1 -> 0", "0 -> 1"]
