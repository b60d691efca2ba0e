"""Results and `Cluster.state` give the term and commit index of each manager."""

from __future__ import annotations

import simswarm


def test_an_isolated_manager_falls_behind_and_catches_up():
    swarm = simswarm.Cluster(managers=3, workers=1)
    swarm.act(partition=[["m3"]])
    swarm.docker("service create --name web nginx")
    swarm.advance("40s")
    managers = swarm.state["raft"]["managers"]
    assert list(managers) == ["m1", "m2", "m3"]
    assert managers["m1"] == managers["m2"]
    assert 0 < managers["m3"]["commit"] < managers["m1"]["commit"]
    assert managers["m3"]["term"] > managers["m1"]["term"]  # It keeps starting elections.
    swarm.act(heal="all")
    swarm.advance("2m")
    managers = swarm.state["raft"]["managers"]
    assert managers["m1"] == managers["m2"] == managers["m3"]


def test_a_crashed_manager_keeps_its_last_values():
    swarm = simswarm.Cluster(managers=3, workers=0)
    swarm.advance("5s")
    before = swarm.state["raft"]["managers"]["m1"]
    swarm.crash("m1")
    swarm.advance("40s")
    managers = swarm.state["raft"]["managers"]
    assert managers["m1"] == before
    assert managers["m2"]["term"] > before["term"] > 0
    assert managers["m2"]["commit"] > before["commit"] > 0


def test_a_managers_only_run_has_the_same_keys():
    raft = simswarm.run("""
simswarm: 1
cluster: {managers: 3, workers: 0, raft: {tick: 50ms}}
x-hunt: {core: 2, outside: down}
""").result["raft"]
    leader, down = raft["managers"][raft["leader"]], raft["managers"]["m3"]
    assert leader["term"] == raft["term"]
    assert leader["commit"] > down["commit"] > 0
