"""A story has the fact that explains a surprise, in few lines."""

from __future__ import annotations

import re

import pytest

import simswarm

RELEASE = """
simswarm: 1
begin: converged
until: 150s
cluster: {managers: 3, workers: 4}
stack:
  services:
    api:
      image: shop/api:1
      ports: ["80:80"]
      healthcheck: {test: curl -f localhost, interval: 5s}
      deploy:
        replicas: 6
        placement: {constraints: [node.role == worker]}
        update_config: {parallelism: 2, delay: 5s, order: start-first, failure_action: rollback}
traffic: [{name: clients, to: api, rate: 1/s}]
events:
  - {id: release, at: 10s, update: {service: api, image: "shop/api:2"}}
  - {id: split, after: release + 12s, partition: [[leader, w1, w2]], for: 90s}
"""
LOSS = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 5, nodes: {m1: {availability: drain}}}
stack: {services: {web: {image: nginx, deploy: {replicas: 40}}}}
"""


@pytest.fixture(scope="module")
def release():
    return simswarm.run(RELEASE).story()


def select(story, text):
    return [line for line in story if text in line]


@pytest.mark.slow
def test_old_containers_that_outlive_an_update_are_named(release):
    (line,) = select(release, "update of api is complete")
    assert re.search(r", but \d old containers of shop/api:1 still run on w1, w2$", line)


@pytest.mark.slow
def test_an_undisturbed_update_leaves_no_old_container():
    story = simswarm.run(RELEASE.partition("  - {id: split")[0], set={"until": "80s"}).story()
    assert select(story, "update of api")[-1].endswith("is complete")


@pytest.mark.slow
def test_a_partition_has_two_lines_about_gossip(release):
    deaths, rejoining = select(release, "gossip:")
    assert "7 nodes are declared dead across the partition" in deaths
    assert rejoining.endswith("7 nodes have rejoined the gossip group")


@pytest.mark.slow
def test_a_swarm_without_a_leader_names_the_manager_that_has_returned(release):
    line = select(release, "no leader for")[-1]
    assert re.search(r"\(m1 is back with a higher term, which deposes m[23]\)", line)


@pytest.mark.parametrize(("crashed", "lines"), [(["w2", "w4"], 1), (["w2"], 0)])
def test_replacements_that_went_to_an_undetected_failure_are_counted(crashed, lines):
    run = simswarm.run(LOSS, set={"events": [{"at": "10s", "crash": crashed}]})
    lost = {
        record.task
        for record in run.trace.records("task.state")
        if record.t > 10 and record.previous == "pending" and record.assigned in crashed
    }
    told = select(run.story(), f"including {len(lost)} replacements that it sent there before")
    assert len(told) == len(select(run.story(), "replacement")) == lines
