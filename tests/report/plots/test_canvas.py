"""Plots fit the caller's axes, the data sets their scale, and a file's suffix sets its format."""

from __future__ import annotations

import matplotlib as mpl
import pytest
from matplotlib.figure import Figure
from matplotlib.text import Text

import simswarm
from simswarm.cli.app import run
from simswarm.report.plots.band import plot_percentile_band
from simswarm.report.plots.kinds import PLOTS
from simswarm.report.plots.sample import Limit, Sample, ecdf
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.sweeps.table import Table

TICK = "cluster.raft.election_tick"
SCENARIO = """
simswarm: 1
cluster: {managers: 3, workers: 1, gossip: true}
stack: {services: {web: {image: nginx, ports: ["80:80"]}, db: {image: redis}}}
events: [{id: crash, at: 1s, crash: leader}]
expect: [{leader_elected: {after: crash, within: 60s}}]
until: 30s
"""


def build_table(measure="leader_elected", scale=0.002):
    rows = [
        {TICK: str(tick), "seed": seed, measure: scale * tick * seed}
        for tick in (5, 15, 30)
        for seed in range(1, 11)
    ]
    return Table("elections", (TICK,), (measure,), rows, load_scenario(SCENARIO))


def list_entries(legend):
    return [text.get_text() for text in legend.get_texts()]


@pytest.mark.parametrize(
    ("sample", "limit", "is_shown"),
    [
        (Sample((0.3, 0.6)), 1.2, True),
        (Sample((0.3, 0.6)), 60, False),
        (Sample((0.3, 0.6), (90.0,)), 60, False),
        (Sample((0.0, 0.0)), 60, False),
        (Sample((), (55.0,)), 60, True),
    ],
)
def test_a_distant_limit_is_neither_drawn_nor_named(sample, limit, is_shown):
    limits = [Limit(limit, "s")]
    curve = ecdf("T", "s", {"all": sample}, limits).figure
    band = plot_percentile_band("T", "x", "s", {"all": {"1": sample}}, limits).figure
    for figure, (_, edge) in ((curve, curve.axes[0].get_xlim()), (band, band.axes[0].get_ylim())):
        assert (edge > limit) == is_shown
        entries = [entry for entry in list_entries(figure.legends[0]) if "limit" in entry]
        assert entries == ([f"limit {limit} s"] if is_shown else [])


@pytest.mark.parametrize("by", [None, TICK])
def test_the_users_axes_get_no_caption(by):
    from matplotlib.figure import Figure

    axes = Figure().subplots()
    table = build_table()
    table[table["seed"] <= 3].plot(by=by, ax=axes)
    legend = axes.get_legend()
    assert legend is None or not legend.get_title().get_text()


def test_the_measure_of_a_function_has_no_unit_and_may_be_negative():
    table = build_table("gain", scale=-1)
    (axes,) = table.plot(by=TICK).figure.axes
    assert axes.get_ylabel() == "gain"
    assert axes.get_ylim()[0] < -300
    assert "seconds" not in table.plot().columns


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["constrained", "tight afterwards", None])
@pytest.mark.parametrize(("shape", "height"), [((1, 2), 2.2), ((2, 1), 4.0)])
def test_two_panels_fit_one_column_of_a_paper(layout, shape, height):
    with mpl.rc_context({"font.size": 8}):
        figure = Figure((3.4, height), layout=layout if layout == "constrained" else None)
        first, second = figure.subplots(*shape)
        build_table().plot(ax=first)
        build_table().plot(by=TICK, ax=second)
        if layout == "tight afterwards":
            figure.tight_layout()
        figure.draw_without_rendering()
    legends = [first.get_legend().get_window_extent()]  # A single band needs no legend.
    labels = [axis.label for axes in figure.axes for axis in (axes.xaxis, axes.yaxis)]
    boxes = [*legends, *(label.get_window_extent() for label in labels), first.bbox, second.bbox]
    for box in boxes:
        assert all(figure.bbox.contains(*corner) for corner in box.corners())
        assert box.count_overlaps(boxes) == 1
    assert min(*first.bbox.size, *second.bbox.size) > 0.6 * figure.dpi


