"""`Cluster`, the Python API for controlling a simulated swarm step by step."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.runner.interactive import NotConverged
from simswarm.swarm.base.errors import InvalidSpec, ScenarioError


def test_a_swarm_is_up_and_takes_docker_commands():
    swarm = Cluster(managers=3, workers=2, seed=1)
    assert (swarm.now, swarm.leader) == (0.0, "m1")
    assert {node["status"] for node in swarm.nodes.values()} == {"ready"}
    id = swarm.docker("docker service create --name web --replicas 3 nginx")
    assert len(id) == 25
    assert 5 < swarm.advance(until="converged") < 12
    assert swarm.services["web"]["running"] == 3
    assert [task.slot for task in swarm.tasks("web")] == [1, 2, 3]
    assert swarm.docker("service scale web=4") == "web scaled to 4"


def test_healthy_counts_the_containers_and_running_what_the_managers_believe():
    stack = {"services": {"web": {"image": "nginx", "deploy": {"replicas": 2}}}}
    swarm = Cluster(1, 1, stack=stack, begin="converged")
    assert swarm.services["web"]["healthy"] == 2
    swarm.crash("w1")
    swarm.advance("5s")
    for services in (swarm.services, simswarm.run(swarm.scenario()).result["services"]):
        assert (services["web"]["running"], services["web"]["healthy"]) == (2, 1)


def test_time_advances_only_on_request():
    swarm = Cluster(1, 0)
    assert swarm.advance(2.5) == 2.5
    assert swarm.advance("1m") == 62.5
    assert swarm.advance(until="2m") == 120.0
    assert swarm.advance(until=60) == 120.0
    with pytest.raises(ValueError, match=r"advance\(\) takes either"):
        swarm.advance()
    with pytest.raises(ValueError, match="unit"):
        swarm.advance("10")


def test_the_leader_can_be_crashed_and_come_back():
    swarm = Cluster(3, 1)
    swarm.crash("leader")
    assert not swarm.nodes["m1"]["up"]
    swarm.advance(25)
    assert swarm.leader in ("m2", "m3")
    swarm.restart("m1")
    swarm.advance(until="converged")
    assert swarm.nodes["m1"]["status"] == "ready"
    assert swarm.violations == []


def test_faults_of_all_kinds_can_be_injected_and_undone():
    swarm = Cluster(3, 2, seed=4)
    swarm.docker("service create --name web --replicas 4 nginx")
    swarm.advance(until="converged")
    swarm.partition(["m1", "w1"])
    swarm.act(link={"from": "m2", "to": "m3", "latency": "20ms"})
    swarm.pause("w2")
    swarm.advance(30)
    assert swarm.leader in ("m2", "m3")
    swarm.heal()
    swarm.resume("w2")
    swarm.advance(until="converged")
    swarm.drain("m3")
    swarm.advance(until="converged")
    assert swarm.nodes["m3"]["tasks"] == 0
    swarm.activate("m3")
    swarm.advance(5)
    assert {node["status"] for node in swarm.nodes.values()} == {"ready"}
    kinds = {record.kind for record in swarm.trace.records("network.*")}
    assert kinds == {"network.partition", "network.link", "network.heal"}


def test_a_refused_command_raises_what_docker_prints():
    swarm = Cluster(1, 0)
    with pytest.raises(CommandFailed, match="service nope not found"):
        swarm.docker("service scale nope=1")


def test_a_failure_to_converge_reports_the_reason():
    swarm = Cluster(1, 0, images={"ghost": {"pull": "missing"}})
    swarm.docker("service create --name web ghost")
    with pytest.raises(NotConverged, match="web 0/1"):
        swarm.advance("20s", until="converged")


def test_a_wait_takes_the_monitoring_period_from_the_last_action():
    swarm = Cluster(1, 0, stack={"services": {"web": {"image": "nginx"}}}, begin="converged")
    swarm.advance(10)
    swarm.act(label={"m1": {"unused": "yes"}})
    assert swarm.advance("1s", until="converged") == pytest.approx(15, abs=0.02)
    assert swarm.advance(until="converged") < 15.1


def test_a_process_that_keeps_acting_does_not_prolong_a_wait():
    swarm = Cluster(1, 0, stack={"services": {"web": {"image": "nginx"}}}, begin="converged")

    def label_repeatedly():
        while True:
            yield swarm.env.docker(f"node update --label-add time={swarm.now:.0f} m1")
            yield swarm.env.timeout(1)

    swarm.env.process(label_repeatedly())
    assert swarm.advance(until="converged") < 7


def test_a_wait_outlasts_a_write_that_takes_longer_than_the_monitoring_period():
    deploy = {"placement": {"constraints": ["node.role == worker"]}}
    swarm = Cluster(1, 1, stack={"services": {"web": {"image": "nginx", "deploy": deploy}}})
    swarm.advance(until="converged")
    swarm.act(disk={"target": "m1", "slow": "6s"})
    swarm.act(drain="w1")
    with pytest.raises(NotConverged):
        swarm.advance("30s", until="converged")


def test_the_same_calls_give_the_same_digest():
    def play(seed: int) -> str:
        swarm = Cluster(3, 1, seed=seed, stack={"services": {"a": {"image": "nginx"}}})
        swarm.crash("random(managers)")
        swarm.advance(40)
        return swarm.digest

    assert play(1) == play(1) != play(2)


def test_wrong_settings_and_actions_are_refused():
    with pytest.raises(ScenarioError, match="unknown key 'zoned'"):
        Cluster(1, 0, zoned=["a"])
    swarm = Cluster(1, 0)
    with pytest.raises(InvalidSpec, match="an event needs one action"):
        swarm.act(crsh="m1")


def test_public_names_are_loaded_when_used():
    assert simswarm.Cluster is Cluster
    assert simswarm.Run.__module__ == "simswarm.runner.results.run"
    assert {"run", "Cluster"} <= set(dir(simswarm))
    with pytest.raises(AttributeError, match="no attribute 'runn'"):
        simswarm.runn  # noqa: B018


def test_a_command_line_may_look_like_a_mapping():
    swarm = simswarm.Cluster(managers=1, workers=0)
    said = swarm.docker("node ls --format '{{.Hostname}}: {{.Availability}}, {{.Status}}'")
    assert said == "m1: Active, Ready"


def test_a_request_passed_to_a_leader_that_falls_silent_ends_after_20_seconds():
    swarm = Cluster(3, 0, seed=3)
    swarm.advance(10)
    leader, (follower, other) = swarm.leader, sorted({"m1", "m2", "m3"} - {swarm.leader})
    swarm.partition([leader], [follower, other])
    begun = swarm.now
    with pytest.raises(CommandFailed, match="code = DeadlineExceeded"):
        swarm.docker(f"--host {follower} service create --detach --name web nginx")
    assert swarm.now - begun == pytest.approx(20, abs=0.1)
    assert swarm.leader in {follower, other}
    swarm.heal()
    swarm.advance(30)
    assert swarm.services == {}, "no later leader carries it out"


def test_a_request_sent_to_a_leader_that_reboots_goes_to_the_next_one():
    run = simswarm.run("""\
simswarm: 1
name: reboot
cluster: {managers: 3, workers: 0, node: {boot: 0s}}
events:
  - {at: 10s, crash: m1, for: 8s}
  - {at: 10100ms, docker: "--host m2 service create --detach --name web nginx"}
until: 28s
""")
    assert list(run.result["services"]) == ["web"]


def test_an_action_with_for_is_undone():
    swarm = Cluster(3, 1)
    swarm.act(pause="w1", **{"for": "40s"})
    swarm.advance("39s")
    assert swarm.nodes["w1"]["status"] == "down"
    swarm.advance("20s")
    assert swarm.nodes["w1"]["status"] == "ready"


@pytest.mark.parametrize("trigger", ["at", "after", "every", "when"])
def test_an_action_with_a_trigger_is_refused(trigger):
    with pytest.raises(InvalidSpec, match=f"can't take the trigger '{trigger}'"):
        Cluster(1, 0).act(crash="m1", **{trigger: "5s"})
