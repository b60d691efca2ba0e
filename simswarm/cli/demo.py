"""`simswarm demo`: runs a built-in example scenario."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path
from typing import Annotated

import typer

from simswarm.cli.exits import VERDICTS, InvalidUsage, handle_errors
from simswarm.cli.options import PREDICT, SEED
from simswarm.cli.running import RunStoppedEarly, run_with_progress, save_and_report_run
from simswarm.cli.show import print_header
from simswarm.cli.state import print_result, print_text


@handle_errors
def demo(
    name: Annotated[
        str | None,
        typer.Argument(metavar="NAME", help="The name of a built-in scenario; see --list."),
    ] = None,
    list: Annotated[bool, typer.Option("--list", help="List the built-in scenarios.")] = False,
    seed: SEED = None,
    predict: PREDICT = False,
) -> None:
    """Run a built-in example scenario.

    Example:
        simswarm demo --list
        simswarm demo leader-crash --predict
    """
    from simswarm.files.problems import did_you_mean
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import DEMO, list_shipped_scenarios

    shipped = list_shipped_scenarios()
    if list:
        _print_scenarios(shipped)
        return
    chosen = name or DEMO
    if chosen not in shipped:
        problem = f"unknown demo '{chosen}'; expected one of: {', '.join(shipped)}"
        hint = did_you_mean(chosen, shipped)
        raise InvalidUsage(f"{hint} ({problem})" if hint else problem)
    scenario = load_scenario(shipped[chosen], runnable=True)
    print_header(scenario, scenario.seed if seed is None else seed, predict=predict)
    try:
        finished_run = run_with_progress(scenario, seed, None)
    except RunStoppedEarly as stopped:
        save_and_report_run(stopped.run, [chosen], None, {})
        raise
    suggestion = None
    if variation := suggest_variation(shipped[chosen]):
        suggestion = f"  try it    simswarm run {chosen} {' '.join(variation)}"
    save_and_report_run(finished_run, [chosen], None, {}, predict=predict, suggestion=suggestion)
    raise typer.Exit(VERDICTS[finished_run.verdict])


def suggest_variation(path: Path) -> tuple[str, ...]:
    """Return options of `simswarm run` with which a demo still works, if any are known.

    Many demos depend on the size of their cluster, and some incidents occur only with certain
    seeds. So the only suggestion is another seed for a lesson.
    """
    return ("--seed", "2") if path.parent.name == "teaching" else ()


def _print_scenarios(shipped: dict[str, Path]) -> None:
    """Print the built-in scenarios, grouped by directory.

    Each is shown with its `question` field or, if it has none, its title.
    """
    from simswarm.scenario.loading.load import load_scenario

    scenarios = {name: load_scenario(path) for name, path in shipped.items()}
    width = max(map(len, shipped))
    groups = []
    for folder, names in groupby(shipped, lambda name: shipped[name].parent.name):
        rows = [
            f"  {name:<{width}}  {scenarios[name].question or scenarios[name].title}"
            for name in names
        ]
        groups.append("\n".join([folder, *rows]))
    titles = {name: scenario.title for name, scenario in scenarios.items()}
    print_result(titles, lambda: print_text(*"\n\n".join(groups).splitlines()))
