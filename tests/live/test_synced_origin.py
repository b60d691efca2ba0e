"""A power loss keeps everything that a host wrote before t = 0."""

from __future__ import annotations

import pytest

from simswarm.live.options import LiveOptions
from simswarm.live.session import run_live
from simswarm.live.supervisor.real_time import RealTimeWorld
from simswarm.live.supervisor.state import StateFolder
from simswarm.scenario.loading.load import load_scenario

SWARM = """\
simswarm: 1
cluster: {managers: 1, workers: 1}
stack:
  services:
    web:
      image: simswarm-test/absent:1
      deploy:
        replicas: 2
        endpoint_mode: dnsrr
        restart_policy: {condition: on-failure, delay: 100ms}
        placement: {constraints: [node.role == worker]}
"""


@pytest.mark.slow
@pytest.mark.parametrize("begin", ["", "begin: converged\n"])
def test_the_disks_are_synced_just_before_time_zero(tmp_path, monkeypatch, begin):
    synced_at = []

    def sync_disks(world):
        synced_at.append((world, world.now))

    monkeypatch.setattr(RealTimeWorld, "sync_disks", sync_disks)
    scenario = load_scenario(f"{SWARM}{begin}until: 100ms", {"cluster.raft.tick": "100ms"})
    folder = StateFolder("sync-test", tmp_path / "live")
    run_live(scenario, folder, LiveOptions("simswarm", "none"), print)
    world, at = synced_at[-1]
    assert at == world.origin


@pytest.mark.live
@pytest.mark.slow
def test_docker_remembers_the_containers_that_started_before_time_zero(machine, tmp_path):
    timeline = """\
begin: converged
events: [{id: outage, at: 0s, crash: w1, for: 1s}]
expect: [{converged: {after: outage, within: 40s, stable: 1s}}]
"""
    folder = StateFolder("sync-test", tmp_path / "live")
    done = run_live(load_scenario(SWARM + timeline), folder, LiveOptions("docker"), print)
    assert [expectation.verdict for expectation in done.expectations] == ["pass"]
