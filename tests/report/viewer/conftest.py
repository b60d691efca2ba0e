"""Fixtures with runs that several tests of the viewer share."""

from __future__ import annotations

import pytest

import simswarm

OUTAGE = """\
simswarm: 1
name: outage
question: Who takes over?
look_for: A follower wins.
x-trace: full
until: 85s
cluster: {managers: 3, workers: 1}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 4, update_config: {order: start-first}}}
    gpu: {image: "gpu:1", deploy: {placement: {constraints: [node.labels.gpu==yes]}}}
images: {"web:1": {stop: 3s}}
events:
  - {id: crash, at: 20s, crash: leader, for: 40s}
  - {at: 75s, update: {service: web, image: "web:2"}}
expect:
  - {name: new leader, leader_elected: {after: crash, within: 40s}}
"""


@pytest.fixture(scope="session")
def outage():
    return simswarm.run(OUTAGE)


@pytest.fixture(scope="session")
def later_outage():
    return simswarm.run(OUTAGE, set={"events.crash.at": "22s", "x-trace": "normal"}, until="30s")