@pytest.mark.slow
def test_every_plot_changes_only_the_given_axes():
    finished = simswarm.run(SCENARIO)
    plots = [(finished.plot, {"kind": kind}) for kind in (*PLOTS, "topology")]
    plots += [(build_table().plot, {"by": by}) for by in (None, TICK)]
    plots += [(simswarm.Cluster(managers=1, workers=0).plot, {"kind": "roles"})]
    for plot, options in plots:
        with mpl.rc_context({"font.size": 6, "svg.hashsalt": None}):
            settings, figure = dict(mpl.rcParams), Figure((4, 5))
            mine, other = figure.subplots(2)
            children, position = figure.get_children(), other.get_position().bounds
            assert plot(ax=mine, **options).figure is figure
            assert dict(mpl.rcParams) == settings
            assert {text.get_fontsize() for text in mine.findobj(Text) if text.get_text()} == {6}
        assert (figure.get_children(), other.get_position().bounds) == (children, position)
        assert tuple(figure.get_size_inches()) == (4, 5)
        assert not other.has_data()


@pytest.mark.slow
def test_a_second_plot_on_the_same_axes_keeps_the_first_visible():
    axes = Figure().subplots()
    for scale in (1, 0.002):
        build_table("gain", scale).plot(by=TICK, ax=axes)
    assert axes.get_ylim()[1] > 300
    assert len({line.get_color() for line in axes.lines}) == 2


@pytest.mark.slow
def test_many_notes_leave_room_for_the_data():
    axes = Figure((3.4, 3), layout="constrained").subplots()
    curve = {"1": Sample((1.0,) * 6), "2": Sample((), (55.0,) * 6)}
    plot_percentile_band("T", "x", "s", {"all": curve}, notes=["a note"] * 20, ax=axes)
    lines = axes.get_legend().get_title().get_text().splitlines()
    caption = " ".join(lines)
    assert len(lines) == 3
    assert caption.startswith("arrow: 6 runs > 55 s")
    assert caption.endswith(f"{20 - caption.count('a note')} more notes")
    axes.figure.draw_without_rendering()
    assert axes.get_position().height > 0.4


def test_several_axes_are_refused():
    with pytest.raises(TypeError, match=r"ax=axes\[0\]"):
        build_table().plot(ax=Figure().subplots(2))


@pytest.mark.slow
def test_the_suffix_sets_the_format(tmp_path):
    drawing = ecdf("T", "s", {"a": Sample((1.0, 2.0))})
    starts = {"f.pdf": b"%PDF", "f.PNG": b"\x89PNG", "f.1.svg": b"<?xml", "f.csv": b"sample,"}
    for name, start in starts.items():
        assert drawing.save(tmp_path / name) == (tmp_path / name,)
        assert (tmp_path / name).read_bytes().startswith(start)
    with pytest.raises(InvalidSpec, match=r"as '\.docx'; end the name in \.pdf"):
        drawing.save(tmp_path / "f.docx")
    assert {path.name for path in tmp_path.iterdir()} == set(starts)
    assert b"CreationDate" not in (tmp_path / "f.pdf").read_bytes()


@pytest.mark.slow
def test_the_command_obeys_the_suffix(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "shop.v1.yaml").write_text(SCENARIO)
    command = ["plot", "shop.v1.yaml", "--kind", "topology"]
    assert run([*command, "--out", "f.pdf"]) == 0
    assert (tmp_path / "f.pdf").read_bytes().startswith(b"%PDF")
    assert run([*command, "--out", "f.docx"]) == 2
    assert "--out f.docx: can't save" in capsys.readouterr().err
    assert run(command) == 0
    assert (tmp_path / "shop.v1-topology.png").exists()


@pytest.mark.slow
def test_a_shorter_run_does_not_cut_off_a_longer_one_on_a_shared_axis():
    upper, lower = Figure().subplots(2, sharex=True)
    for axes, end in ((upper, 6), (lower, 3)):
        simswarm.run(SCENARIO, until=end).plot("tasks", ax=axes)
    assert upper.get_xlim() == (0, 6)


@pytest.mark.slow
def test_a_pdf_has_truetype_fonts(tmp_path):
    (path,) = build_table().plot().save(tmp_path / "f.pdf")
    assert b"/Type3" not in path.read_bytes()
