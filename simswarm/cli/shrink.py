"""`simswarm shrink`: the smallest scenario that still fails as a run did.

Not here: what is tried (`hunt/shrinker.py`, `hunt/swarm/simplifications.py`).
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.bundles import open_bundle
from simswarm.cli.exits import OK, InvalidUsage, guarded
from simswarm.cli.state import put, put_json, say, state
from simswarm.files.userfiles import check_writable, refuse_inputs
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.hunt.target import Counterexample, OnText
    from simswarm.runner.results.bundle import Bundle
    from simswarm.scenario.model import Scenario

SHRUNK = Path(".simswarm/shrunk")


@guarded
def shrink(
    bundle: Annotated[str, typer.Argument(help="A bundle of a failed run; 'last': the newest.")],
    out: Annotated[Path | None, typer.Option(help="The file to write the scenario to.")] = None,
) -> None:
    """Shrink a failed run to a minimal scenario; print it and save it as YAML.

    Faults and events are left out until each one that remains is necessary; then nodes, services
    and settings get simpler. The same invariant or expectation still fails.
    """
    from simswarm.cli.counterexamples import header_comment, save_counterexample, saving, to_json
    from simswarm.cli.show import run_command
    from simswarm.runner.journal import short_id
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    if out is not None:
        # The bundle has a copy of the scenario, but not the user's comments and layout.
        if source := opened.meta.get("file"):
            refuse_inputs(out, inputs=[Path(str(source))])
        check_writable(out)
    # Bundles of different scenarios may have the same name, as those of two sweeps do.
    path = out or SHRUNK / f"{opened.path.stem}-{short_id({'scenario': opened.lock})}.yaml"
    scenario = load_locked(opened.lock)
    of_kind = _of_swarm if scenario.hunt is None else _of_hunt
    try:
        with saving(path) as save:
            found = of_kind(opened, scenario, save)
    except KeyboardInterrupt:
        if path.exists():
            say("", f"stopped: {path} is the smallest so far")
        raise
    text = header_comment(found, str(path)) + found.text
    saved = save_counterexample(found, path)
    say(f"fails: {found.invariant}", style="bold red")
    say(f"  {found.message}")
    for words, needed in zip(found.faults, found.necessary, strict=True):
        say(f"  {'necessary    ' if needed else 'not necessary'}  {words}")
    say(
        f"{found.original_count} faults and events at first, "
        f"{len(found.faults)} left, {plural(found.runs, 'run')}"
    )
    if state.format == "text":
        put(*text.splitlines())
    else:
        put_json({"verdict": "shrunk", **to_json(found, saved), "scenario": text})
    if saved is not None:
        say(f"again  {run_command(saved)}")
    elif out is not None:
        raise InvalidUsage(f"the scenario was printed, but not saved as {out}")
    raise typer.Exit(OK)


def _of_hunt(opened: Bundle, scenario: Scenario, on_text: OnText) -> Counterexample:
    from simswarm.hunt.planfile import finding_of
    from simswarm.hunt.target import smallest_of

    if _failed(opened):
        on_text(opened.lock, 0)
    found = smallest_of(finding_of(scenario), on_text)
    if found is None:
        raise _nothing(opened)
    return found


def _of_swarm(opened: Bundle, scenario: Scenario, on_text: OnText) -> Counterexample:
    from simswarm.hunt.swarm.failures import run_scenario
    from simswarm.hunt.swarm.target import smallest
    from simswarm.scenario.loading.write import written

    if _failed(opened):
        on_text(written(scenario), 0)
    outcome = run_scenario(scenario)
    if outcome.failure is None:
        raise _nothing(opened)
    return smallest(scenario, outcome, on_text)


def _failed(opened: Bundle) -> bool:
    """True if the bundle's run failed; its scenario is then saved first, in case of Ctrl-C."""
    return opened.result.get("verdict") == "fail"


def _nothing(opened: Bundle) -> InvalidUsage:
    before = opened.result.get("verdict")
    again = "it passed" if before == "pass" else f"it was '{before}', and nothing fails this time"
    return InvalidUsage(f"{opened.path}: {again}: there is nothing to make smaller")
