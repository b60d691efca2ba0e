"""Runs `simswarm init` in the current directory, and reads its scenario."""

from pathlib import Path

from simswarm.cli.app import run
from simswarm.scenario.loading.load import load_scenario
from tests.integration.traffic.deployments import write_stack

SCENARIO = Path("scenario.yaml")


def init(services, **sections):
    write_stack(Path(), services, **sections)
    assert run(["init", "stack.yml", "--force"]) == 0
    return load_scenario(SCENARIO)


def list_flows(scenario):
    return [(flow.service, flow.through) for flow in scenario.traffic]
