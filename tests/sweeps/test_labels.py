"""The figures of a sweep have short labels, and styles that show two settings."""

from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st
from matplotlib.figure import Figure

from simswarm.sweeps.labels import name_settings
from simswarm.sweeps.table import Table

WEB = "stack.services.web.deploy"
DB = "stack.services.db.deploy"


def make_table(grid):
    rows = [
        dict(zip(grid, values, strict=True)) | {"seed": 1, "verdict": "pass", "time": 1.0}
        for values in product(*grid.values())
    ]
    return Table("sweep", tuple(grid), ("time",), rows, None)


def list_curves(drawing):
    lines, labels = drawing.figure.axes[0].get_legend_handles_labels()
    return dict(zip(labels, lines, strict=True))


@pytest.mark.parametrize(
    "names",
    [
        {f"{WEB}.update_config.order": "order", "cluster.network.loss": "loss"},
        {f"{WEB}.replicas": "web.replicas", f"{DB}.replicas": "db.replicas", "until": "until"},
        {
            f"{WEB}.update_config.delay": "update_config.delay",
            f"{WEB}.restart_policy.delay": "restart_policy.delay",
        },
        {"events.outage.at": "outage.at"},
    ],
)
def test_a_name_has_only_the_keys_that_it_needs(names):
    assert name_settings(list(names)) == names


KEYS = st.lists(st.sampled_from(["web", "deploy", "at", "delay"]), min_size=1, max_size=5)


@given(st.lists(KEYS.map(".".join), min_size=2, max_size=5, unique=True))
def test_different_settings_have_different_names(grid):
    assert len(set(name_settings(grid).values())) == len(grid)


@pytest.mark.slow
def test_the_axis_and_the_legend_keep_two_settings_with_the_same_last_key_apart():
    table = make_table({f"{WEB}.replicas": [1, 2], f"{DB}.replicas": [3, 4]})
    drawing = table.plot(by=f"{WEB}.replicas")
    assert drawing.figure.axes[0].get_xlabel() == "web.replicas"
    assert list(list_curves(drawing)) == ["db.replicas=3", "db.replicas=4"]


@pytest.mark.slow
@pytest.mark.parametrize("has_axes", [False, True])
def test_the_colour_shows_one_setting_and_the_dashes_the_other_even_if_a_cell_is_missing(has_axes):
    table = make_table({"a.size": [1, 2], "b.loss": [1, 2, 3]})
    table = table[(table["a.size"] != 1) | (table["b.loss"] != 2)]
    curves = list_curves(table.plot(ax=Figure().subplots() if has_axes else None))
    colours = {(label.split()[0], line.get_color()) for label, line in curves.items()}
    dashes = {(label.split()[1], line.get_linestyle()) for label, line in curves.items()}
    assert len(colours) == len({colour for _, colour in colours}) == 2
    assert len(dashes) == len({dash for _, dash in dashes}) == 3


@pytest.mark.slow
@pytest.mark.parametrize(("sizes", "losses"), [(2, 2), (2, 6), (5, 5)])
def test_no_two_curves_look_the_same(sizes, losses):
    table = make_table({"a.size": range(sizes), "b.loss": range(losses)})
    lines = list_curves(table.plot()).values()
    assert len({(line.get_color(), line.get_linestyle()) for line in lines}) == sizes * losses


@pytest.mark.slow
def test_points_without_a_line_show_the_second_setting_by_their_marker():
    table = make_table({"a.size": [1, 2], "b.loss": [1, 2], "c.order": ["first", "last"]})
    lines = list_curves(table.plot(by="order")).values()
    assert len({(line.get_color(), line.get_marker()) for line in lines}) == 4
