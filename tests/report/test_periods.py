"""The periods of a run's expectations are merged onto one time axis."""

from itertools import pairwise

from hypothesis import given
from hypothesis import strategies as st

from simswarm.report.phases import Phase, merge_periods


@st.composite
def expectations(draw):
    bounds = sorted(draw(st.sets(st.integers(0, 12))))
    keys = st.sampled_from(["election", "pull", "other"])
    return {"periods": [[draw(keys), start, end] for start, end in pairwise(bounds)]}


@given(st.lists(expectations(), max_size=3))
def test_each_moment_has_the_lowest_phase_of_the_expectations_that_measure_it(entries):
    merged = merge_periods(entries)
    periods = [period for entry in entries for period in entry["periods"]]
    for t in range(12):
        phases = sorted(Phase[key.upper()] for key, start, end in periods if start <= t < end)
        assert [span.phase for span in merged if span.start <= t < span.end] == phases[:1]
    for before, after in pairwise(merged):
        assert before.end < after.start or before.phase is not after.phase
