"""Samples with censored values: shares count every run."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.report.plots.figure import read_csv
from simswarm.report.plots.sample import Sample, compute_wilson_interval, ecdf

seconds = st.floats(0.001, 1000, allow_nan=False)


@given(st.lists(seconds, min_size=1, max_size=40))
def test_without_censoring_a_quantile_is_an_order_statistic(values):
    sample = Sample(tuple(values))
    ordered = sorted(values)
    for share in (0.1, 0.5, 0.9, 1.0):
        reached = sum(value <= sample.quantile(share) for value in ordered)
        assert reached >= share * len(values) - 1e-9
        below = sum(value < sample.quantile(share) for value in ordered)
        assert below < share * len(values) + 1e-9


@given(st.lists(seconds, min_size=1, max_size=20), st.integers(1, 20))
def test_censored_runs_keep_the_curve_below_one(values, never):
    sample = Sample(tuple(values), (1000.0,) * never)
    _, shares = sample.curve()
    assert shares[-1] == pytest.approx(len(values) / (len(values) + never))
    assert sample.quantile(1.0) is None


def test_a_censored_run_gives_no_weight_to_the_runs_that_recovered():
    sample = Sample((20.17,), (18.9,))
    assert sample.summarize(" s").startswith("p50 > 18.9 s  p90 > 20.1 s  p99 > 20.1 s")
    assert sample.curve() == ([18.9, 20.17], [0, 0.5])


@given(st.lists(seconds, max_size=9), st.lists(st.tuples(seconds, seconds), min_size=1, max_size=9))
def test_a_quantile_holds_whatever_the_censored_values_are(values, censored):
    sample = Sample(tuple(values), tuple(bound for bound, _ in censored))
    truth = Sample((*values, *(bound + rest for bound, rest in censored)))
    for share in (0.1, 0.5, 0.9):
        if sample.quantile(share) is None:
            assert sample.quantile_bound(share) <= truth.quantile(share)
        else:
            assert sample.quantile(share) == truth.quantile(share)


def test_the_share_interval_is_wilsons():
    low, high = compute_wilson_interval(8, 10)
    assert (round(low, 4), round(high, 4)) == (0.4902, 0.9433)


@pytest.mark.slow
def test_a_figure_comes_with_its_numbers(tmp_path):
    samples = {"3 managers": Sample((9.5, 12.0), (60.0,)), "5 managers": Sample((10.0,))}
    png, svg, csv = ecdf("Election", "seconds", samples).save(tmp_path / "election")
    assert png.stat().st_size > 5000
    assert "svg" in svg.read_text()[:200]
    rows = read_csv(csv)
    assert [row["sample"] for row in rows if float(row["share"]) > 0].count("3 managers") == 3


@pytest.mark.slow
def test_the_same_data_gives_the_same_files(tmp_path):
    samples = {"a": Sample((1.0, 2.0))}
    first = ecdf("T", "s", samples).save(tmp_path / "first")
    second = ecdf("T", "s", samples).save(tmp_path / "second")
    assert [path.read_bytes() for path in first] == [path.read_bytes() for path in second]


def test_nothing_to_draw_is_an_error_not_an_empty_figure():
    with pytest.raises(ValueError, match="nothing to draw"):
        ecdf("T", "s", {"a": Sample((), partial=1)})


def test_a_censored_quantile_is_a_lower_bound():
    sample = Sample((10.0, 20.0), (55.09, 70.0))
    assert sample.summarize(" s") == "p50 20.00 s  p90 > 70 s  p99 > 70 s  (2 of 4 runs > 55 s)"
    assert sample.quantile_columns([50, 75]) == {
        "p50": 20, "p50_above": None, "p75": None, "p75_above": 55.09,
    }  # fmt: skip


def test_a_legend_names_each_run_once():
    sample = Sample((1.0, 2.0), (55.0,), partial=1)
    assert sample.describe_runs() == "3 runs, 1 of them > 55 s; omitted: 1 partial"


def test_a_curve_ends_at_its_bound_even_if_all_runs_are_censored():
    figure = ecdf("T", "s", {"a": Sample((), (55.0, 55.0)), "b": Sample((90.0,))}).figure
    assert max(figure.axes[0].lines[0].get_xdata()) == 55
    (legend,) = figure.legends
    assert legend.get_texts()[0].get_text() == "a (2 runs > 55 s)"
    assert "still unknown when the run ended" in legend.get_title().get_text()
