"""A sweep simulates only one failed run of each cell again, to save its bundle."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from simswarm.scenario.loading.load import load_scenario
from simswarm.sweeps.sweep import Sweep, plan

FAILING = """
simswarm: 1
cluster: {managers: 1, workers: 0}
until: 1s
expect: [at_end: raft.term > 99]
sweep: {grid: {cluster.workers: [0, 1]}}
"""
FIRST_FAILURES = ["cell0-seed1.swrun", "cell1-seed1.swrun"]


def sweep_and_list_bundles(folder: Path, seeds: list[int]) -> dict[str, int]:
    """Run or resume the sweep, and return the modification time of each bundle, by name."""
    with ThreadPoolExecutor(1) as pool:
        sweep = Sweep(plan(load_scenario(FAILING), seeds), folder)
        sweep.run(pool, 1)
        sweep.save_first_failures()
    return {path.name: path.stat().st_mtime_ns for path in (folder / "failures").iterdir()}


def test_each_cell_gets_one_bundle_even_if_the_sweep_is_resumed(tmp_path):
    bundles = sweep_and_list_bundles(tmp_path, [1, 2])
    assert sorted(bundles) == FIRST_FAILURES
    assert sweep_and_list_bundles(tmp_path, [1, 2, 3]) == bundles


def test_a_resumed_sweep_saves_the_bundles_that_an_interruption_prevented(tmp_path):
    for name in sweep_and_list_bundles(tmp_path, [1]):
        (tmp_path / "failures" / name).unlink()
    assert sorted(sweep_and_list_bundles(tmp_path, [1, 2])) == FIRST_FAILURES
