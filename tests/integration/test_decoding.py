"""Simulated nodes decode every frame. Large swarms then share equal objects, to save memory."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.cli.app import run as command
from simswarm.hunt.raft.draw import generate_plan
from simswarm.hunt.raft.run import play
from simswarm.hunt.swarm.failures import run_scenario
from simswarm.runner import stepper
from simswarm.runner.options import RunOptions
from simswarm.runner.runner import ScenarioRunner
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Task
from simswarm.swarm.raft import AppendEntries
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.codec import Proposal
from simswarm.swarm.wire.control import UpdateService
from simswarm.swarm.wire.dispatcher import Assignments
from simswarm.testing import simulate
from simswarm.testing.cluster import ClusterUnderTest
from simswarm.worlds.sim.object_pool import RECENT_WRITES, ObjectPool

SCENARIO = """
simswarm: 1
cluster: {managers: 3, workers: 2, raft: {snapshot_interval: 10}}
stack:
  services:
    web: {image: "web:1", ports: ["8000:80"], deploy: {replicas: 6}}
events:
  - {at: 5s, crash: m2, for: 10s}
  - {at: 16s, update: {service: web, image: "web:2"}}
until: 25s
"""


@pytest.fixture
def every_swarm_is_large(monkeypatch):
    monkeypatch.setattr(stepper, "LARGE_SWARM_NODES", 1)


def send_with_wrong_type(monkeypatch, kind, field):
    """Let nodes send a field with a value that works, but that the wire format doesn't allow."""
    encode = codec._encode

    def wrong(message):
        if type(message) is kind:
            message = replace(message, **{field: float(getattr(message, field))})
        return encode(message)

    monkeypatch.setattr(codec, "_encode", wrong)


def finished(**options) -> ScenarioRunner:
    one = ScenarioRunner(simswarm.load_scenario(SCENARIO), RunOptions(**options))
    one.form()
    one.play()
    return one


def copies_of_each_task(one: ScenarioRunner) -> float:
    stores = [one.world.host(name).node.manager.store for name in ("m1", "m3")]
    tasks = [task for store in stores for task in store.find(Task)]
    return len(set(map(id, tasks))) / len({task.id for task in tasks})


@pytest.mark.parametrize("is_large", [False, True])
@pytest.mark.slow
def test_a_message_that_a_live_node_would_refuse_ends_the_run(is_large, monkeypatch, request):
    if is_large:
        request.getfixturevalue("every_swarm_is_large")
    assert simswarm.run(SCENARIO).verdict == "pass"
    send_with_wrong_type(monkeypatch, Assignments, "kind")
    with pytest.raises(AssertionError, match="can't decode a frame from m1: not a message"):
        simswarm.run(SCENARIO)


def test_a_request_that_a_live_node_would_refuse_ends_the_run(monkeypatch):
    send_with_wrong_type(monkeypatch, UpdateService, "version")
    with pytest.raises(AssertionError, match="can't decode the encoded UpdateService"):
        simswarm.run(SCENARIO)


def test_a_hunt_notices_a_message_that_a_live_node_would_refuse(monkeypatch):
    assert play(generate_plan(3, "swarm")).verdict == "passed"
    send_with_wrong_type(monkeypatch, AppendEntries, "commit")
    assert "not a message" in play(generate_plan(3, "swarm")).message


def test_followers_decode_the_entries_that_this_process_has_proposed():
    proposal = Proposal(1, "write", ())
    assert codec.decode_proposal(codec.encode_proposal(proposal)) is not proposal


def test_the_nodes_of_a_small_swarm_share_nothing():
    assert copies_of_each_task(finished()) == 2


@pytest.mark.usefixtures("every_swarm_is_large")
@pytest.mark.slow
def test_a_large_swarm_shares_tasks_and_runs_the_same():
    sharing, plain = finished(), finished(shares_objects=False)
    assert (copies_of_each_task(sharing), copies_of_each_task(plain)) == (1, 2)
    assert sharing.world.digest == plain.world.digest


@pytest.mark.slow
@pytest.mark.parametrize(
    ("start", "shares"),
    [
        pytest.param(lambda: command(["run", "small.yaml", "-q"]), True, id="run"),
        pytest.param(lambda: simswarm.Cluster(1, 1), True, id="Cluster"),
        pytest.param(lambda: command(["run", "small.yaml", "-q", "--verify"]), False, id="verify"),
        pytest.param(lambda: run_scenario(simswarm.load_scenario("small.yaml")), False, id="hunt"),
        pytest.param(lambda: simulate("small.yaml"), False, id="simulate"),
        pytest.param(lambda: ClusterUnderTest(1, 1), False, id="fixture"),
    ],
)
@pytest.mark.usefixtures("every_swarm_is_large")
def test_tests_hunts_and_verified_runs_never_share(start, shares, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "small.yaml").write_text("simswarm: 1\ncluster: {managers: 1}\nuntil: 1s\n")
    was_on = set()

    def share(pool, value):
        was_on.add(pool.is_on)
        return value

    monkeypatch.setattr(ObjectPool, "share", share)
    start()
    assert was_on == {shares}


def test_the_pool_hands_out_only_equal_objects_and_forgets_old_ones():
    pool, first = ObjectPool(), Proposal(1, "write", ())
    pool.is_on = True
    assert pool.share(first) is first
    assert pool.share(Proposal(1, "write", ())) is first
    assert pool.share(Proposal(1, "other", ())).name == "other"
    for request in range(2, RECENT_WRITES + 2):
        pool.share(Proposal(request, "write", ()))
    assert pool.share(Proposal(1, "write", ())) is not first
