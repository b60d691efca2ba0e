"""Pictures of one run are computed from its trace records alone."""

from __future__ import annotations

import pytest

from simswarm.report.facts.history import RunHistory
from simswarm.report.plots.figure import read_csv
from simswarm.report.plots.timeline import (
    build_event_labels,
    plot_raft_roles,
    plot_running_tasks,
)
from simswarm.swarm.base.time import SECOND
from tests.report.records import record


def container(t, node, task, action, service="web", **fields):
    return record(t, node, "engine.container", service=service, task=task, action=action, **fields)


RECORDS = [
    record(-3.0, "m1", "raft.role", role="leader", term=2, leader="m1"),
    record(-3.0, "m2", "raft.role", role="follower", term=2, leader="m1"),
    container(1.0, "m1", "a", "start"),
    container(1.5, "w1", "b", "start"),
    record(10.0, "m1", "process.crash", targets=("m1",)),
    record(10.0, "m1", "fault.begin", id=1, cause="process.crash"),
    container(10.0, "m1", "a", "die"),
    record(22.0, "m2", "raft.role", role="candidate", term=3, leader=None),
    record(22.1, "m2", "raft.role", role="leader", term=3, leader="m2"),
    container(30.0, "w2", "c", "start"),
    container(35.0, "w1", "b", "die"),
    record(40.0, "m1", "process.restart", targets=("m1",)),
    record(40.0, "m1", "fault.end", id=1),
    record(41.0, "m1", "raft.role", role="follower", term=3, leader="m2"),
    record(50.0, "", "network.partition", targets=("m1", "m2")),
    record(50.0, "", "fault.begin", id=2, cause="network.partition"),
]


def test_a_fault_lasts_until_it_is_undone_or_the_run_ends():
    assert [(span.start, span.end, span.record.kind) for span in RunHistory(RECORDS).faults] == [
        (10 * SECOND, 40 * SECOND, "process.crash"),
        (50 * SECOND, None, "network.partition"),
    ]


def test_a_crashed_manager_has_no_role():
    rows = [tuple(row.values()) for row in plot_raft_roles(RECORDS, 60.0).rows]
    assert [row for row in rows if row[0] == "m1"] == [
        ("m1", 0.0, 10.0, "leader, term 2"),
        ("m1", 41.0, 60.0, "follower, term 3"),
    ]


@pytest.mark.slow
def test_running_tasks_are_counted_by_engine_truth_and_end_with_their_node(tmp_path):
    csv = plot_running_tasks(RECORDS, 60.0).save(tmp_path / "tasks")[2]
    steps = [(float(row["seconds"]), int(row["running"])) for row in read_csv(csv)]
    assert steps == [(1.0, 1), (1.5, 2), (10.0, 1), (30.0, 2), (35.0, 1)]


@pytest.mark.slow
def test_the_lanes_show_every_manager(tmp_path):
    drawing = plot_raft_roles(RECORDS, 60.0)
    colours = [bar.get_facecolor() for bar in drawing.figure.axes[0].patches[-4:]]
    assert len(set(colours)) >= 2
    png, _, csv = drawing.save(tmp_path / "roles")
    assert {row["node"] for row in read_csv(csv)} == {"m1", "m2"}
    assert png.stat().st_size > 5000


def test_each_service_has_a_panel_that_shows_its_images():
    records = [
        container(1.0, "w1", "a", "start", image="web:1"),
        container(1.0, "w1", "d", "start", image="db:1", service="db"),
        container(5.0, "w1", "b", "start", image="web:2"),
        container(6.0, "w1", "a", "die"),
        record(7.0, "w1", "process.crash", containers="run"),
    ]
    drawing = plot_running_tasks(records, 10.0)
    legends = [axes.get_legend_handles_labels()[1] for axes in drawing.figure.axes]
    assert legends == [["db:1"], ["web:1", "web:2"]]
    images = [row["images"] for row in drawing.rows if row["service"] == "web"]
    assert images == ["web:1=1", "web:1=1 web:2=1", "web:2=1"]


def test_every_event_is_marked_once():
    call = {"duration": 0.5, "event": None}
    records = [
        record(1.0, "", "event", text="drain w1"),
        record(1.5, "m1", "call", method="node update --availability drain w1", **call),
        record(2.0, "", "event", text="crash w2 $a_$"),
        record(2.0, "w2", "process.crash"),
        record(2.0, "w2", "fault.begin", id=1, cause="process.crash"),
        record(3.5, "m1", "call", method="service ls", **call),
        record(4.5, "m1", "call", method="service scale web=2", **call),
        record(5.0, "m2", "process.pause"),
        record(5.0, "m2", "fault.begin", id=2, cause="process.pause"),
    ]
    assert [t for t, _ in build_event_labels(records, RunHistory(records))] == [1.0, 2.0, 4.0, 5.0]
    drawing = plot_running_tasks(records, 10.0)
    assert "(1) 1.0 s: drain w1" in drawing.figure.get_supxlabel()
    assert drawing._repr_png_().startswith(b"\x89PNG")


def test_narrow_bars_name_their_term_and_the_shading_is_explained():
    figure = plot_raft_roles(RECORDS, 300.0).figure
    assert "2" in [text.get_text() for text in figure.axes[0].texts]
    assert "shaded: a fault" in figure.get_supxlabel()


def test_a_long_list_of_events_is_left_out():
    records = [record(float(t), "", "event", text=f"job {t}") for t in range(11)]
    assert "job 9" in plot_running_tasks(records[:10], 20.0).figure.get_supxlabel()
    assert plot_running_tasks(records, 20.0).figure.get_supxlabel() == ""


def test_a_container_counts_only_while_it_is_healthy():
    health = {"service": "web", "task": "a"}
    records = [
        container(1.0, "w1", "a", "start", healthy=False),
        record(3.0, "w1", "engine.health", healthy=True, **health),
        record(5.0, "w1", "engine.health", healthy=False, **health),
        container(6.0, "w1", "a", "die"),
    ]
    rows = plot_running_tasks(records, 10.0).rows
    assert [(row["seconds"], row["running"]) for row in rows] == [(3.0, 1), (5.0, 0)]
