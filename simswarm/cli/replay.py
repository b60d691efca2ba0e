"""`simswarm replay`: reproduces a run from its bundle."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle
from simswarm.cli.exits import NOT_DETERMINISTIC, OK, InvalidUsage, handle_errors
from simswarm.cli.run import get_exit_code, parse_duration_option, run_with_progress
from simswarm.cli.state import print_detail, print_json, print_status, put, state, warn

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle
    from simswarm.runner.results.run import Run


@handle_errors
def replay(
    bundle: BUNDLE,
    to: Annotated[
        str | None,
        typer.Option(
            metavar="TIME", help="Stop at this time, such as 25s, and print the state of the swarm."
        ),
    ] = None,
    verify: Annotated[
        bool,
        typer.Option(
            "--verify", help="Check that the replay reproduces the bundle's trace and result."
        ),
    ] = False,
) -> None:
    """Reproduce a saved run from its bundle.

    Example:
        simswarm replay last --to 25s
        simswarm replay last --verify
    """
    from simswarm.cli import show
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    _warn_if_other_version(opened)
    if "live" in opened.result and verify:
        raise InvalidUsage(
            "a real run can't be repeated, so --verify can't check it; compare it with the "
            "simulation instead: simswarm validate SCENARIO --bundle BUNDLE"
        )
    if "live" in opened.result:
        warn("warning: a real run can't be repeated; this simulates its scenario")
    if to is not None:
        stop = parse_duration_option(to, "--to")
        _print_swarm_state_at(load_locked(opened.lock), stop)
        _note_if_past_end(opened, stop)
        raise typer.Exit(OK)
    was_interrupted = opened.result.get("interrupted") is True
    finished_run = run_with_progress(
        load_locked(opened.lock),
        None,
        None,
        was_interrupted=was_interrupted,
        verify=verify,
        with_header=not verify,
    )
    if verify:
        raise typer.Exit(_compare_with_bundle(opened, finished_run))
    if (stored := opened.result.get("verdict")) != finished_run.verdict:
        warn(f"warning: the bundle's verdict is {stored!r}; --verify lists the differences")
    _print_report(finished_run)
    finished_run.result["bundle"] = str(opened.path)
    show.print_structured_result(finished_run)
    raise typer.Exit(get_exit_code(finished_run))


def _print_report(finished_run: Run) -> None:
    from simswarm.cli import show

    if state.format == "text":
        show.print_run_story(finished_run.story_lines())
        show.print_verdicts(finished_run)


def _warn_if_other_version(opened: Bundle) -> None:
    """Warn if the bundle was created by another model version, because the replay may differ."""
    from simswarm.runner.results.result import MODEL_VERSION

    recorded = opened.meta.get("model_version")
    if recorded != MODEL_VERSION:
        version = opened.meta.get("simswarm")
        print_status(
            f"the bundle was made by model version {recorded}, but this is model version "
            f"{MODEL_VERSION}, so the run may differ; "
            f"an exact replay needs simswarm {version} with model version {recorded}"
        )


def _note_if_past_end(opened: Bundle, to: int) -> None:
    """Say so if a replay has continued beyond the time that the bundle's verdict covers."""
    end = opened.result.get("simulated_seconds")
    if isinstance(end, int | float) and to / 1e9 > end:
        warn(f"note: the saved run ended at {end:g} s; this replay continued past its end")


def _compare_with_bundle(opened: Bundle, finished_run: Run) -> int:
    """Compare a replay with its bundle, print the differences, and return the exit code."""
    from simswarm.runner.results.changes import format_changes
    from simswarm.runner.results.verification import verify_bundle

    expected = opened.result.get("digest")
    differences = verify_bundle(opened, finished_run)
    is_identical = not differences
    result: dict[str, Any] = {"identical": is_identical, "digests": [expected, finished_run.digest]}
    if not is_identical:
        result |= {"first_difference": differences[0], "differences": differences}
    if state.format != "text":
        print_json(result)
    elif is_identical:
        put(f"identical: {finished_run.result['events']} events, digest {finished_run.digest}")
    else:
        put(f"different: the replay doesn't match {opened.path}")
        put(*format_changes(differences).splitlines())
    if finished_run.recorded_digest is not None and finished_run.misses_recorded_digest:
        print_detail(finished_run.recorded_digest.message)
        return NOT_DETERMINISTIC
    return OK if is_identical else NOT_DETERMINISTIC


def _print_swarm_state_at(scenario: Any, to: int) -> None:
    from simswarm.hunt.planting import plant_scenario_bug
    from simswarm.report.story import Story
    from simswarm.runner.results.result import serialize_state
    from simswarm.runner.runner import ScenarioRunner

    if scenario.hunt is not None:
        raise InvalidUsage(
            "--to is not supported for a Raft hunt, which has no tasks; use simswarm view"
        )
    with plant_scenario_bug(scenario):
        runner = ScenarioRunner.replay_until(scenario, to, scenario.x_mutant)
    snapshot: dict[str, Any] = {"t": runner.end / 1e9, "digest": runner.world.digest}
    snapshot |= serialize_state(runner.simulation.view)
    notes = runner.simulation.view.split_brain.list_notes()
    if notes:
        snapshot["warnings"] = notes
    if state.format != "text":
        print_json(snapshot)
        return
    from simswarm.cli import show

    show.print_run_story(Story().tell(runner.world.trace))
    put(
        f"at {runner.end / 1e9:g} s, in the managers' view ('leader' and '(off)' are actual states)"
    )
    for note in notes:
        put(f"  note  {note}")
    for name, node in snapshot["nodes"].items():
        flags = "leader" if node["leader"] else node["role"]
        up = "" if node["up"] else "  (off)"
        put(f"  {name:<6} {flags:<8} {node['status']:<8} {node['availability']:<7}{up}")
    for name, service in snapshot["services"].items():
        put(f"  {name:<16} {service['running']}/{service['replicas']}  {service['image']}")
        for task in service["tasks"]:
            place = f"{name}.{task['slot']}" if task["slot"] else name
            remarks = _describe_task(task, snapshot["nodes"])
            put(f"    {place:<14} {task['node'] or '-':<6} {task['state']:<10} {remarks}")


def _describe_task(task: dict[str, Any], nodes: dict[str, Any]) -> str:
    """Return a task's error, and the reasons why its last reported state may be misleading."""
    remarks = [task["error"]] if task["error"] else []
    if task["ended"] is None:
        if task["desired_state"] != "running":
            remarks.append(f"desired state: {task['desired_state']}")
        if task["node"] in nodes and (status := nodes[task["node"]]["status"]) != "ready":
            remarks.append(f"node status: {status}")
    return "; ".join(remarks)
