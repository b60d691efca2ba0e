"""A band plot shows every grid value, and explains what it can't draw."""

from __future__ import annotations

import pytest

from simswarm.report.plots.band import plot_percentile_band
from simswarm.report.plots.sample import Limit, Sample

THREE = Sample((1.0, 2.0, 3.0))
SIX = Sample((1.0, 2.0, 3.0, 4.0, 5.0, 6.0))


def draw(curve, limits=()):
    return plot_percentile_band("T", "delay", "seconds", {"all": curve}, limits)


@pytest.mark.slow
def test_a_value_without_measurements_stays_on_a_labeled_log_axis():
    drawing = draw({"5s": SIX, "200s": Sample((), unmeasured=3)})
    (axes,) = drawing.figure.axes
    assert axes.get_xlim()[1] > 200
    assert axes.get_xlabel() == "delay (logarithmic scale)"
    assert [(row["p50_low"], row["unmeasured"]) for row in drawing.rows] == [(1, 0), (None, 3)]


def test_too_few_runs_get_a_note_instead_of_a_bar():
    few, enough = draw({"1": THREE}).figure, draw({"1": SIX}).figure
    assert len(few.axes[0].collections) == len(enough.axes[0].collections) - 1
    assert "fewer than 6 runs" in few.legends[0].get_title().get_text()
    assert "fewer than 6 runs" not in enough.legends[0].get_title().get_text()


def test_a_censored_run_beyond_the_axis_has_a_mark_above_the_data():
    (axes,) = draw({"1": Sample((1.0,), (90.0,))}, [Limit(25, "s")]).figure.axes
    ((_, height),) = axes.collections[-1].get_offsets()
    assert 1 < height < axes.get_ylim()[1] < 90


def test_all_runs_without_a_value_share_a_note():
    missing = Sample((), unmeasured=4)
    figure = draw({"1ms": SIX, "1s": missing, "2s": missing, "4s": missing}).figure
    assert "cross: 12 runs without a value" in figure.legends[0].get_title().get_text()


def list_range_marks(figure):
    """Return the position of each mark for the 10th to 90th percentile."""
    marks = [item for item in figure.axes[0].collections if item.get_gid() == "range"]
    return [segment[0][0] for mark in marks for segment in mark.get_segments()]


def test_only_a_value_without_measured_neighbors_gets_a_range_mark():
    censored = Sample((), (90.0, 90.0))
    figure = draw({"1": SIX, "2": censored, "3": SIX, "4": SIX}).figure
    assert list_range_marks(figure) == [1]


def test_percentages_are_placed_at_their_numbers_in_a_table():
    (axes,) = draw({"10%": SIX, "0": SIX, "5%": SIX}).figure.axes
    assert list(axes.get_xticks()) == [0, 5, 10]


def test_categories_are_not_joined():
    figure = draw({"w1": SIX, "m1": SIX}).figure
    assert list_range_marks(figure) == [0, 1]
    assert figure.axes[0].lines[0].get_linestyle() == "None"
    assert "line" not in figure.legends[0].get_title().get_text()


def test_a_single_series_has_no_legend_entry():
    assert draw({"1": SIX}).figure.legends[0].get_texts() == []
