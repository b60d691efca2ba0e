"""The error figures of `results/validation.md`, and the measurements that they come from."""

import re
from dataclasses import replace
from math import inf

import msgspec
import pytest

from tests.live.validate.fabricated import posing, saved
from tests.paths import ROOT
from tools.validation.__main__ import find_deviation_from_plan
from tools.validation.measurements import PUBLISHED, read_measurements
from tools.validation.page import GROUPS, draw_times, format_page
from tools.validation.plan import SCENARIOS
from tools.validation.record import add_results
from tools.validation.scoring import Accuracy, Comparison, compare, compute_accuracy, simulate

TEN_SECONDS = Comparison("drain", "converged", "s", p10=8, median=10, p90=12, real=(8, 12.5, 20))


def test_errors_are_distances_from_the_simulated_median_without_a_tolerance():
    assert compute_accuracy([TEN_SECONDS]) == Accuracy(
        count=3, inside=1, median_error=2.5, median_relative_error=0.25, max_error=10
    )


def test_a_missing_real_value_counts_as_the_worst_miss():
    accuracy = compute_accuracy([replace(TEN_SECONDS, real=(10, None, None))])
    assert (accuracy.count, accuracy.inside, accuracy.median_error) == (3, 1, inf)


def test_the_page_separates_the_timers_from_the_machine_and_counts_the_margin():
    crash = replace(TEN_SECONDS, scenario="worker-crash", real=(9, 15.2, 15.3))
    requests = replace(crash, unit="requests")
    page = format_page([TEN_SECONDS, crash, requests], read_measurements(PUBLISHED), "A test")
    assert "crashes, freezes and partitions | 1 of 3 | 2 | 5.2 s |" in page
    assert "drains and scaling | 1 of 3 | 2 | 2.5 s |" in page
    assert "4 of the 6 real times stayed within this margin" in page
    assert page.count("| overloaded |") == 6


def test_every_scenario_belongs_to_one_group():
    assert sorted(name for group in GROUPS.values() for name in group) == sorted(SCENARIOS)


def test_only_the_complete_series_of_unchanged_scenarios_is_scored():
    first, *others = read_measurements(PUBLISHED)
    assert find_deviation_from_plan([first, *others]) is None
    assert "planned runs" in find_deviation_from_plan(others)
    assert "planned runs" in find_deviation_from_plan([others[0], *others])
    edited = msgspec.structs.replace(first, scenario_digest="0")
    assert "has changed" in find_deviation_from_plan([edited, *others])


def test_a_lost_run_is_saved_with_its_reason_and_without_values(tmp_path):
    attempt = read_measurements(PUBLISHED)[0]
    run = saved(posing(), tmp_path / "a.swrun")
    assert add_results(attempt, run).values.keys() == {"noticed", "replaced"}
    lost = add_results(attempt, replace(run, lost="dockerd exited"))
    assert (lost.values, lost.problems[0]) == ({}, "noticed: dockerd exited")


@pytest.mark.slow
def test_a_scenario_is_scored_without_docker_and_counts_stay_out_of_the_times():
    runs = read_measurements(PUBLISHED)
    comparisons = list(compare("worker-crash", simulate("worker-crash", seeds=5), runs))
    assert all(0 < quantity.p10 < quantity.p90 < inf for quantity in comparisons)
    page = format_page(comparisons, runs, "Written by a test")
    assert "gave 10 measured durations" in page
    assert all(run.started in page for run in runs)
    *points, _diagonal = draw_times(comparisons).axes[0].lines
    assert [tuple(line.get_xdata()) for line in points] == [time.real for time in comparisons[:2]]


def test_the_readme_quotes_the_figures_of_the_page():
    page = PUBLISHED.with_suffix(".md").read_text()
    seconds, percent = re.search(r"median error is (\S+) s, or (\d+)%", page).groups()
    timers, machine = re.findall(r"^\| [^|]*: [^|]*\| (\d+ of \d+) \|", page, re.MULTILINE)
    text = " ".join((ROOT / "README.md").read_text(encoding="utf-8").split())
    assert f"{seconds} s ({percent} %)" in text
    assert re.search(rf"{timers} durations that Swarm's[^.]* {machine} that the machine", text)
    (largest,) = re.findall(r"The largest is at least (\d+)", page)
    assert f"the largest at least {largest} s" in text
