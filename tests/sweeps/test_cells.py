"""Cells, jobs and the journal: the order of rows never depends on interruptions."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.runner.results.journal import Journal, build_run_parameters
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.errors import FailedPrecondition, ScenarioError
from simswarm.sweeps.job import expand_grid, measure, split_runs
from simswarm.sweeps.sweep import plan

PARAMETERS = build_run_parameters(scenario="abc", cells=["all"])


def test_cells_are_every_combination_in_the_order_of_the_file():
    grid = {"cluster.managers": [3, 5], "cluster.network": ["lan", "wan"]}
    assert [cell.label for cell in expand_grid(grid)] == [
        "cluster.managers=3, cluster.network=lan",
        "cluster.managers=3, cluster.network=wan",
        "cluster.managers=5, cluster.network=lan",
        "cluster.managers=5, cluster.network=wan",
    ]
    assert [cell.label for cell in expand_grid({})] == ["all"]


@given(
    st.integers(1, 4),
    st.sets(st.integers(1, 30), min_size=1),
    st.sets(st.tuples(st.integers(0, 3), st.integers(1, 30))),
    st.integers(1, 7),
)
def test_jobs_cover_exactly_the_remaining_runs(count, seeds, done, size):
    left = [
        (cell, seed)
        for cell, chunk in split_runs(count, sorted(seeds), done, size)
        for seed in chunk
    ]
    assert len(left) == len(set(left))
    assert set(left) == {(cell, seed) for cell in range(count) for seed in seeds} - done


def test_a_stopped_sweep_continues_after_its_journal(tmp_path):
    journal = Journal(tmp_path)
    assert journal.open(PARAMETERS) == []
    journal.add([{"cell": 0, "seed": 1}, {"cell": 0, "seed": 2}])
    with journal.path.open("a") as file:
        file.write('{"cell": 0, "se')
    assert Journal(tmp_path).open(PARAMETERS) == [{"cell": 0, "seed": 1}, {"cell": 0, "seed": 2}]
    Journal(tmp_path).add([{"cell": 0, "seed": 3}])
    assert [row["seed"] for row in Journal(tmp_path).open(PARAMETERS)] == [1, 2, 3]


def test_a_journal_of_another_sweep_is_refused(tmp_path):
    Journal(tmp_path).open(PARAMETERS)
    with pytest.raises(FailedPrecondition, match="another scenario"):
        Journal(tmp_path).open(build_run_parameters(scenario="other", cells=["all"]))


RESULT = {
    "simulated_seconds": 120.0,
    "expectations": [
        {"name": "new leader", "kind": "leader_elected", "measured": 14.2},
        {"name": "work goes on", "kind": "converged", "measured": None, "waited": 95.0},
    ],
    "raft": {"term": 3, "leader_changes": [{"at": -4.0}, {"at": 14.2}]},
    "services": {},
}


def test_a_measure_is_an_expectation_by_name_or_kind_or_a_count():
    assert measure(RESULT, "new leader") == (14.2, None)
    assert measure(RESULT, "leader_elected") == (14.2, None)
    assert measure(RESULT, "converged") == (None, 95.0)
    assert measure(RESULT, "leader_changes") == (1.0, None)
    with pytest.raises(ScenarioError, match="unknown measure 'speed'"):
        measure(RESULT, "speed")


def test_a_grid_needs_no_expectation_of_convergence():
    text = "simswarm: 1\nname: a\nexpect: [{leader_elected: {within: 30s}}]\n"
    with_grid = load_scenario(text + "sweep: {grid: {cluster.workers: [1, 2]}}\n")
    assert plan(with_grid).measures == plan(load_scenario(text)).measures == ("leader_elected",)
