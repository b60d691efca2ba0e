"""`simswarm demo`: run a shipped scenario, for new users."""

from __future__ import annotations

from itertools import groupby
from pathlib import Path
from typing import Annotated

import typer

from simswarm.cli.exits import VERDICTS, InvalidUsage, guarded
from simswarm.cli.run import PREDICT, Stopped, perform, report
from simswarm.cli.state import put_detail, put_result, put_text


@guarded
def demo(
    name: Annotated[str | None, typer.Argument(help="The scenario; see --list.")] = None,
    list: Annotated[bool, typer.Option("--list", help="List the shipped scenarios.")] = False,
    seed: Annotated[int | None, typer.Option(min=0)] = None,
    predict: PREDICT = False,
) -> None:
    """Run a shipped scenario and tell its story."""
    from simswarm.scenario.loading.load import load_scenario
    from simswarm.scenario.shipped import DEMO, shipped_scenarios

    shipped = shipped_scenarios()
    if list:
        _list(shipped)
        return
    chosen = name or DEMO
    if chosen not in shipped:
        raise InvalidUsage(f"there is no demo '{chosen}'; there are: {', '.join(shipped)}")
    scenario = load_scenario(shipped[chosen], runnable=True)
    try:
        done = perform(scenario, seed, None, predict=predict)
    except Stopped as stopped:
        report(stopped.run, [chosen], None, {})
        raise
    report(done, [chosen], None, {}, predict=predict)
    put_detail(f"  try it    simswarm run {chosen} --set cluster.managers=5 --seed 2", wrap=False)
    others = [other for other in shipped if other != chosen]
    if others:
        put_detail(
            f"  more      simswarm demo {others[0]}    (all: simswarm demo --list)", wrap=False
        )
    raise typer.Exit(VERDICTS[done.verdict])


def _list(shipped: dict[str, Path]) -> None:
    """Print the scenarios by folder, each with its question or else its title."""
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
    put_result(titles, lambda: put_text(*"\n\n".join(groups).splitlines()))
