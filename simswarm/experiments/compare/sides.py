"""Loads the two sides of a comparison, and runs a scenario with many seeds.

The reference is a recording of a real swarm, or a bundle (a saved run, `.swrun`). The other side is
a bundle, a sweep's folder or a scenario file.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import Executor
from dataclasses import dataclass
from pathlib import Path

import msgspec

from simswarm.experiments.compare.history import History
from simswarm.experiments.compare.recorded import read_recording
from simswarm.experiments.compare.traced import USED_KINDS, read_trace
from simswarm.experiments.executor import result_of
from simswarm.report.figure import read_csv
from simswarm.runner.results.bundle import SUFFIX, Bundle
from simswarm.runner.runner import play, require_swarm
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.errors import ScenarioError

SEEDS = range(1, 101)
"""The default seeds."""
SEEDS_PER_JOB = 5


@dataclass(frozen=True)
class ComparedRun:
    """The run that is compared with the reference, and its scenario, to be run with more seeds."""

    name: str
    given: History | None
    """The history of a bundle's run. None for a scenario file or a sweep."""
    lock: str | None
    """The scenario with all defaults filled in. None for a live run, which has no seeds."""
    seeds: Sequence[int]


def open_reference(path: Path) -> list[History]:
    """Open the reference: a recording, or the bundle of a run.

    Raises:
        ScenarioError: it is neither.
    """
    return [of_bundle(Bundle(path))] if path.suffix == SUFFIX else read_recording(path)


def open_compared(path: Path) -> ComparedRun:
    """Open the run, sweep or scenario that is compared with the reference.

    Raises:
        ScenarioError: it is not a bundle, sweep or scenario.
    """
    if path.is_dir():
        return _sweep(path)
    if path.suffix in (".yaml", ".yml"):
        scenario = load_scenario(path, runnable=True)
        require_swarm(scenario)
        return ComparedRun(scenario.name, None, lock(scenario), SEEDS)
    bundle = Bundle(path)
    is_live = "live" in bundle.result
    return ComparedRun(path.name, of_bundle(bundle), None if is_live else bundle.lock, SEEDS)


def _sweep(folder: Path) -> ComparedRun:
    locked, runs = folder / "scenario.lock.yaml", folder / "runs.csv"
    if not locked.exists() or not runs.exists():
        raise ScenarioError(f"{folder}: no sweep (or an unfinished one: let it finish)")
    rows = read_csv(runs)
    if len({row["cell"] for row in rows}) > 1:
        raise ScenarioError(f"{folder}: a sweep of several cells; one is compared at a time")
    seeds = tuple(int(row["seed"]) for row in rows)
    return ComparedRun(folder.name, None, read_text(locked)[0], seeds)


def of_bundle(bundle: Bundle) -> History:
    """Read the history of the run in a bundle.

    Raises:
        ScenarioError: the bundle is damaged.
    """
    scenario = load_locked(bundle.lock)
    require_swarm(scenario)
    try:
        end = float(bundle.result["simulated_seconds"])
        return read_trace(bundle.path.name, bundle.records(), end, scenario)
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        raise ScenarioError(
            f"{bundle.path}: can't be compared, a part is damaged ({error!r})"
        ) from None


def sample(lock: str, seeds: Sequence[int], pool: Executor) -> list[History]:
    """Run a scenario once per seed, and return the histories in the order of the seeds.

    Args:
        lock: the scenario with all defaults filled in.
        seeds: the seeds.
        pool: runs the jobs.
    """
    chunks = [seeds[at : at + SEEDS_PER_JOB] for at in range(0, len(seeds), SEEDS_PER_JOB)]
    jobs = [pool.submit(run_seeds, lock, chunk) for chunk in chunks]
    return [history for job in jobs for history in result_of(job)]


def run_seeds(lock: str, seeds: Sequence[int]) -> list[History]:
    """Run a scenario once per seed, as one job of the pool."""
    scenario = load_locked(lock)
    return [_play(scenario, seed) for seed in seeds]


def _play(scenario: Scenario, seed: int) -> History:
    run = play(scenario, seed=seed)
    decode = msgspec.json.Decoder().decode
    records = (decode(record.line()) for record in run.records if record.kind in USED_KINDS)
    end = float(run.result["simulated_seconds"])
    return read_trace(f"seed {seed}", records, end, scenario)
