"""`simswarm plan`: what a change of a stack would do, before it is done."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import FAILED, OK, guarded
from simswarm.cli.progress import settling
from simswarm.cli.state import put, put_result, put_text
from simswarm.cli.variables import CLIENT, ENV, ENV_FILE, variable_settings, variables

if TYPE_CHECKING:
    from simswarm.analysis.plan.stack_plan import ServicePlan, StackPlan

MAX_TASKS_SHOWN = 12
"""The maximum number of tasks that are named in order."""
_AVAILABLE = (
    "available means healthy and listening; that an image listens 2 s after its start is a guess "
    "(--on SCENARIO with images.IMAGE.listen sets it)"
)


@guarded
def plan(
    old: Annotated[Path, typer.Argument(help="The stack file that is deployed now.")],
    new: Annotated[Path, typer.Argument(help="The stack file to deploy.")],
    name: Annotated[
        str | None,
        typer.Option(help="The stack's name, if a file names an object of it: shop for shop_data."),
    ] = None,
    prune: Annotated[
        bool, typer.Option("--prune", help="Remove services that the new stack lacks.")
    ] = False,
    on: Annotated[
        str | None, typer.Option(help="A scenario whose cluster and images to use.")
    ] = None,
    seed: Annotated[
        int, typer.Option(help="Seed of all random choices, such as the order of tasks.")
    ] = 1,
    env: ENV = None,
    env_file: ENV_FILE = None,
    old_env: Annotated[
        list[str] | None,
        typer.Option("--old-env", help="NAME=VALUE: a variable that OLD was deployed with."),
    ] = None,
    client: CLIENT = None,
) -> None:
    """Say which tasks restart, in what order, how long it takes and how few are left meanwhile.

    OLD and NEW may each be several files, which are merged: base.yml,production.yml.
    External networks, secrets and configs are taken to be there.
    """
    from simswarm.analysis.plan.stack_plan import plan_change
    from simswarm.scenario.loading.load import load_for_plan
    from simswarm.scenario.shipped import find_scenario

    given, before = variables(env, env_file), variables(old_env, None)
    where = (
        None if on is None else load_for_plan(find_scenario(on), variable_settings(env, env_file))
    )
    with settling() as progress:
        found = plan_change(
            _files(old),
            _files(new),
            name=name,
            prune=prune,
            on=where,
            seed=seed,
            env=given,
            old_env=before,
            client=client,
            progress=progress,
        )
    put_result(asdict(found), lambda: _show(found))
    raise typer.Exit(FAILED if found.failed or found.unsettled else OK)


def _files(argument: Path) -> list[Path]:
    """Split an argument at commas, as docker splits the value of `-c`."""
    return [argument] if argument.exists() else list(map(Path, str(argument).split(",")))


def _show(found: StackPlan) -> None:
    from simswarm.scenario.guesses import guess_lines

    width = max((len(service.name) for service in found.services), default=0)
    for service in found.services:
        if found.failed and _is_untouched(service):
            continue  # the deploy didn't get as far as this
        put_text(f"  {service.name:<{width}}  {_summary(service)}")
        if service.restarts and service.what != "unchanged":
            put_text(f"  {'':<{width}}  {_restart_order(service)}")
    for warning in found.data_left_behind:
        put_text(f"data stays behind: {warning}")
    if any(service.replaced and service.restarts for service in found.services):
        put_text(_AVAILABLE)
    if found.assumed:
        put_text(f"taken to be there: {', '.join(found.assumed)}")
    if found.assumed_labels:
        put_text(f"assumed nodes (--on SCENARIO names yours): {'; '.join(found.assumed_labels)}")
    for line in guess_lines(found.assumed_settings):
        put_text(f"assumed: {line}")
    if found.failed:
        put_text(f"the new stack can't be deployed: {found.failed}")
        return
    put("")
    if found.unsettled:
        put_text(f"it does not settle: {found.unsettled}")
        put_text(f"simulated on {found.cluster}; --on SCENARIO sets their number and size")
    else:
        put_text(
            f"finished after {found.took:.0f} s, simulated on {found.cluster} (seed {found.seed})"
        )


def _is_untouched(service: ServicePlan) -> bool:
    return service.what in ("unchanged", "left") and not service.restarts


def _summary(service: ServicePlan) -> str:
    count = _tasks(len(service.restarts))
    match service.what:
        case "remove":
            return f"removed: {_tasks(service.before)} stopped"
        case "left":
            return "not in the new stack, and left running (--prune removes it)"
        case "unchanged" if _is_untouched(service):
            return "nothing changes"
        case "create":
            return f"new: {count} after {service.took:.0f} s"
    if service.is_job:
        return f"the job runs again: {count}"
    if not service.restarts and not service.replaced:
        if service.update in ("", "update completed"):
            return "changed, but nothing restarts"
        return f"no new task runs: {service.update}"
    status = f", {service.update}" if service.update else ""
    changed = f"{count} started, {service.replaced} stopped in {service.took:.0f} s"
    return f"{changed}; {_lowest_availability(service)}{status}"


def _lowest_availability(service: ServicePlan) -> str:
    """Say how few containers are available meanwhile, and for how long."""
    if service.lowest >= service.before:
        return f"never fewer than {service.before} available"
    low = f"down to {service.lowest} of {service.before} available"
    is_short = service.lowest < service.after
    digits = 1 if service.lowest_for < 10 else 0
    return f"{low} for {service.lowest_for:.{digits}f} s" if is_short else low


def _restart_order(service: ServicePlan) -> str:
    shown = [
        f"{service.name}.{where} +{after:.0f}s"
        for after, where in service.restarts[:MAX_TASKS_SHOWN]
    ]
    more = len(service.restarts) - len(shown)
    return "  ".join([*shown, f"and {more} more"] if more else shown)


def _tasks(count: int) -> str:
    return "1 task" if count == 1 else f"{count} tasks"
