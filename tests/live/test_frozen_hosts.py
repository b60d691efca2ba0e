"""A frozen host answers nothing until it resumes, and never stays frozen after its run."""

import time

import pytest

from simswarm.live.options import LiveOptions
from simswarm.live.session import run_live
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import take_down
from simswarm.scenario.loading.load import load_scenario

SCENARIO = """
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 1}
stack:
  services:
    client:
      image: simswarm-test/absent:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == manager]}}
    web:
      image: simswarm-test/absent:1
      deploy: {endpoint_mode: dnsrr, placement: {constraints: [node.role == worker]}}
traffic: [{to: web, via: dnsrr, from: client, rate: 4/s, timeout: 1s}]
events:
  - {at: 1s, freeze: w1, for: 3s}
  - {at: 11s, freeze: w1}
until: 12s
expect:
  - availability: {service: web, failed_requests: 100, during: 1.5s..2.9s}
  - availability: {service: web, failed_requests: 100, during: 7s..9.5s}
"""


def list_stopped_processes(engine, label):
    hosts = engine.containers(filters={"label": f"simswarm.swarm={label}"})
    assert hosts
    rows = (row for host in hosts for row in engine.top(host, "-o pid,stat,comm")["Processes"])
    return [command for _, state, command in rows if state.startswith("T")]


@pytest.mark.live
@pytest.mark.parametrize("swarm", ["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def test_a_freeze_fails_requests_and_ends_with_its_run(machine, engine, tmp_path, swarm):
    folder = StateFolder("frozen", tmp_path / "live")
    done = run_live(load_scenario(SCENARIO), folder, LiveOptions(swarm, keep=True), print)
    try:
        deadline = time.monotonic() + 20
        while stopped := list_stopped_processes(engine, done.result["live"]["swarm"]):
            assert time.monotonic() < deadline, stopped
            time.sleep(0.2)
    finally:
        take_down(folder)
    frozen, resumed = (result.measured for result in done.expectations)
    assert frozen > 0
    assert resumed == 0
