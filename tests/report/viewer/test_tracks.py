"""The states that a swarm page shows agree with the simulator's own."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.viewer import RunDataBuilder
from simswarm.report.viewer.tracks import Tracks
from simswarm.swarm.base.time import SECOND
from tests.explained import explain_task
from tests.records import make_record
from tests.report.viewer.track_states import states


def test_a_dead_leader_is_still_believed_to_run_its_task(outage):
    tracks = Tracks(outage.trace)
    assert states(tracks.nodes, 19.999)["m1"].role == "leader"
    m1 = states(tracks.nodes, 20)["m1"]
    assert (m1.outage, m1.role, m1.status) == ("no power", "", "ready")
    placed = {task.node: task.status for task in states(tracks.tasks, 25).values()}
    assert placed == {
        "m1": "gone",
        "m2": "running",
        "m3": "running",
        "w1": "running",
        "": "waiting",
    }


def test_a_waiting_task_has_the_reason_that_explain_gives(outage):
    (waiting,) = [task for task in states(Tracks(outage.trace).tasks, 5).values() if not task.node]
    assert waiting.detail == explain_task(outage.scenario, "gpu.1", 5 * SECOND).error != ""


def test_a_task_behind_a_partition_runs_although_the_managers_replaced_it():
    swarm = simswarm.Cluster(managers=1, workers=2)
    swarm.docker("service create --name web --replicas 3 web:1")
    swarm.advance("5s")
    swarm.partition("w1", "w2", "m1")
    swarm.act(heal=[["w2"], ["m1", "w1"]])
    swarm.advance("40s")
    tracks = Tracks(swarm.trace)
    assert [task.status for task in states(tracks.tasks).values() if task.node == "w1"] == [
        "stopping"
    ]
    links = {name: node.links for name, node in states(tracks.nodes).items()}
    assert links == {"m1": "can't reach w1", "w1": "can't reach m1", "w2": ""}
    swarm.heal("w1")
    swarm.act(link={"from": "w2", "to": "m1", "loss": "5%", "oneway": True})
    links = {name: node.links for name, node in states(Tracks(swarm.trace).nodes).items()}
    assert links == {"m1": "", "w1": "", "w2": "bad links to m1"}


def test_a_task_is_not_starting_while_its_node_has_no_power():
    task = {"task": "a", "service": "web", "to": "assigned", "desired": "running", "assigned": "w1"}
    records = [
        make_record(SECOND, "m1", "task.state", tuple(task.items())),
        make_record(2 * SECOND, "w1", "process.crash", (("lose", "unsynced"),)),
        make_record(3 * SECOND, "w1", "process.restart", ()),
    ]
    views = [view for _, view in Tracks(records).tasks["a"]]
    assert [view.status for view in views] == ["starting", "waiting", "starting"]
    assert "no power" in views[1].detail


def test_a_forced_new_cluster_forgets_what_only_the_others_knew():
    task = {"task": "a", "service": "web", "to": "running", "desired": "running", "index": 9}
    records = [
        make_record(SECOND, "m1", "task.state", tuple(task.items())),
        make_record(2 * SECOND, "m2", "raft.alone", (("index", 8),)),
    ]
    tasks = Tracks(records).tasks
    assert (list(states(tasks, 1)), states(tasks, 2)) == (["a"], {})


def test_nodes_without_a_route_cannot_reach_each_other():
    records = [
        make_record(0, "w1", "process.boot", ()),
        make_record(SECOND, "", "network.routes", (("groups", ("m1,m2", "w1")),)),
        make_record(2 * SECOND, "", "network.routes", (("groups", ()),)),
    ]
    assert [node.links for _, node in Tracks(records).nodes["w1"]] == ["", "can't reach m1, m2", ""]


def sides_after(*faults):
    boots = [(name, "process.boot", {}) for name in ("a", "b", "c")]
    records = [
        make_record(0, node, kind, tuple(fields.items()))
        for node, kind, fields in (*boots, *faults)
    ]
    return [node.side for node in states(Tracks(records).nodes).values()]


def partition(*groups, fault=1, **fields):
    return "", "network.partition", {"groups": groups, "fault": fault} | fields


def cut(*, oneway):
    fields = {"sources": ("b",), "targets": ("a", "c"), "fault": 1, "loss": 1_000_000}
    return "", "network.link", fields | {"oneway": oneway}


@pytest.mark.parametrize(
    ("faults", "sides"),
    [
        ([partition("b", "a,c")], [1, 2, 1]),
        ([partition("a", "b,c"), partition("a,b", "c", fault=2)], [1, 2, 3]),
        ([cut(oneway=False)], [1, 2, 1]),
        ([cut(oneway=True)], [0, 0, 0]),
        ([partition("a", "b")], [0, 0, 0]),  # c still reaches both
        ([partition("a", "b,c", only=("gossip",))], [0, 0, 0]),
        ([partition("a", "b,c"), ("", "network.heal", {"fault": 1})], [0, 0, 0]),
        ([partition("a", "b,c,d"), ("d", "process.boot", {})], [1, 2, 2, 2]),
    ],
)
def test_nodes_are_on_different_sides_only_if_no_traffic_passes_between_them(faults, sides):
    assert sides_after(*faults) == sides


def test_a_node_is_booting_between_getting_power_and_starting_docker():
    records = [
        make_record(SECOND, "w1", "process.crash", (("lose", "unsynced"),)),
        make_record(2 * SECOND, "w1", "process.power", (("on", True),)),
        make_record(3 * SECOND, "w1", "process.restart", ()),
    ]
    outages = [view.outage for _, view in Tracks(records).nodes["w1"]]
    assert outages == ["no power", "booting", ""]


@pytest.mark.slow
def test_a_forced_cluster_and_the_abandoned_managers_each_count_their_own_voters():
    run = simswarm.run("""\
simswarm: 1
cluster: {managers: 3, workers: 0}
until: 70s
events:
  - {at: 1s, partition: [[m1], [m2, m3]]}
  - {at: 40s, docker: --host m1 swarm init --force-new-cluster}
  - {at: 50s, heal: all}
  - {at: 60s, crash: m2}
""")
    builder = RunDataBuilder(run.scenario)
    builder.add(run.trace)

    def find_quorums(seconds):
        nodes = states(builder._tracks.nodes, seconds)
        return {name: node.has_quorum for name, node in nodes.items() if node.role == "leader"}

    assert find_quorums(2) == {"m1": False}
    assert find_quorums(45) == {"m1": True, "m3": True}
    assert find_quorums(61) == {"m1": True, "m3": False}
