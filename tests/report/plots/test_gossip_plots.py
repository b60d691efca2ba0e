"""The plots of gossip show who listed which task, and for how long that was wrong."""

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.report.plots.figure import read_csv
from simswarm.report.plots.gossip import plot_node_views, plot_propagation, plot_stale_entries
from simswarm.swarm.base.errors import InvalidSpec
from tests.report.records import record

TASK = {"network": "n", "task": "x", "name": "web.1.x", "service": "web"}
RECORDS = [
    *(record(0, node, "overlay.network", network="n", action="join") for node in "abc"),
    record(1, "a", "overlay.record", action="add", **TASK),
    record(2, "b", "overlay.record", action="add", **TASK),
    record(4, "c", "overlay.record", action="add", **TASK),
    record(5, "a", "process.crash", targets=("a",), lose="nothing"),
    record(5, "a", "engine.container", task="x", action="die"),
    record(9, "b", "overlay.record", action="remove", **TASK),
]


def values(drawing):
    return [tuple(row.values()) for row in drawing.rows]


def test_spread_shows_the_first_change_from_a_time_on():
    assert values(plot_propagation(RECORDS, 10)) == [("b", 1), ("c", 3)]
    assert values(plot_propagation(RECORDS, 10, 2)) == [("b", 4)]
    with pytest.raises(InvalidSpec, match="at or after 6 s"):
        plot_propagation(RECORDS, 10, 6)


def test_views_distinguish_listed_missing_and_stale_entries():
    assert [row[-1] for row in values(plot_node_views(RECORDS, 10, 3))] == [
        "listed",
        "listed",
        "missing",
    ]
    assert values(plot_node_views(RECORDS, 10)) == [("n", "web.1.x", "c", "stale")]


def test_wrong_entries_are_counted_over_time():
    rows = values(plot_stale_entries(RECORDS, 10))
    assert [row[1:] for row in rows if row[0] == "stale"] == [(0, 0), (5, 2), (9, 1)]
    assert [row[1:] for row in rows if row[0] == "missing"] == [(0, 0), (1, 2), (2, 1), (4, 0)]


def test_the_legend_of_wrong_entries_covers_no_data():
    figure = plot_stale_entries(RECORDS, 10).figure
    figure.draw_without_rendering()
    (axes,) = figure.axes
    assert not axes.get_legend().get_window_extent().overlaps(axes.get_window_extent())


@pytest.mark.slow
def test_plot_repeats_a_run_that_had_no_gossip(tmp_path):
    bundle = simswarm.run("""
simswarm: 1
cluster: {managers: 1, workers: 1}
stack: {services: {web: {image: "web:1", ports: ["80:80"], deploy: {replicas: 2}}}}
events: [{at: 5s, crash: w1}]
until: 8s
""").save(folder=tmp_path)
    command = ["plot", str(bundle), "--kind", "views", "--out", str(tmp_path / "views")]
    assert run([*command, "--at", "6s"]) == 0
    statuses = sorted(row["status"] for row in read_csv(tmp_path / "views.csv"))
    assert statuses == ["listed", "listed", "stale", "stale"]  # on `default` and on `ingress`
    assert run([*command, "--at", "9s"]) == 2
    assert run([*command, "--kind", "spread", "--at", "8s"]) == 2, "no change is left to show"
