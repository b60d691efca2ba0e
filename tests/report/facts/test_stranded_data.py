"""Warnings about tasks that are rescheduled away from their data."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.facts.left_data import LeftBehindDataFinder
from simswarm.swarm.model.specs import Mount
from simswarm.swarm.model.volumes import NodeData, find_node_local_data
from tests.records import make_record

DRAINED_TWICE = """
simswarm: 1
cluster: {managers: 1, workers: 2}
stack:
  services:
    db:
      image: postgres:16
      volumes: [%s]
      deploy: {placement: {constraints: [node.role == worker]}}
  volumes: {pg: , shared: {driver_opts: {type: nfs, o: addr=10.0.0.1, device: /db}}}
events:
  - {at: 20s, drain: running(db)}
  - {at: 40s, activate: all}
  - {at: 50s, drain: running(db)}
"""


def left(volumes: str) -> tuple[list[dict], list[str]]:
    """Move db to the other worker and back; return what the result says and what the story says."""
    run = simswarm.run(DRAINED_TWICE % volumes)
    found = run.result["data_left_behind"]
    assert [one["message"] for one in found if one["message"] not in run.result["warnings"]] == []
    told = [line[10:] for line in run.story() if any(one["message"] in line for one in found)]
    return found, told


def test_every_move_away_from_a_volume_is_reported_and_the_return_too():
    found, told = left("pg:/var/lib/postgresql/data")
    away, back = found
    first, second = back["node"], away["node"]
    assert {first, second} == {"w1", "w2"}
    assert told == [
        f"db has moved to {second}; its volume pg is on {first}",
        f"db is back on {first} with its earlier data in pg; newer data is on {second}",
    ]
    assert (20 < away["at"] < 30, 50 < back["at"] < 60) == (True, True)
    del away["at"], away["message"]
    assert away == {
        "service": "db",
        "slot": 1,
        "node": second,
        "volumes": ["pg"],
        "folders": [],
        "left_on": [first],
    }


@pytest.mark.parametrize(
    "volumes", ["shared:/var/lib/postgresql/data", "/var/run/docker.sock:/d.sock", "/srv:/srv:ro"]
)
def test_nothing_is_reported_of_storage_that_holds_no_data_of_a_node(volumes):
    assert left(volumes) == ([], [])


def test_a_directory_of_the_node_is_another_directory_after_a_move():
    away, _ = left("/srv/db:/var/lib/postgresql/data")[0]
    there, here = away["left_on"][0], away["node"]
    assert away["message"] == (
        f"db has moved to {here}; it now mounts /srv/db on {here} instead of {there}"
    )
    assert away["folders"] == ["/srv/db"]


def test_a_volume_without_a_name_is_reported_once_for_a_service():
    (only,) = left("/var/lib/postgresql/data")[0]
    assert only["message"] == (
        "each new container of db gets an empty volume at /var/lib/postgresql/data, "
        "because the volume is anonymous"
    )
    assert only["left_on"] == []


def starts(*nodes: str, replicas: int = 1, **data) -> list[str]:
    """Messages about tasks of one slot that start on these nodes, one after the other."""
    finder, found = LeftBehindDataFinder(), []
    shape = {"service": "db", "mode": "replicated", "replicas": replicas}
    finder.on_record(make_record(0, "m1", "service.spec", tuple(shape.items())))
    for number, node in enumerate(nodes):
        task = {"task": f"t{number}", "service": "db", "slot": 2}
        mounted = tuple((task | data).items())
        found.append(finder.on_record(make_record(number, node, "task.data", mounted)))
    return [one.message for one in found if one is not None]


def test_all_nodes_with_data_are_named():
    assert starts("w1", "w2", "w2", "w3", "w1", volumes=("a", "b"), replicas=3) == [
        "db.2 has moved to w2; its volumes a and b are on w1",
        "db.2 has moved to w3; its volumes a and b are on w1 and w2",
        "db.2 is back on w1 with its earlier data in a and b; newer data is on w2 and w3",
    ]


def test_a_container_that_never_started_leaves_no_data():
    text = DRAINED_TWICE % "pg:/var/lib/postgresql/data" + "images: {postgres:16: {start: fail}}"
    assert simswarm.run(text, until="60s").result["data_left_behind"] == []


@pytest.mark.parametrize(
    ("mount", "data"),
    [
        (Mount("volume", "a", "/a"), NodeData(volumes=("a",))),
        (Mount("volume", "a", "/a", driver="local"), NodeData(volumes=("a",))),
        (Mount("volume", "a", "/a", driver="rexray"), NodeData()),
        (Mount("cluster", "a", "/a"), NodeData()),
        (Mount("tmpfs", "", "/a"), NodeData()),
        (Mount("volume", "", "/a"), NodeData(unnamed=("/a",))),
        (Mount("bind", "/srv", "/a"), NodeData(folders=("/srv",))),
        (Mount("bind", "/proc/1", "/a"), NodeData()),
        (Mount("bind", "/procession", "/a"), NodeData(folders=("/procession",))),
    ],
)
def test_node_local_storage_is_identified(mount, data):
    assert find_node_local_data([mount]) == data
