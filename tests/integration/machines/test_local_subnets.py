"""Node-local networks whose subnets overlap with those of swarm networks."""

import pytest

import simswarm
from simswarm.live.options import LiveOptions
from simswarm.live.support import _check_actions
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.scenario.loading.load import load_interactive_scenario

OVERLAPS = "Pool overlaps with other one on this address space"
OVERLAY = "network create -d overlay --subnet 10.77.0.0/24 back"
SERVICE = "service create -d --name web --mode global --network back nginx"


def prepare(options, engine="28"):
    swarm = Cluster(1, 2, engine=engine)
    swarm.docker(f"--host w1 network create {options} local")
    swarm.docker(OVERLAY)
    return swarm


def deploy(swarm, line=SERVICE):
    swarm.docker(line)
    swarm.advance("20s")
    return {
        (task.status.state.name, task.status.error)
        for task in swarm.tasks("web")
        if task.status.error
    }


@pytest.mark.parametrize(
    ("subnet", "engine", "prefix"),
    [
        ("10.77.0.0/24", "20.10", ""),
        ("10.77.0.128/25", "28", "invalid pool request: "),
        ("10.77.0.0/16", "28", "invalid pool request: "),
    ],
)
def test_only_the_node_with_the_bridge_rejects_tasks_until_it_is_removed(subnet, engine, prefix):
    swarm = prepare(f"--subnet {subnet}", engine)
    assert deploy(swarm) == {("REJECTED", prefix + OVERLAPS)}
    assert swarm.services["web"]["running"] == 2
    swarm.docker("--host w1 network rm local")
    swarm.advance("20s")
    assert swarm.services["web"]["running"] == 3
    assert swarm.violations == []


@pytest.mark.parametrize(
    "options", ["", "--subnet 10.77.1.0/24", "--config-only --subnet 10.77.0.0/24"]
)
def test_other_local_networks_reject_nothing(options):
    assert deploy(prepare(options)) == set()


@pytest.mark.parametrize(("lose", "running"), [("unsynced", 2), ("disk", 3)])
def test_a_bridge_survives_a_reboot_but_not_the_loss_of_the_disk(lose, running):
    swarm = prepare("--subnet 10.77.0.0/24")
    swarm.crash("w1", lose=lose)
    swarm.restart("w1")
    swarm.advance("30s")
    deploy(swarm)
    assert swarm.services["web"]["running"] == running


@pytest.mark.parametrize("subnet", ["10.77.0.0/25", "10.0.0.0/24", "10.88.0.0/16"])
def test_a_bridge_cannot_overlap_with_a_network_that_is_on_its_node(subnet):
    swarm = prepare("--subnet 10.88.1.0/24")
    deploy(swarm)
    with pytest.raises(CommandFailed, match=OVERLAPS):
        swarm.docker(f"--host w1 network create --subnet {subnet} second")


def test_a_bridge_from_before_the_swarm_can_block_the_ingress_network():
    swarm = Cluster(names=["a"], formed=False)
    swarm.docker("--host a network create --subnet 10.0.0.0/24 local")
    swarm.docker("--host a swarm init")
    swarm.docker("service create -d --name quiet nginx")
    errors = deploy(swarm, "service create -d --name web -p 80:80 nginx")
    assert errors == {("REJECTED", f"invalid pool request: {OVERLAPS}")}
    assert swarm.services["quiet"]["running"] == 1


SCENARIO = f"""
simswarm: 1
cluster: {{managers: 1, workers: 1}}
events:
  - {{at: 1s, docker: --host w1 network create --subnet 10.77.0.0/24 local}}
  - {{at: 2s, docker: {OVERLAY}}}
  - {{at: 3s, may_fail: true, docker: {SERVICE}}}
until: 30s
expect: [{{at_end: services.web.running == 1}}]
"""


def test_a_scenario_with_an_overlap_violates_no_invariant():
    assert simswarm.run(SCENARIO).verdict == "pass"


def test_a_live_run_refuses_a_local_subnet():
    findings = _check_actions(load_interactive_scenario(SCENARIO, {}), LiveOptions())
    assert [finding[:2] for finding in findings] == [("E401", ("events", 0, "docker"))]
