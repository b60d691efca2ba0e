"""`simswarm shrink`: reduces a failed run to a minimal scenario with the same failure.

The reductions are implemented in `hunt/shrinker.py` and `hunt/swarm/simplifications.py`.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.bundles import open_bundle, warn_if_not_repeatable
from simswarm.cli.counterexamples import (
    HEADER_START,
    encode_counterexample,
    format_header_comment,
    format_necessity,
    format_rerun_command,
    list_caveats,
    save_counterexample,
    track_shrinking_progress,
)
from simswarm.cli.exits import OK, InvalidUsage, handle_errors
from simswarm.cli.repetition import repeat_run
from simswarm.cli.state import print_json, print_status, put, state
from simswarm.cli.strategy import STRATEGY, load_bundle_scenario
from simswarm.files.userfiles import check_writable, open_file, protecting_inputs
from simswarm.quoting import format_path
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.hunt.swarm.failures import Failure
    from simswarm.hunt.target import Counterexample, OnText
    from simswarm.runner.results.bundle import Bundle
    from simswarm.scenario.model import Scenario

SHRUNK = Path(".simswarm/shrunk")


@handle_errors
def shrink(
    bundle: Annotated[
        str,
        typer.Argument(
            metavar="BUNDLE", help="The bundle of a failed run, or 'last' for the most recent run."
        ),
    ],
    out: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write the minimal scenario to this file.")
    ] = None,
    strategy: STRATEGY = None,
) -> None:
    """Reduce a failed run to a minimal scenario that still fails.

    Removes faults and events until all remaining ones are necessary. The result fails the same
    expectation on the same stack and cluster, or the same invariant on a simpler swarm. It is
    printed, and saved as YAML. Shrinking stops after at most 400 runs.

    Example:
        simswarm shrink last --out minimal.yaml
    """
    from simswarm.runner.results.journal import compute_short_id

    opened = open_bundle(bundle)
    if out is not None:
        check_writable(out)
        _refuse_overwriting_user_file(out, opened)
    # Bundles of different scenarios may have the same name, as those of two sweeps do.
    path = out or SHRUNK / f"{opened.path.stem}-{compute_short_id({'scenario': opened.lock})}.yaml"
    warn_if_not_repeatable(opened)
    scenario = load_bundle_scenario(opened, strategy)
    if scenario.cluster.strategy.is_custom and "live" not in opened.result:
        repeat_run(opened, scenario)  # It warns if the function has been edited.
    shrink_run = _shrink_swarm_run if scenario.hunt is None else _shrink_raft_run
    try:
        with track_shrinking_progress(path) as save:
            counterexample = shrink_run(opened, scenario, save)
    except KeyboardInterrupt:
        if path.exists():
            print_status("", f"stopped: {path} is the smallest failing scenario found so far")
        raise
    text = format_header_comment(counterexample, format_path(path)) + counterexample.text
    saved = save_counterexample(counterexample, path)
    print_status(f"fails: {counterexample.invariant}", style="bold red")
    print_status(f"  {counterexample.message}")
    for line in format_necessity(counterexample):
        print_status(line)
    if scenario.hunt is not None and not state.quiet:
        _print_last_state(counterexample)
    print_status(
        f"{plural(counterexample.original_count, 'fault or event', 'faults and events')} "
        "initially, "
        f"{len(counterexample.faults)} left, {plural(counterexample.runs, 'run')}"
    )
    for caveat in list_caveats(counterexample):
        print_status(caveat)
    if state.format == "text":
        put(*text.splitlines())
    else:
        print_json(
            {"verdict": "shrunk", **encode_counterexample(counterexample, saved), "scenario": text}
        )
    if saved is not None:
        print_status(f"again  {format_rerun_command(counterexample, saved)}")
    elif out is not None:
        raise InvalidUsage(f"the scenario was printed, but not saved as {out}")
    raise typer.Exit(OK)


def _print_last_state(counterexample: Counterexample) -> None:
    """Print the state in which a managers-only run fails. Only the scenario goes to stdout."""
    from simswarm.hunt.result import perform
    from simswarm.scenario.loading.load import resolve_scenario

    finished_run = perform(resolve_scenario(counterexample.text, None))
    print_status(*finished_run.describe_failure())


def _refuse_overwriting_user_file(out: Path, opened: Bundle) -> None:
    """Refuse an output file that has content, unless it is an earlier counterexample.

    A bundle doesn't record the directory in which its run was started, so the run's input files
    can't be recognized by their paths.
    """
    if not out.is_file() or out.stat().st_size == 0:
        return
    header = f"# {HEADER_START}".encode()
    # The nested block keeps this read from making `out` a protected input of the command.
    with protecting_inputs(), open_file(out) as file:
        is_counterexample = file.read(len(header)) == header
    # The run's scenario may itself be a counterexample, which the user has edited.
    if out.name == Path(str(opened.meta.get("file"))).name:
        reason = "it has the name of the run's scenario"
    elif not is_counterexample:
        reason = "it was not written by shrink"
    else:
        return
    raise InvalidUsage(f"refusing to overwrite {out}: {reason}; remove it, or choose another --out")


def _shrink_raft_run(opened: Bundle, scenario: Scenario, on_text: OnText) -> Counterexample:
    from simswarm.hunt.planfile import scenario_to_finding
    from simswarm.hunt.target import shrink_finding

    if _has_failed(opened):
        on_text(opened.lock, 0)
    counterexample = shrink_finding(scenario_to_finding(scenario), on_text)
    if counterexample is None:
        raise _make_no_failure_error(opened)
    return counterexample


def _shrink_swarm_run(opened: Bundle, scenario: Scenario, on_text: OnText) -> Counterexample:
    from simswarm.hunt.swarm.failures import run_scenario
    from simswarm.hunt.swarm.target import shrink_scenario
    from simswarm.scenario.loading.write import format_scenario

    if _has_failed(opened):
        on_text(format_scenario(scenario), 0)
    outcome = run_scenario(scenario)
    if outcome.failure is None:
        if lost := outcome.unrecoverable:
            raise InvalidUsage(f"nothing to shrink: no swarm survives these faults; {lost.message}")
        raise _make_no_failure_error(opened)
    _print_other_failures(outcome.failure, outcome.failures[1:])
    return shrink_scenario(scenario, outcome, on_text)


def _print_other_failures(kept: Failure, others: tuple[Failure, ...]) -> None:
    """Say which failure shrinking preserves, if the run has several."""
    if not others:
        return
    names = ", ".join(f"'{failure.name}'" for failure in others)
    print_status(f"shrinking keeps only the failure of '{kept.name}'; the run also failed {names}")
    if kept.kind == "expectation":
        print_status(
            "  to shrink another, leave only that one in `expect`, then run and shrink again"
        )


def _has_failed(opened: Bundle) -> bool:
    """Return True if the bundle's run failed."""
    return opened.result.get("verdict") == "fail"


def _make_no_failure_error(opened: Bundle) -> InvalidUsage:
    verdict = opened.result.get("verdict")
    reason = (
        "it passed"
        if verdict == "pass"
        else f"its verdict was '{verdict}', and the replay doesn't fail"
    )
    return InvalidUsage(f"{opened.path}: {reason}, so there is nothing to shrink")
