"""Each invariant detects a matching bug that is planted in a full swarm.

Each test patches one function of Raft, the replica, the scheduler or an orchestrator, runs a small
swarm through a scenario that triggers the bug, and inspects the violations. One test checks that
the same runs have no violation without a patch.
"""

from __future__ import annotations

from collections import deque

import pytest

import simswarm
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager import replica
from simswarm.swarm.manager.allocator.allocator import TaskAddresses
from simswarm.swarm.manager.dispatcher.assignments import Dependencies
from simswarm.swarm.manager.scheduler.filters import ConstraintFilter, ResourceFilter
from simswarm.swarm.model.objects import Config, Task, TaskState, TaskStatus
from simswarm.swarm.raft import quorum
from simswarm.swarm.raft.log import Log
from simswarm.swarm.raft.raft import Raft

WEB = "service create --name web --replicas 3 nginx"


def broken(swarm: Cluster) -> set[str]:
    return {name for name, _ in swarm.violations}


def convergence(swarm: Cluster) -> None:
    swarm.docker(WEB)
    swarm.advance(20)


def split_brain(swarm: Cluster) -> None:
    """Cut off the leader during a write; let the others continue; then repair the network."""
    swarm.partition("m1")
    with pytest.raises(CommandFailed):
        swarm.docker("--host m1 service scale web=5")
    swarm.advance(25)
    swarm.docker("--host m2 service scale web=4")
    swarm.advance(5)
    swarm.heal()
    swarm.advance(40)


def two_minorities(swarm: Cluster) -> None:
    swarm.crash("m1")
    swarm.partition(["m2", "m3"], ["m4", "m5"])
    swarm.advance(60)


def test_an_acknowledgement_that_does_not_wait_for_the_disk(monkeypatch):
    monkeypatch.setattr(Raft, "send_durable", Raft.send)
    swarm = Cluster(3, 1)
    convergence(swarm)
    expected = {
        "durable before acknowledged",
        "committed entries are durable",
        "follower progress is correct",
    }
    assert broken(swarm) == expected


def test_a_candidate_that_counts_itself_several_times(monkeypatch):
    monkeypatch.setattr(quorum, "vote_result", lambda *_: quorum.VoteResult.WON)
    swarm = Cluster(5, 1)
    two_minorities(swarm)
    assert "election safety" in broken(swarm)


def test_a_leader_that_commits_alone(monkeypatch):
    swarm = Cluster(3, 1)
    convergence(swarm)
    monkeypatch.setattr(quorum, "committed_index", max)
    swarm.partition("m1")
    swarm.docker("--host m1 service scale web=5")
    swarm.advance(40)
    assert "leader completeness" in broken(swarm)


def test_a_leader_that_commits_alone_in_a_new_cluster(monkeypatch):
    swarm = Cluster(3, 1)
    convergence(swarm)
    swarm.crash(["m1", "m2"])
    swarm.advance(30)
    swarm.docker("--host m3 swarm init --force-new-cluster")
    swarm.restart(["m1", "m2"])
    swarm.advance(90)
    assert broken(swarm) == set()
    monkeypatch.setattr(quorum, "committed_index", max)
    swarm.partition("m3")
    swarm.docker("--host m3 service scale web=5")
    swarm.advance(40)
    assert {"leader completeness", "committed entries are durable"} <= broken(swarm)


def test_a_follower_that_keeps_conflicting_entries(monkeypatch):
    swarm = Cluster(3, 1)
    convergence(swarm)
    monkeypatch.setattr(Log, "_truncate", lambda *_: None)
    split_brain(swarm)
    assert "log matching" in broken(swarm)


def test_a_follower_that_applies_half_an_entry(monkeypatch):
    whole = replica.Replica._decode_changes
    monkeypatch.setattr(
        replica.Replica, "_decode_changes", lambda self, entry: whole(self, entry)[:-1]
    )
    swarm = Cluster(3, 1)
    convergence(swarm)
    assert broken(swarm) == {"state machine safety"}


def test_a_scheduler_that_overcommits(monkeypatch):
    monkeypatch.setattr(ResourceFilter, "passes", lambda *_: True)
    swarm = Cluster(1, 1, nodes={"w1": {"cpus": 1}, "m1": {"cpus": 1}})
    swarm.docker("service create --name big --replicas 3 --reserve-cpu 0.75 nginx")
    swarm.advance(5)
    assert broken(swarm) == {"node resources are not exceeded"}


