"""Tests `env` of `docker` events."""

from __future__ import annotations

import simswarm
from simswarm.scenario.loading.load import load_locked
from simswarm.scenario.loading.write import format_locked_scenario
from simswarm.scenario.model import Scenario

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 0}
env: {TAG: "1", LOGIN_KEY: scenario-secret}
events:
- at: 1s
  docker:
    command: stack deploy -c stack.yml shop
    env: {TAG: "2.10", DB_PASSWORD: hunter2, LOGIN_KEY: blue}
    stack:
      services:
        web:
          image: nginx:${TAG}
          environment: [DB_PASSWORD]
          deploy: {placement: {constraints: ["node.labels.key != ${LOGIN_KEY}"]}}
- {at: 2s, docker: {command: service create --name a -e TAG -e MODE nginx, env: {MODE: fast}}}
- {at: 3s, docker: "service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Env}}' a"}
until: 4s
"""


def get_image(scenario: Scenario) -> str:
    action = scenario.events[0].docker
    assert action is not None
    assert action.stack is not None
    return action.stack.services[0].task.container.image


def test_an_event_overrides_the_variables_of_the_scenario() -> None:
    assert get_image(load_locked(SCENARIO)) == "nginx:2.10"


def test_a_command_passes_on_the_variables_of_its_event_and_of_the_scenario() -> None:
    calls = [record for record in simswarm.run(SCENARIO).trace if record.kind == "call"]
    assert calls[-1].get("result") == "[TAG=1 MODE=fast]"


def test_the_locked_scenario_hides_secrets_that_swarm_does_not_need_and_replays() -> None:
    locked = format_locked_scenario(load_locked(SCENARIO))
    assert "hunter2" not in locked
    assert "scenario-secret" not in locked
    assert "LOGIN_KEY: blue" in locked
    assert simswarm.run(locked).digest == simswarm.run(SCENARIO).digest
