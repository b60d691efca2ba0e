"""Distributions map random integers to durations, identically on every platform."""

from __future__ import annotations

from statistics import NormalDist, median, quantiles

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MICROSECOND, SECOND
from simswarm.worlds.sim import distributions
from simswarm.worlds.sim.distributions import (
    U32,
    Draws,
    Fixed,
    Quantiles,
    Uniform,
    build_uniform_distribution,
    sampler,
)

spans = st.integers(1, 100 * SECOND)
all_distributions = st.one_of(
    st.builds(Fixed, st.integers(0, SECOND)),
    st.builds(lambda low, more: Uniform(low, low + more), spans, spans),
    st.builds(lambda p50, factor: Quantiles(p50, p50 * factor), spans, st.integers(1, 50)),
)


def drawn(distribution, count=20_000):
    draws = Draws(Entropy(1, "/test"))
    source = sampler(distribution)
    return sorted(draws.duration(source) for _ in range(count))


@given(all_distributions, st.integers(0, U32 - 1), st.integers(0, U32 - 1))
def test_a_larger_integer_never_gives_a_shorter_duration(distribution, one, other):
    source = sampler(distribution)
    low, high = sorted((one, other))
    assert 0 <= source.minimum <= source.at(low) <= source.at(high)


def test_a_uniform_range_includes_both_ends():
    source = sampler(Uniform(10, 12))
    assert (source.at(0), source.at(U32 - 1)) == (10, 12)
    thirds = drawn(Uniform(10, 12), 30_000)
    assert all(9_500 < thirds.count(value) < 10_500 for value in (10, 11, 12))


def test_a_fixed_duration_takes_no_draw():
    draws = Draws(Entropy(1))
    first = Draws(Entropy(1)).next()
    assert draws.duration(sampler(Fixed(7))) == 7
    assert draws.next() == first


@pytest.mark.parametrize(("p50", "p99"), [(250, 1_000), (800, 2_400), (40_000, 41_000)])
def test_quantiles_are_met(p50, p99):
    sample = drawn(Quantiles(p50 * MICROSECOND, p99 * MICROSECOND), 100_000)
    assert median(sample) == pytest.approx(p50 * MICROSECOND, rel=0.01)
    assert quantiles(sample, n=100)[-1] == pytest.approx(p99 * MICROSECOND, rel=0.03)


def test_quantiles_follow_a_log_normal_curve():
    source = sampler(Quantiles(1000, 10_000))
    for share in (0.05, 0.25, 0.5, 0.75, 0.9, 0.98):
        score = NormalDist().inv_cdf(share) / NormalDist().inv_cdf(0.99)
        assert source.at(int(share * U32)) == pytest.approx(1000 * 10**score, rel=0.01)


def test_the_normal_table_is_the_normal_distribution():
    table = distributions._NORMAL
    for position, score in enumerate(table[:-1]):
        assert score == pytest.approx(NormalDist().inv_cdf((128 + position) / 256) * 1e6, abs=1)


def test_tables_and_draws_are_pinned():
    """Another value here means other runs for the same seed: raise the model version."""
    quantile = sampler(Quantiles(250_000, 1_000_000))
    assert [quantile.at(n * U32 // 8) for n in range(8)] == [
        35184, 125958, 167255, 206764, 250000, 302276, 373678, 496193,
    ]  # fmt: skip
    draws = Draws(Entropy(7, "/network/m1>w1"))
    assert [draws.next() for _ in range(3)] == [2467269186, 2478794574, 4180953499]


def test_probabilities_are_parts_per_million():
    draws = Draws(Entropy(3))
    assert not any(draws.draw_bool(0) for _ in range(100))
    assert all(draws.draw_bool(1_000_000) for _ in range(100))
    assert 900 < sum(draws.draw_bool(100_000) for _ in range(10_000)) < 1_100


def test_a_deviation_never_goes_below_zero():
    assert build_uniform_distribution(5, 0) == Fixed(5)
    assert build_uniform_distribution(80, 60) == Uniform(20, 140)
    assert build_uniform_distribution(5, 8) == Uniform(0, 13)


@pytest.mark.parametrize("wrong", [Uniform(3, 2), Fixed(-1), Quantiles(10, 9), Quantiles(0, 5)])
def test_impossible_distributions_are_refused(wrong):
    with pytest.raises(AssertionError):
        sampler(wrong)