def test_a_scheduler_that_ignores_constraints(monkeypatch):
    monkeypatch.setattr(ConstraintFilter, "passes", lambda *_: True)
    swarm = Cluster(1, 2, nodes={"w1": {"labels": {"disk": "ssd"}}})
    swarm.docker(
        "service create --name db --replicas 3 --constraint node.labels.disk==ssd postgres"
    )
    swarm.advance(5)
    assert broken(swarm) == {"placement constraints are met"}


def test_a_new_leader_that_does_not_ask_which_addresses_are_taken(monkeypatch):
    monkeypatch.setattr(TaskAddresses, "restore", lambda *_: None)
    swarm = Cluster(3, 1)
    swarm.docker("service create --name web --replicas 3 -p 80:80 nginx")
    swarm.advance(20)
    swarm.crash("m1")
    swarm.advance(30)
    swarm.docker("service scale web=9")
    swarm.advance(5)
    assert broken(swarm) == {"addresses and ports are unique"}


def test_an_allocator_that_keeps_the_addresses_of_ended_tasks(monkeypatch):
    monkeypatch.setattr(TaskAddresses, "release", lambda *_: False)
    swarm = Cluster(1, 1)
    swarm.docker("service create --name web --replicas 3 -p 80:80 nginx")
    swarm.advance(10)
    swarm.docker("service scale web=1")
    swarm.advance(20)
    assert broken(swarm) == {"addresses and ports are released"}


class LowerState(Value, frozen=True):
    """Write a task state that goes back."""

    @property
    def name(self) -> str:
        return "test.lower"

    def __call__(self, tx) -> None:
        task = tx.find(Task)[0]
        tx.update(replace(task, status=TaskStatus(TaskState.ASSIGNED)))


class Twin(Value, frozen=True):
    """Write a second task for a slot."""

    @property
    def name(self) -> str:
        return "test.twin"

    def __call__(self, tx) -> None:
        task = tx.find(Task)[0]
        tx.create(replace(task, id=task.id[::-1], meta=type(task.meta)()))


@pytest.mark.parametrize(
    ("write", "name"),
    [(LowerState(), "task states only move forward"), (Twin(), "one live task per slot")],
)
def test_a_control_loop_that_writes_nonsense(write, name):
    swarm = Cluster(3, 1)
    convergence(swarm)
    leader = swarm._runner.world.host("m1").node.manager
    leader.store.update(write)
    leader.replica.consensus.process_ready()
    for host in deque(swarm._runner.world.hosts.values()):
        host._perform(host.node._out.drain())
    swarm.advance(5)
    assert name in broken(swarm)


def test_a_checker_that_fails_leaves_the_run_undecided_and_says_so(monkeypatch):
    from simswarm.check.swarm.tasks import OneLiveTaskPerSlot

    def fail(*_) -> None:
        raise RuntimeError("out of order")

    monkeypatch.setattr(OneLiveTaskPerSlot, "_check_slot", fail)
    run = simswarm.run("drain")
    assert run.verdict == "undecided"
    stopped = {entry["name"]: entry.get("stopped") for entry in run.result["invariants"]}
    assert stopped["one live task per slot"] == "RuntimeError: out of order"
    assert [name for name, why in stopped.items() if why] == ["one live task per slot"]


def test_the_same_runs_without_a_bug_are_clean():
    swarm = Cluster(5, 2)
    convergence(swarm)
    split_brain(swarm)
    two_minorities(swarm)
    assert swarm.violations == []
    assert all(invariant.checked for invariant in swarm._runner.simulation.invariants[:7])


SECRET_STACK = {
    "services": {
        "db": {"image": "postgres:16", "configs": ["tuning"]},
        "web": {"image": "nginx:1", "deploy": {"mode": "global"}},
    },
    "configs": {"tuning": {"file": "tuning"}},
    "x-simswarm": {"files": {"config": {"tuning": {"base64": "eA=="}}}},
}


def test_a_dispatcher_that_never_takes_a_secret_back(monkeypatch):
    monkeypatch.setattr(Dependencies, "release", lambda *_: [])
    swarm = Cluster(1, 1, stack=SECRET_STACK)
    swarm.advance(10)
    assert broken(swarm) == set()
    swarm.docker("service rm db")
    swarm.advance(20)
    swarm.docker("service update --force web")
    swarm.advance(20)
    assert broken(swarm) == {"secrets only where needed"}


def test_a_dispatcher_that_sends_everything_to_everybody(monkeypatch):
    def all_of_them(self, *_):
        return [(("config", one.id), one) for one in self._view.find(Config)]

    monkeypatch.setattr(Dependencies, "add", all_of_them)
    swarm = Cluster(1, 1, stack=SECRET_STACK)
    swarm.advance(10)
    assert broken(swarm) == {"secrets only where needed"}
