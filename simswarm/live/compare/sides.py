"""Read the histories of real and simulated runs, and adapt a scenario to a real run."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from simswarm.live.compare.history import History, Source
from simswarm.live.compare.tolerances import TIME_PRECISION
from simswarm.live.compare.traced import read_trace
from simswarm.runner.faults import expand
from simswarm.runner.results.bundle import Bundle
from simswarm.runner.results.run import Run
from simswarm.runner.support import require_supported_scenario
from simswarm.scenario.grammar.durations import Fixed
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.json_types import JsonObject
from simswarm.worlds.sim.machine.images import find_matching_image_name


def read_bundle_history(bundle: Bundle) -> History:
    """Read the history of the run in a bundle.

    Raises:
        ScenarioError: the bundle is damaged, or was edited.
    """
    if problem := bundle.integrity_problem:
        raise ScenarioError(f"{bundle.path} can't be used as evidence: {problem}; repeat the run")
    scenario = bundle.load_scenario()
    require_supported_scenario(scenario)
    try:
        end = float(bundle.result["simulated_seconds"])
        history = read_trace(bundle.path.name, bundle.trace(), end, scenario)
        source = get_run_kind(bundle.result)
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        raise ScenarioError(
            f"{bundle.path}: can't be compared, the bundle is damaged ({error!r})"
        ) from None
    return (
        history
        if source == "simulated"
        else replace(history, source=source, precision=TIME_PRECISION)
    )


def get_run_kind(result: JsonObject) -> Source:
    """Return the kind of run that produced a result: simulated, live or docker."""
    if "live" not in result:
        return "simulated"
    return "docker" if result["live"].get("kind") == "docker" else "live"


def adapt_scenario_to_real_run(
    scenario: Scenario, result: JsonObject, histories: Iterable[History]
) -> Scenario:
    """Return a copy of a scenario with its settings adjusted to match a real run.

    This makes a simulation of the scenario comparable with that run.

    Random faults are those of the run's seed. In hosts, nodes also gossip, the engine has the
    version that ran, and no image is pulled.

    Args:
        scenario: the scenario as the user wrote it.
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
        entry = find_matching_image_name(name, images)
        image = images.get(entry, scenario.image(entry))
        if image.pull != "missing":
            images[entry] = image.model_copy(update={"pull": Fixed(0)})
    events = tuple(map(_zero_pull_times, scenario.events))
    return scenario.model_copy(update={"cluster": cluster, "images": images, "events": events})


def _zero_pull_times(event: Event) -> Event:
    action = event.action
    if not isinstance(action, actions.ChangeImages):
        return event
    images = {
        name: change
        if change.pull in (None, "missing")
        else change.model_copy(update={"pull": Fixed(0)})
        for name, change in action.images.items()
    }
    return event.model_copy(update={event.verb: action.model_copy(update={"root": images})})


def read_run_history(run: Run) -> History:
    """Read the history of a simulated run."""
    end = float(run.result["simulated_seconds"])
    return read_trace(f"seed {run.seed}", run._records, end, run.scenario)
