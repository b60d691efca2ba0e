"""Membership and role changes in a running swarm, during which every invariant holds."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.cluster import Cluster
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.model.objects import TaskState

HEAD = """
simswarm: 1
name: life
cluster: {managers: 3, workers: 2}
stack: {services: {web: {image: nginx, deploy: {replicas: 4}}}}
"""


def run(text: str):
    result = play(load_scenario(HEAD + text, runnable=True)).result
    assert result["verdict"] == "pass", result["expectations"]
    assert [
        invariant["name"] for invariant in result["invariants"] if invariant["violations"]
    ] == []
    return result


def test_managers_are_exchanged_one_by_one_while_tasks_run():
    result = run("""
events:
  - {at: 5s, promote: [w1, w2]}
  - {at: 10s, demote: leader}
  - {at: 20s, demote: m2}
  - {id: last, at: 30s, demote: m3}
  - {id: back, at: 50s, promote: m1}
expect:
  - {running: {service: web, at_least: 4, during: last..end}}
  # who led last is heard again 5.5 to 6.3 s later, as recorded: it asks its own manager first
  - {converged: {after: last, within: 7s}}
  - {at_end: raft.members == 3 && nodes.m1.role == 'manager' && nodes.m3.role == 'worker'}
  - {always: "raft.members_reachable * 2 > raft.members"}
""")
    assert result["raft"]["members"] == ["w1", "w2", "m1"]


def test_invalid_demotions_are_refused_with_swarmkits_messages():
    run("""
events:
  - {at: 5s, crash: m3}
  - {id: no, at: 15s, docker: node demote m2}
  - {at: 20s, docker: node demote m3}
  - {at: 30s, docker: node demote m1}
  - {at: 50s, docker: "--host m2 node demote m2"}
expect:
  - eventually: nodes.m1.last_command.error.contains('this would result in a loss of quorum')
    after: no
    within: 1s
  - eventually: nodes.m2.last_command.error.contains('attempting to demote the last manager')
    after: no
    within: 40s
  - {at_end: raft.members == 1 && raft.leader == 'm2'}
""")


def test_a_node_that_went_down_is_removed_and_its_tasks_are_replaced():
    run("""
events:
  - {at: 5s, crash: w2}
  - {id: early, at: 6s, docker: node rm w2}
  - {id: gone, at: 60s, remove: {node: w2}}
expect:
  - {eventually: nodes.m1.last_command.error.contains('is not down'), after: early, within: 1s}
  - {converged: {after: gone, within: 5s}}
  - {running: {service: web, exactly: 4, during: end}}
""")


def test_machines_join_leave_and_come_back_under_their_names():
    result = run("""
events:
  - {at: 5s, join: w9}
  - {at: 6s, join: {node: m9, role: manager}}
  - {id: away, at: 20s, leave: w1}
  - {at: 60s, remove: {node: w1}}
  - {id: again, at: 70s, join: w1}
expect:
  - {converged: {after: away, within: 60s}}
  - {converged: {after: again, within: 10s}}
  - {at_end: raft.members == 4 && nodes.w9.status == 'ready' && nodes.w1.status == 'ready'}
""")
    assert result["raft"]["members"] == ["m1", "m2", "m3", "m9"]


def test_a_machine_that_joins_while_all_managers_are_down_gets_in_when_they_are_back():
    run("""
until: 40s
events:
  - {at: 1s, for: 2s, crash: managers}
  - {at: 2s, join: w9, may_fail: true}
expect:
  - {at_end: nodes.w9.status == 'ready'}
""")


def test_a_manager_that_leaves_by_force_still_counts_until_it_is_demoted():
    run("""
events:
  - {id: no, at: 5s, docker: --host m2 swarm leave}
  - {id: gone, at: 10s, docker: --host m2 swarm leave --force}
  - {id: demote, at: 40s, docker: --host m1 node demote m2}
expect:
  - eventually: nodes.m2.last_command.error.contains('Use `--force` to suppress this message')
    after: no
    within: 1s
  - {eventually: raft.members == 3 && raft.members_reachable == 2, after: gone, within: 5s}
  - {eventually: raft.members == 2, after: demote, within: 10s}
""")


def test_a_member_cannot_join_another_swarm_and_a_non_member_cannot_leave():
    run("""
events:
  - {id: join, at: 5s, docker: --host w1 swarm join --token SWMTKN-1-x-y m1}
  - {id: leave, at: 10s, leave: w2}
  - {id: twice, at: 20s, docker: --host w2 swarm leave}
expect:
  - eventually: nodes.w1.last_command.error.contains('This node is already part of a swarm')
    after: join
    within: 1s
  - eventually: nodes.w2.last_command.error.contains('This node is not part of a swarm')
    after: twice
    within: 1s
