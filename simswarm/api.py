"""`simswarm.run`: runs any scenario file, a whole swarm's or a hunt's.

    run(source) ──> Scenario ── has it `hunt`? ──> managers alone (`result.py`)
                             └───────────────────> the whole swarm (`runner/runner.py`)

Invariant: nothing of the hunter is imported for a whole swarm's run, but for a planted bug.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from simswarm.files.problems import errors_at
from simswarm.hunt.planting import bug_of
from simswarm.runner.results.run import Run
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import Span, duration_argument


def run(
    source: str | Path | Scenario,
    seed: int | None = None,
    set: Mapping[str, Any] | None = None,
    *,
    until: Span | None = None,
    shares_objects: bool = True,
) -> Run:
    """Run a scenario once.

    Args:
        source: A file, the name of a shipped scenario, the text of a scenario (more than one
            line), or one that was read already.
        seed: Instead of the scenario's own.
        set: Values to put in place of the file's, by path: `{"cluster.managers": 5}`.
        until: Where to end, instead of the scenario's own end; a hunt ends by itself.
        shares_objects: Let the nodes of a large swarm share equal objects, to save memory.

    Raises:
        ScenarioError: the scenario is wrong; with every error there is.
    """
    scenario = scenario_of(source, set)
    end = None if until is None else duration_argument(until)
    if scenario.hunt is None:
        with bug_of(scenario):
            done = play(
                scenario,
                seed=seed,
                until=end,
                views=True,
                planted=scenario.x_mutant,
                shares_objects=shares_objects,
            )
        done.check_recorded_digest()
    elif end is None:
        from simswarm.hunt.result import perform

        done = perform(scenario, seed)
    else:
        raise ScenarioError("a hunt ends by itself: x-hunt.fault_phase says how long faults last")
    if _is_file(source) and not set and until is None:
        done.command = f"simswarm run {shlex.quote(str(source))} --seed {done.seed}"
    return done


def scenario_of(source: str | Path | Scenario, set: Mapping[str, Any] | None) -> Scenario:
    """Return the scenario that the arguments of `run` describe."""
    if isinstance(source, Scenario):
        if set:
            raise ScenarioError("this scenario is loaded already: give `set` to load_scenario")
        return source
    found = find_scenario(str(source)) if _is_file(source) else source
    with errors_at("the argument 'set'"):
        return load_scenario(found, set, runnable=True)


def _is_file(source: str | Path | Scenario) -> bool:
    return "\n" not in source if isinstance(source, str) else not isinstance(source, Scenario)
