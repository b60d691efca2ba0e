"""`simswarm.run`: runs any scenario file, a whole swarm's or a hunt's.

    run(source) ── has it `x-hunt`? ──> managers alone (`result.py`)
                └──────────────────────> the whole swarm (`runner/runner.py`)

Invariant: nothing of the hunter is imported for a whole swarm's run, but for a planted bug.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

from simswarm.base.errors import ScenarioError
from simswarm.base.time import Span
from simswarm.runner import runner
from simswarm.runner.results.run import Run
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.model import Scenario
from simswarm.scenario.shipped import find_scenario
from simswarm.scenario.text.errors import ScenarioErrors
from simswarm.scenario.text.files import read_text
from simswarm.scenario.text.positions import Document

if TYPE_CHECKING:
    from simswarm.hunt.result import HuntRun

KEY = "x-hunt"


def is_hunt(source: str | Path) -> bool:
    """Return True if a file or text is a scenario written by a hunt; False if it can't be read."""
    try:
        text, file = read_text(source)
        data = Document(text, file).data if KEY in text else None
    except ScenarioErrors:
        return False
    return isinstance(data, dict) and isinstance(data.get(KEY), dict)


def run(
    source: str | Path | Scenario,
    seed: int | None = None,
    set: Mapping[str, Any] | None = None,
    *,
    until: Span | None = None,
) -> Run:
    """Run a scenario once.

    Args:
        source: A file, the name of a shipped scenario, the text of a scenario (more than one
            line), or one that was read already.
        seed: Instead of the scenario's own.
        set: Values to put in place of the file's, by path: `{"cluster.managers": 5}`.
        until: Where to end, instead of the scenario's own end; a hunt ends by itself.

    Raises:
        ScenarioError: the scenario is wrong; with every error there is.
    """
    file = ""
    if not isinstance(source, Scenario):
        found: str | Path = source
        if not (isinstance(source, str) and "\n" in source):
            file = str(source)
            found = find_scenario(file)
        if is_hunt(found):
            if until is not None:
                raise ScenarioError(
                    "a hunt ends by itself: x-hunt.fault_phase says how long faults last"
                )
            return run_hunt(found, seed, set)
        source = load_scenario(found, set, runnable=True)
    with bug_of(source):
        done = runner.run(source, seed, until=until)
    if file and not set and until is None:
        done.command = f"simswarm run {shlex.quote(file)} --seed {done.seed}"
    return done


def bug_of(scenario: Scenario) -> AbstractContextManager[None]:
    """Return a context in which the scenario's `x-mutant` is planted, if it has one."""
    if scenario.x_mutant is None:
        return nullcontext()
    from simswarm.hunt.mutants import planted

    return planted(scenario.x_mutant)


def run_hunt(
    source: str | Path, seed: int | None = None, set: Mapping[str, Any] | None = None
) -> HuntRun:
    """Play a hunt's scenario.

    Raises:
        ScenarioErrors: it is wrong; with every error there is.
    """
    from simswarm.hunt.planfile import read
    from simswarm.hunt.result import perform

    settings = dict(set or {})
    if seed is not None:
        settings["seed"] = seed
    return perform(read(source, settings))