""")


LOST = """
events:
  - {at: 10s, partition: [[m3], [m1, m2, workers]], for: 20s}
  - {at: 13s, docker: --host m1 service scale web=9}
  - {at: 13s, docker: --host m1 service create --name api --replicas 3 api:1}
  - {id: lost, at: 30s, crash: [m1, m2]}
  - {id: alone, at: 50s, docker: --host m3 swarm init --force-new-cluster}
  - {id: anew, at: 60s, docker: --host m3 service scale web=6}
  - {id: back, at: 70s, restart: [m1, m2]}
"""


@pytest.mark.slow
def test_mgr11_force_new_cluster_loses_entries_that_only_other_managers_had():
    result = run(
        LOST
        + """
expect:
  - {eventually: "raft.leader == 'm3' && raft.members == 1", after: alone, within: 1s}
  - {name: forgotten, always: "services.web.desired == 4", during: 51s..59s}
  - {running: {service: web, exactly: 6, after: anew, within: 60s}}
  - {name: new members, eventually: raft.members == 3, after: back, within: 90s}
"""
    )
    assert result["raft"]["members"] == ["m3", "m1", "m2"]


def test_force_new_cluster_recreates_the_managers_own_containers():
    swarm = simswarm.Cluster(managers=3)
    swarm.docker("service create --name web --replicas 3 app:1")
    swarm.advance("30s")
    swarm.crash(["m1", "m3"])
    swarm.advance("15s")
    swarm.docker("--host m2 swarm init --force-new-cluster")
    swarm.advance("2s")
    (ended,) = (task for task in swarm.tasks("web") if task.status.state == TaskState.FAILED)
    assert ended.status.error == f"No such container: {ended.name}"
    swarm.advance("15s")
    states = [task.status.state for task in swarm.tasks("web") if task.slot == ended.slot]
    assert sorted(states) == [TaskState.RUNNING, TaskState.FAILED]


def test_managers_dropped_by_force_new_cluster_may_elect_a_leader_but_soon_learn_of_it():
    run("""
events:
  - {id: cut, at: 10s, partition: [[m3], [m1, m2, workers]], for: 40s}
  - {id: alone, at: 20s, docker: --host m3 swarm init --force-new-cluster}
expect:
  - {name: two swarms, always: "raft.members == 1", during: 21s..45s}
  - {eventually: "raft.leader == 'm3' && raft.members == 3", after: cut, within: 150s}
  - {converged: {after: cut, within: 200s}}
""")


def test_a_worker_cannot_force_a_new_cluster():
    run("""
events:
  - {id: no, at: 5s, docker: --host w1 swarm init --force-new-cluster}
expect:
  - eventually: nodes.w1.last_command.error.contains('This node is not a swarm manager. Worker')
    after: no
    within: 1s
""")


def test_mgr11_a_manager_without_its_disk_disturbs_nobody_and_joins_as_a_new_one():
    result = run("""
events:
  - {id: wiped, at: 10s, crash: {target: m2, lose: disk}}
  - {at: 40s, demote: m2}
  - {at: 50s, remove: {node: m2}}
  - {id: new, at: 55s, join: {node: m2, role: manager}}
expect:
  - {always: "raft.leader == 'm1'"}
  - {eventually: "raft.members == 2", after: wiped, within: 45s}
  - {eventually: "raft.members == 3 && nodes.m2.status == 'ready'", after: new, within: 10s}
  - {converged: {after: new, within: 10s}}
""")
    assert result["raft"]["members"] == ["m1", "m3", "m2"]


def test_a_manager_that_rejoins_while_its_old_identity_is_a_member_makes_four():
    run("""
events:
  - {id: wiped, at: 10s, crash: {target: m2, lose: disk}}
  - {id: new, at: 20s, join: {node: m2, role: manager}}
expect:
  - {eventually: "raft.members == 4 && raft.members_reachable == 3", after: new, within: 10s}
""")


@pytest.mark.parametrize(("networks", "last"), [("", 2), ("--network shop", 4)])
def test_a_worker_removed_by_force_stops_its_containers(networks, last):
    """Recorded on Docker 20.10.24: those of global services a second before the others."""
    swarm = Cluster(1, 1, seed=1)
    swarm.docker("network create -d overlay shop")
    swarm.docker(f"service create --name web --replicas 4 {networks} web")
    swarm.docker(f"service create --name log --mode global {networks} log")
    swarm.advance(15)
    removed = swarm.now
    swarm.docker("node rm --force w1")
    swarm.advance(10)
    ends = {
        record.get("service"): record.t - removed
        for record in swarm.trace.records("engine.container")
        if record.node == "w1" and record.get("action") == "die"
    }
    assert ends["log"] + 0.7 < ends["web"]
    assert last - 1 < ends["web"] < last


def test_containers_on_a_node_that_the_swarm_has_removed_are_not_in_excess():
    """A node that is cut off can't hear of its removal, and runs on."""
    run("""
events:
  - {at: 10s, partition: [[w1], [managers, w2]]}
  - {id: gone, at: 11s, docker: node rm --force w1}
expect:
  - {converged: {after: gone, within: 20s}}
""")
