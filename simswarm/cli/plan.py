"""`simswarm plan`: previews the effects of a stack update."""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import FAILED, OK, handle_errors
from simswarm.cli.progress import show_convergence_progress
from simswarm.cli.state import print_result, print_text, put
from simswarm.cli.variables import (
    CLIENT,
    ENV,
    ENV_FILE,
    build_variable_overrides,
    parse_variable_options,
    warn_of_unused_variables,
)

if TYPE_CHECKING:
    from simswarm.analysis.plan.stack_plan import ServicePlan, StackPlan

MAX_TASKS_SHOWN = 12
"""The maximum number of tasks that are listed in the restart order of a service."""
_AVAILABILITY_NOTE = (
    "available means healthy and listening; containers are assumed to listen 2 s after they start "
    "(set images.IMAGE.listen in --on SCENARIO to change this)"
)
_DEPENDS_ON_NODES = (
    "depends on your nodes: its tasks may run only where the new constraints match, and none "
    "runs if no node matches"
)

OLD = Annotated[
    Path, typer.Argument(metavar="OLD", help="The stack file that is currently deployed.")
]

NEW = Annotated[Path, typer.Argument(metavar="NEW", help="The stack file to deploy.")]

NAME = Annotated[
    str | None,
    typer.Option(
        "--name",
        metavar="NAME",
        help="The stack's name. Needed if a file refers to an object by its full name, such "
        "as shop_data.",
    ),
]

PRUNE = Annotated[
    bool, typer.Option("--prune", help="Remove services that are missing from the new stack.")
]

ON = Annotated[
    str | None,
    typer.Option(
        metavar="SCENARIO", help="Use the cluster and the images that this scenario describes."
    ),
]

SEED = Annotated[
    int,
    typer.Option(
        min=0, metavar="N", help="The seed for all random choices, such as the order of tasks."
    ),
]

OLD_ENV = Annotated[
    list[str] | None,
    typer.Option(
        "--old-env",
        metavar="NAME=VALUE",
        help="Set a variable to the value that OLD was deployed with. Repeatable.",
    ),
]


@handle_errors
def plan(
    old: OLD,
    new: NEW,
    name: NAME = None,
    prune: PRUNE = False,
    on: ON = None,
    seed: SEED = 1,
    env: ENV = None,
    env_file: ENV_FILE = None,
    old_env: OLD_ENV = None,
    client: CLIENT = None,
) -> None:
    """Preview a stack update: restarts, duration and availability.

    Shows which tasks restart and in what order, how long the update takes, and the lowest number of
    available replicas. OLD and NEW may each list several files, which are merged:
    base.yml,production.yml. External networks, secrets and configs are assumed to exist. Take OLD
    from a full checkout, such as a Git worktree, so that it reads its own config files.

    Example:
        simswarm plan ../base/stack.yml stack.yml --prune
    """
    from simswarm.analysis.plan.stack_plan import plan_change
    from simswarm.scenario.loading.load import load_for_plan
    from simswarm.scenario.shipped import find_scenario

    new_variables, old_variables = (
        parse_variable_options(env, env_file),
        parse_variable_options(old_env, None),
    )
    scenario = (
        None
        if on is None
        else load_for_plan(find_scenario(on), build_variable_overrides(env, env_file))
    )
    with show_convergence_progress() as progress:
        stack_plan = plan_change(
            _split_paths(old),
            _split_paths(new),
            name=name,
            prune=prune,
            on=scenario,
            seed=seed,
            env=new_variables,
            old_env=old_variables,
            client=client,
            progress=progress,
        )
    warn_of_unused_variables("--env", env, stack_plan.unused_variables)
    warn_of_unused_variables("--old-env", old_env, stack_plan.unused_old_variables)
    print_result(asdict(stack_plan), lambda: _print_plan(stack_plan))
    raise typer.Exit(FAILED if stack_plan.failed or stack_plan.unsettled else OK)


def _split_paths(argument: Path) -> list[Path]:
    """Split an argument at commas, as docker splits the value of `-c`."""
    return [argument] if argument.exists() else list(map(Path, str(argument).split(",")))


def _print_plan(stack_plan: StackPlan) -> None:
    from simswarm.scenario.assumptions import merge_assumption_lines

    width = max((len(service.name) for service in stack_plan.services), default=0)
    for service in stack_plan.services:
        if stack_plan.failed and _is_service_unchanged(service):
            continue  # the deploy didn't get as far as this
        summary = _summarize_service(service)
        if service.depends_on_nodes and not _is_service_unchanged(service):
            print_text(f"  {service.name:<{width}}  {_DEPENDS_ON_NODES}")
            if service.restarts or service.replaced:
                print_text(f"  {'':<{width}}  on the assumed nodes: {summary}")
        else:
            print_text(f"  {service.name:<{width}}  {summary}")
        if service.restarts and service.what != "unchanged":
            print_text(f"  {'':<{width}}  {_format_restart_order(service)}")
    for warning in stack_plan.data_left_behind:
        print_text(f"data left behind: {warning}")
    for caveat in stack_plan.caveats:
        print_text(f"caution: {caveat}")
    if any(service.replaced and service.restarts for service in stack_plan.services):
        print_text(_AVAILABILITY_NOTE)
    if stack_plan.assumed:
        print_text(f"assumed to exist: {', '.join(stack_plan.assumed)}")
    if stack_plan.assumed_labels:
        print_text(
            "assumed nodes (describe yours with --on SCENARIO): "
            f"{'; '.join(stack_plan.assumed_labels)}"
        )
    for line in merge_assumption_lines(stack_plan.assumed_settings):
        print_text(f"assumed: {line}")
    if stack_plan.failed:
        print_text(f"the new stack can't be deployed: {stack_plan.failed}")
        return
    put("")
    if stack_plan.unsettled:
        print_text(f"the stack does not converge: {stack_plan.unsettled}")
        print_text(f"simulated on {stack_plan.cluster}; use --on SCENARIO to change the nodes")
    else:
        print_text(
            f"finished after {stack_plan.took:.0f} s, "
            f"simulated on {stack_plan.cluster} (seed {stack_plan.seed})"
        )


def _is_service_unchanged(service: ServicePlan) -> bool:
    return service.what in ("unchanged", "left") and not service.restarts


def _summarize_service(service: ServicePlan) -> str:
    count = _format_task_count(len(service.restarts))
    match service.what:
        case "remove":
            return f"removed: {_format_task_count(service.before)} stopped"
        case "left":
            return "not in the new stack, and left running (--prune removes it)"
        case "unchanged" if _is_service_unchanged(service):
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
    return f"{changed}; {_describe_lowest_availability(service)}{status}"


def _describe_lowest_availability(service: ServicePlan) -> str:
    """Describe the lowest number of available replicas during the update, and its duration."""
    if service.lowest >= service.before:
        return f"never fewer than {service.before} available"
    low = f"down to {service.lowest} of {service.before} available"
    is_short = service.lowest < service.after
    digits = 1 if service.lowest_for < 10 else 0
    return f"{low} for {service.lowest_for:.{digits}f} s" if is_short else low


def _format_restart_order(service: ServicePlan) -> str:
    shown = [
        f"{service.name}.{where} +{after:.0f}s"
        for after, where in service.restarts[:MAX_TASKS_SHOWN]
    ]
    more = len(service.restarts) - len(shown)
    return "  ".join([*shown, f"and {more} more"] if more else shown)


def _format_task_count(count: int) -> str:
    return "1 task" if count == 1 else f"{count} tasks"
