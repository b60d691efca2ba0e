"""Loads the two sides of a comparison, and runs a scenario with many seeds.

The reference is a recording of a real swarm, or a bundle (a saved run, `.swrun`). The other side is
a bundle, a sweep's folder or a scenario file.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from simswarm.live.compare.history import History, Source
from simswarm.live.compare.recorded import BLUR, read_recording
from simswarm.live.compare.traced import USED_KINDS, read_trace
from simswarm.report.figure import read_csv
from simswarm.runner.executor import result_of
from simswarm.runner.faults import expand
from simswarm.runner.results.bundle import SUFFIX, Bundle
from simswarm.runner.results.result import Json
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play, require_swarm
from simswarm.scenario.grammar.durations import Fixed
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.scenario.loading.write import lock
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.errors import ScenarioError
from simswarm.worlds.sim.machine.images import entry_name

SEEDS = range(1, 101)
"""The default seeds."""
SEEDS_PER_JOB = 5


@dataclass(frozen=True)
class ComparedRun:
    """The run that is compared with the reference, and its scenario, to be run with more seeds."""

    name: str
    given: History | None
    """The history of a bundle's run. None for a scenario file or a sweep."""
    lock: str
    """The scenario with all defaults filled in."""
    seeds: Sequence[int]
    result: Json | None = None
    """The result of a bundle's run."""


def open_reference(path: Path) -> tuple[list[History], Json | None]:
    """Open a recording or a bundle, and return its runs, and the result if it is a bundle.

    Raises:
        ScenarioError: it is neither.
    """
    if path.suffix != SUFFIX:
        return read_recording(path), None
    bundle = Bundle(path)
    return [of_bundle(bundle)], bundle.result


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
    return ComparedRun(path.name, of_bundle(bundle), bundle.lock, SEEDS, bundle.result)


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
        ScenarioError: the bundle is damaged, or was edited.
    """
    if problem := bundle.integrity_problem:
        raise ScenarioError(f"{bundle.path} can't be used as evidence: {problem}; repeat the run")
    scenario = load_locked(bundle.lock)
    require_swarm(scenario)
    try:
        end = float(bundle.result["simulated_seconds"])
        history = read_trace(bundle.path.name, bundle.records(), end, scenario)
        source = source_of(bundle.result)
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        raise ScenarioError(
            f"{bundle.path}: can't be compared, a part is damaged ({error!r})"
        ) from None
    return history if source == "simulated" else replace(history, source=source, precision=BLUR)


def source_of(result: Json) -> Source:
    """Return the origin of the run that has this result."""
    if "live" not in result:
        return "simulated"
    return "docker" if result["live"].get("kind") == "docker" else "live"


def as_it_ran(scenario: Scenario, result: Json, histories: Iterable[History]) -> Scenario:
    """Return a scenario with the conditions of a real run, so that its simulation is comparable.

    Random faults are those of the run's seed. In hosts, nodes also gossip, the engine has the
    version that ran, and no image is pulled.

    Args:
        scenario: as it is written.
        result: the result of the real run.
        histories: real runs, which name the images of their tasks.
    """
    scenario = expand(scenario, int(result["seed"]))
    if result["live"].get("engine") == "none":
        return scenario
    engine = str(result["live"].get("engine_version") or scenario.cluster.engine)
    cluster = scenario.cluster.model_copy(update={"gossip": True, "engine": engine})
    used = [task.image for history in histories for task in history.tasks if task.image]
    used += [spec.task.container.image for stack in scenario.all_stacks for spec in stack.services]
    images = dict(scenario.images)
    for name in (*scenario.images, *used):
        entry = entry_name(name, images)
        image = images.get(entry, scenario.image(entry))
        if image.pull != "missing":
            images[entry] = image.model_copy(update={"pull": Fixed(0)})
    events = tuple(map(_without_pulls, scenario.events))
    return scenario.model_copy(update={"cluster": cluster, "images": images, "events": events})


def _without_pulls(event: Event) -> Event:
    action = event.action
    if not isinstance(action, actions.ChangeImages):
        return event
    images = {
        name: one if one.pull in (None, "missing") else one.model_copy(update={"pull": Fixed(0)})
        for name, one in action.images.items()
    }
    return event.model_copy(update={event.verb: action.model_copy(update={"root": images})})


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
    return [of_run(play(scenario, seed=seed)) for seed in seeds]


def of_run(run: Run) -> History:
    """Read the history of a simulated run."""
    decode = msgspec.json.Decoder().decode
    records = (decode(record.line()) for record in run.records if record.kind in USED_KINDS)
    end = float(run.result["simulated_seconds"])
    return read_trace(f"seed {run.seed}", records, end, run.scenario)
