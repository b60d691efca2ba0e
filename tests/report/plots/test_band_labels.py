"""The tick labels of a band plot never overlap."""

from __future__ import annotations

from itertools import pairwise

import pytest

from simswarm.report.plots.band import plot_percentile_band
from simswarm.report.plots.sample import Sample

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("values", "title"),
    [
        (["1", "3", "7"], "x"),
        (["0s", "500ms", "5s", "30s", "2m"], "x (not to scale)"),
        (["100ms", "101ms", "1h"], "x (not to scale)"),
        ([f"{number}ms" for number in range(100)], "x (not to scale)"),
        ([f"registry.example.com/shop/api:{number}" for number in range(4)], "x"),
    ],
)
def test_tick_labels_do_not_overlap(values, title):
    curve = {value: Sample((1.0, 2.0)) for value in values}
    figure = plot_percentile_band("title", "x", "s", {"all": curve}).figure
    figure.draw_without_rendering()
    (axes,) = figure.axes
    boxes = [label.get_window_extent() for label in axes.get_xticklabels()]
    assert len(boxes) >= min(len(values), 25)
    assert all(left.x1 < right.x0 for left, right in pairwise(boxes))
    assert axes.get_xlabel() == title
