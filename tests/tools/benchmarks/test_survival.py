"""Estimates from searches that were stopped, compared with known values."""

from __future__ import annotations

import math

import pytest

from tools.benchmarks.survival import Search, found_by, mean, median, share_interval, upper_bound

# remission of leukaemia under 6-mercaptopurine, in weeks (Freireich et al., 1963): the data on
# which books show Kaplan and Meier's estimate
ENDED = (6, 6, 6, 7, 10, 13, 16, 22, 23)
WENT_ON = (6, 9, 10, 11, 17, 19, 20, 25, 32, 32, 34, 35)
PATIENTS = [Search(t, True) for t in ENDED] + [Search(t, False) for t in WENT_ON]


@pytest.mark.parametrize(
    ("week", "left"),
    [(5, 1.0), (6, 0.857), (7, 0.807), (10, 0.753), (13, 0.690), (16, 0.627), (22, 0.538),
     (23, 0.448), (30, 0.448)],
)  # fmt: skip
def test_the_survival_curve_matches_the_textbook_example(week, left):
    share, low, high = found_by(PATIENTS, week)
    assert 1 - share == pytest.approx(left, abs=0.0006)
    assert 0 <= low <= share <= high <= 1
    assert low < high


def test_a_median_includes_unfinished_searches():
    assert median(PATIENTS) == 23
    assert median([Search(1, True), Search(9, False), Search(9, False)]) == math.inf
    assert median([Search(9, False)]) == math.inf


def test_a_mean_is_the_total_time_divided_by_findings():
    weeks = mean(PATIENTS)
    assert weeks.value == pytest.approx(359 / 9)
    assert weeks.low < weeks.value < weeks.high
    # ten events at a rate of one: the exact limits of a Poisson count are 4.80 and 18.39
    ten = mean([Search(1, True)] * 10)
    assert (ten.low, ten.high) == pytest.approx((10 / 18.39, 10 / 4.795), rel=1e-3)


def test_without_a_finding_only_a_lower_bound_is_known():
    nothing = mean([Search(60, False)] * 2)
    assert (nothing.value, nothing.high) == (math.inf, math.inf)
    # no event in all the time that was spent: a rate of three in that time is refuted
    assert nothing.low == pytest.approx(120 / -math.log(0.05))


def test_shares_have_exact_intervals():
    assert share_interval(5, 10) == pytest.approx((0.1871, 0.8129), abs=1e-4)
    assert share_interval(0, 20) == pytest.approx((0, 0.1684), abs=1e-4)
    assert share_interval(20, 20) == pytest.approx((0.8316, 1), abs=1e-4)
    assert share_interval(0, 0) == (0.0, 1.0)


def test_nothing_in_a_hundred_thousand_is_below_three_in_a_hundred_thousand():
    assert upper_bound(0, 100_000) == pytest.approx(3e-5, rel=0.01)
    assert upper_bound(1, 100_000) > upper_bound(0, 100_000)
    assert upper_bound(3, 3) == 1.0
