"""`simswarm replay`: the same run again, from its bundle."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.bundles import BUNDLE, open_bundle
from simswarm.cli.exits import NOT_DETERMINISTIC, OK, InvalidUsage, guarded
from simswarm.cli.run import duration_option, exit_code, perform
from simswarm.cli.state import put, put_detail, put_json, say, state, warn

if TYPE_CHECKING:
    from simswarm.runner.results.bundle import Bundle
    from simswarm.runner.results.run import Run


@guarded
def replay(
    bundle: BUNDLE,
    to: Annotated[str | None, typer.Option(help="Stop here and show the state.")] = None,
    verify: Annotated[
        bool,
        typer.Option("--verify", help="Check the bundle's trace and result against the replay."),
    ] = False,
) -> None:
    """Run a bundle's scenario again."""
    from simswarm.cli import show
    from simswarm.scenario.loading.load import load_locked

    opened = open_bundle(bundle)
    _warn(opened)
    if "live" in opened.result:
        warn("warning: a real run can't be repeated; this simulates its scenario")
    if to is not None:
        _show_state(load_locked(opened.lock), duration_option(to, "--to"))
        raise typer.Exit(OK)
    was_interrupted = opened.result.get("interrupted") is True
    done = perform(
        load_locked(opened.lock),
        None,
        None,
        was_interrupted=was_interrupted,
        verify=verify,
        with_header=not verify,
    )
    if verify:
        raise typer.Exit(_compare(opened, done))
    _tell(done)
    if (stored := opened.result.get("verdict")) != done.verdict:
        warn(f"warning: the bundle's verdict is {stored!r}; --verify lists the differences")
    done.result["bundle"] = str(opened.path)
    show.json_result(done)
    raise typer.Exit(exit_code(done))


def _tell(done: Run) -> None:
    from simswarm.cli import show

    if state.format == "text":
        show.story(done.story_lines())
        show.verdicts(done)


def _warn(opened: Bundle) -> None:
    """Warn if the bundle was made by another engine number: the run may differ then."""
    from simswarm.runner.results.result import ENGINE

    engine = opened.meta.get("engine")
    if engine != ENGINE:
        version = opened.meta.get("simswarm")
        say(
            f"made by engine {engine}, this is engine {ENGINE}, so the run may differ; "
            f"an exact replay needs simswarm {version} with engine {engine}"
        )


def _compare(opened: Bundle, done: Run) -> int:
    """Compare a replay with its bundle, print the differences, and return the exit code."""
    from simswarm.runner.results.changes import list_changes
    from simswarm.runner.results.verification import verify_bundle

    expected = opened.result.get("digest")
    differences = verify_bundle(opened, done)
    same = not differences
    answer: dict[str, Any] = {"identical": same, "digests": [expected, done.digest]}
    if not same:
        answer |= {"first_difference": differences[0], "differences": differences}
    if state.format != "text":
        put_json(answer)
    elif same:
        put(f"identical: {done.result['events']} events, digest {done.digest}")
    else:
        put(f"different: the replay doesn't confirm {opened.path}")
        put(*list_changes(differences).splitlines())
    if done.recorded_digest is not None and done.misses_recorded_digest:
        put_detail(done.recorded_digest.message)
        return NOT_DETERMINISTIC
    return OK if same else NOT_DETERMINISTIC


def _show_state(scenario: Any, to: int) -> None:
    from simswarm.hunt.planting import bug_of
    from simswarm.report.story import Story
    from simswarm.runner.results.result import state_json
    from simswarm.runner.runner import ScenarioRunner

    if scenario.hunt is not None:
        raise InvalidUsage("--to shows tasks, which a hunt doesn't have: use simswarm view")
    with bug_of(scenario):
        runner = ScenarioRunner.replayed(scenario, to, scenario.x_mutant)
    found: dict[str, Any] = {"t": runner.end / 1e9, "digest": runner.world.digest}
    found |= state_json(runner.simulation.view)
    if state.format != "text":
        put_json(found)
        return
    from simswarm.cli import show

    show.story(Story().tell(runner.world.trace))
    put(f"at {runner.end / 1e9:g} s")
    for name, node in found["nodes"].items():
        flags = "leader" if node["leader"] else node["role"]
        up = "" if node["up"] else "  (off)"
        put(f"  {name:<6} {flags:<8} {node['status']:<8} {node['availability']:<7}{up}")
    for name, service in found["services"].items():
        put(f"  {name:<16} {service['running']}/{service['replicas']}  {service['image']}")
        for task in service["tasks"]:
            place = f"{name}.{task['slot']}" if task["slot"] else name
            put(f"    {place:<14} {task['node'] or '-':<6} {task['state']:<10} {task['error']}")
