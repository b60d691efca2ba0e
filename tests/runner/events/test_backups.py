"""The actions `backup` and `restore`, and `input` of a `docker` event."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.runner.cluster import Cluster, CommandFailed
from simswarm.runner.fork import fork_scenario
from simswarm.scenario.loading.load import load_locked
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.manager.scheduler.filters import ConstraintFilter
from simswarm.swarm.raft import quorum
from tests.paths import DATA

WEB = "service create -d --name web --replicas 2 --constraint node.role==worker app:1"
FORCE = "--host m1 swarm init --force-new-cluster"


def back_up(swarm: Cluster, id: str = "nightly") -> None:
    swarm.act(id=id, backup="m1")
    swarm.advance(1)


def restore(swarm: Cluster, lost: str | list[str] = "managers", source: str = "nightly") -> None:
    swarm.crash(lost, lose="disk")
    swarm.act(restore={"node": "m1", "from": source})
    swarm.restart("m1")
    swarm.advance(6)


def lock(swarm: Cluster) -> None:
    swarm.docker("swarm update --autolock")
    swarm.advance(2)
    swarm.act(id="key", docker="swarm unlock-key -q")
    swarm.advance(1)


def unlock(swarm: Cluster) -> None:
    swarm.act(docker={"command": "--host m1 swarm unlock", "input": "key"})
    swarm.advance(1)


def get_stop_reasons(swarm: Cluster) -> set[str]:
    """Finish the run, which must have no violation, and return why invariants have stopped."""
    assert swarm.violations == []
    return {invariant.stopped for invariant in swarm.finish().invariants} - {""}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["only-manager", "three-managers", "locked"])
def test_a_restore_ends_as_recorded_on_docker(name):
    assert simswarm.run(DATA / "restores" / f"{name}.yaml", seed=1).verdict == "pass"


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_backup_has_the_last_change_before_it(is_stopped):
    swarm = Cluster(3, 0)
    swarm.docker("secret create last -", stdin="x")
    if is_stopped:
        swarm.act(crash={"target": "m1", "graceful": True})
        swarm.advance(5)
    back_up(swarm)
    swarm.restart("m1")
    swarm.advance(6)
    restore(swarm)
    swarm.docker(FORCE)
    assert "last" in swarm.docker("--host m1 secret ls")
    assert get_stop_reasons(swarm) == set()


def test_a_backup_of_a_swarm_that_has_just_grown_needs_force():
    swarm = Cluster(1, 1)
    swarm.docker("node promote w1")
    while not swarm.trace.records("node.manager", "w1"):
        swarm.advance(0.001)
    back_up(swarm)
    restore(swarm)
    swarm.advance(20)
    assert not swarm.leader
    swarm.docker(FORCE)
    assert swarm.leader == "m1"
    assert get_stop_reasons(swarm) == set()


def test_a_worker_that_joined_after_the_backup_stays_outside():
    swarm = Cluster(1, 1)
    back_up(swarm)
    swarm.act(join="w2")
    swarm.advance(5)
    assert "w2" in swarm.docker("node ls")
    restore(swarm)
    swarm.advance(60)
    assert "w2" not in swarm.docker("node ls")
    swarm.docker("--host w2 swarm leave")
    swarm.act(join="w2")
    swarm.advance(5)
    assert "w2" in swarm.docker("node ls")
    assert get_stop_reasons(swarm) == set()


def test_a_restore_beside_living_managers_loses_nothing():
    swarm = Cluster(3, 0)
    back_up(swarm)
    swarm.docker("secret create later -", stdin="x")
    restore(swarm, lost="m1")
    swarm.advance(30)
    assert "later" in swarm.docker("--host m1 secret ls")
    assert get_stop_reasons(swarm) == set()


def test_a_restored_follower_halts_if_its_leader_counts_on_the_lost_entries():
    swarm = Cluster(3, 0)
    swarm.act(id="nightly", backup="m2")
    swarm.docker("secret create later -", stdin="x")
    swarm.advance(1)
    swarm.crash("m2")
    swarm.act(restore={"node": "m2", "from": "nightly"})
    swarm.restart("m2")
    swarm.advance(30)
    assert "but the log ends at" in swarm.trace.records("process.crash", "m2")[-1].get("reason")
    assert swarm.leader == "m1"
    assert get_stop_reasons(swarm) == set()


def test_invariants_stop_if_a_restored_manager_elects_one_that_lags():
    swarm = Cluster(3, 0)
    back_up(swarm)
    swarm.partition("m3")
    swarm.docker("--host m1 secret create later -", stdin="x")
    restore(swarm, lost=["m1", "m2"])
    swarm.heal()
    swarm.advance(60)
    (reason,) = get_stop_reasons(swarm)
    assert "was elected without changes that the managers had committed" in reason
    assert swarm.finish().verdict == "undecided"


def test_a_manager_that_the_backup_lacks_does_not_hide_those_that_join():
    swarm = Cluster(3, 1)
    back_up(swarm)
    swarm.docker("node promote w1")
    swarm.advance(5)
    restore(swarm, lost=["m1", "m2", "m3"])
    swarm.docker(FORCE)
    swarm.advance(60)
    swarm.act(join={"node": "m4", "role": "manager"})
    swarm.advance(10)
    (start,) = swarm.trace.records("node.manager", "m4")
    assert "w1" in start.get("members")
    assert get_stop_reasons(swarm) == set()


def test_a_locked_swarm_of_three_cannot_be_restored():
    swarm = Cluster(3, 0)
    lock(swarm)
    back_up(swarm)
    restore(swarm)
    unlock(swarm)
    swarm.advance(30)
    assert not swarm.leader
    with pytest.raises(CommandFailed, match="Swarm is encrypted"):
        swarm.docker(FORCE)
    assert get_stop_reasons(swarm) == set()


def test_a_restore_brings_back_the_join_token():
    swarm = Cluster(1, 0)
    old = swarm.docker("swarm join-token -q worker")
    back_up(swarm)
    assert swarm.docker("swarm join-token -q --rotate worker") != old
    restore(swarm)
    assert swarm.docker("swarm join-token -q worker") == old
    swarm.act(join="w1")
    swarm.advance(5)
    assert "w1" in swarm.docker("node ls")


def test_a_worker_with_a_later_root_does_not_return():
    swarm = Cluster(1, 1)
    back_up(swarm)
    swarm.docker("swarm ca --rotate --detach")
    swarm.advance(30)
    restore(swarm)
    swarm.advance(60)
    assert "w1 Down" in swarm.docker("node ls --format '{{.Hostname}} {{.Status}}'")
    assert get_stop_reasons(swarm) == set()


def test_a_backup_can_be_restored_twice_but_not_after_an_older_one():
    swarm = Cluster(1, 0)
    back_up(swarm)
    swarm.docker("secret create later -", stdin="x")
    back_up(swarm, "newer")
    for source in ("newer", "newer", "nightly"):
        restore(swarm, source=source)
        assert ("later" in swarm.docker("secret ls")) is (source == "newer")
    swarm.crash("m1")
    swarm.act(restore={"node": "m1", "from": "newer"})
    (reason,) = swarm.find_ineffective_actions().values()
    assert "has already gone back beyond 'newer'" in reason


def test_a_recording_and_a_locked_scenario_replay_without_the_unlock_key():
    swarm = Cluster(1, 1)
    lock(swarm)
    key = swarm.docker("swarm unlock-key -q").strip()
    back_up(swarm)
    restore(swarm)
    unlock(swarm)
    swarm.advance(5)
    assert swarm.leader == "m1"
    recording = swarm.scenario()
    replayed, is_equal = swarm.replay(recording)
    assert is_equal
    assert simswarm.run(load_locked(replayed.lock())).digest == replayed.digest
    assert key not in f"{recording} {replayed.lock()} {replayed.result} {swarm.trace.records()}"


@pytest.mark.parametrize(
    "action",
    [
        {"restore": {"node": "m1", "from": "weekly"}},
        {"restore": {"node": "m2", "from": "nightly"}},
        {"docker": {"command": "swarm unlock", "input": "key"}},
    ],
)
def test_a_cluster_refuses_what_its_recording_could_not_replay(action):
    swarm = Cluster(2, 0)
    back_up(swarm)
    swarm.crash("managers")
    with pytest.raises(InvalidSpec, match=r"'weekly'|address|'key'"):
        swarm.act(**action)
    swarm.advance(1)
    assert swarm.replay(swarm.scenario())[1]


def test_a_fork_restores_a_backup_of_its_run():
    swarm = Cluster(1, 0)
    back_up(swarm)
    swarm.advance(30)
    events = [
        "crash: {target: m1, lose: disk}",
        "restore: {node: m1, from: nightly}",
        "restart: m1",
    ]
    run = simswarm.run(fork_scenario(load_locked(swarm.scenario()), 10 * SECOND, events))
    assert [record.t_ns for record in run.trace.records("disk.restore")] == [10 * SECOND]
    assert run.verdict == "pass"


def test_a_command_is_not_sent_if_its_input_has_failed():
    swarm = Cluster(1, 0)
    swarm.act(id="source", docker="service inspect nothing", may_fail=True)
    swarm.advance(1)
    swarm.act(docker={"command": "secret create copy -", "input": "source"})
    (reason,) = swarm.find_ineffective_actions().values()
    assert "'source' hasn't succeeded" in reason


@pytest.mark.parametrize("has_bug", [False, True])
def test_an_invariant_catches_a_scheduler_bug_after_a_restore(monkeypatch, has_bug):
    swarm = Cluster(1, 1)
    back_up(swarm)
    swarm.docker(WEB)
    swarm.advance(5)
    restore(swarm)
    if has_bug:
        monkeypatch.setattr(ConstraintFilter, "passes", lambda *_: True)
    swarm.docker(WEB)
    swarm.advance(10)
    assert bool(swarm.violations) is has_bug


def test_an_invariant_catches_a_raft_bug_after_a_restore(monkeypatch):
    swarm = Cluster(1, 0)
    back_up(swarm)
    swarm.docker("secret create later -", stdin="x")
    restore(swarm)
    swarm.act(join={"node": "m2", "role": "manager"})
    swarm.advance(10)
    assert swarm.violations == []
    monkeypatch.setattr(quorum, "committed_index", max)
    swarm.partition("m2")
    swarm.docker("--host m1 secret create alone -", stdin="x")
    assert "committed entries are durable" in {name for name, _ in swarm.violations}
