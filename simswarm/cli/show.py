"""Prints a run for people: header, story, verdicts, and the commands to try next.

Not here: the sentences of the story (`report/story.py`).
"""

from __future__ import annotations

import shlex
import sys
from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

import typer

from simswarm.cli.state import (
    PIPELINE_FORMATS,
    put,
    put_detail,
    put_json,
    put_outcomes,
    put_text,
    say,
    state,
    warn,
)
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.report.pipeline import Outcome, Status
    from simswarm.report.story import Line
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

REMARK_COLUMN = 64
STYLES = {"pass": "green", "fail": "bold red", "undecided": "yellow"}
STATUSES: dict[str, Status] = {"pass": "passed", "fail": "failed", "undecided": "undecided"}
VERDICT_LABELS = {"pass": "PASS", "fail": "FAIL", "undecided": "UNDECIDED"}


def header(scenario: Scenario, seed: int, *, predict: bool = False) -> None:
    """Print a scenario's name, cluster size, network, seed, title and question.

    With `predict` the question replaces the title, which often gives the answer away.
    """
    cluster = scenario.cluster
    size = f"{plural(cluster.managers, 'manager')}, {plural(cluster.workers, 'worker')}"
    network = (scenario.hunt or {}).get("network", cluster.network.profile)
    parts = [scenario.name, size, f"network {network}", f"seed {seed}"]
    if mutant := scenario.x_mutant or (scenario.hunt or {}).get("mutant"):
        parts.append(f"with {mutant} planted")
    put_detail(" · ".join(parts), style="bold")
    if scenario.title and not (predict and scenario.question):
        put_detail(" ".join(scenario.title.split()))
    if scenario.question:
        put_detail(f"Question: {' '.join(scenario.question.split())}", style="cyan")
    warn_of_files(scenario.origin.file_warnings)
    put_detail()


def warn_of_files(warnings: Iterable[str]) -> None:
    """Print warnings about the input files to stderr, also with `--quiet`."""
    for warning in warnings:
        warn(f"warning: {warning}")


def story(lines: Sequence[Line], stops: Container[int] = ()) -> None:
    """Print the story of the run, and wait for a key before the lines at the indexes `stops`."""
    for index, line in enumerate(lines):
        if index in stops:
            _wait_for_prediction()
        if line.alarm:
            put_detail(f"           ! {line.text}", style="yellow")
            continue
        head = f"  {line.time}  {line.text}"
        remark = f"  ({line.remark})" if line.remark else ""
        put_detail(f"{head:<{REMARK_COLUMN}}{remark}" if remark else head)
    put_detail()


def _wait_for_prediction() -> None:
    say("           ? What happens next, and when? Press a key to see.", style="cyan")
    if not sys.stdin.isatty():
        sys.stdin.readline()
        return
    with suppress(EOFError):  # Ctrl-D is a key, too
        typer.getchar()


def verdicts(run: Run) -> None:
    """Print every expectation with its margin, every violated invariant, the guesses and the
    totals. In text format this goes to stdout."""
    width = max([len(outcome.name) for outcome in run.expectations], default=0)
    for outcome in run.expectations:
        _verdict(outcome.verdict, f"{outcome.name:<{min(width, 40)}}  {outcome.message}")
        if outcome.verdict == "fail" and outcome.line and run.scenario.file:
            put_text(f"        at {run.scenario.file}:{outcome.line}")
    for premise in run.unmet_premises:
        _verdict("undecided", f"{premise.name}: {premise.advice}")
        if premise.line and run.scenario.file:
            put_text(f"        at {run.scenario.file}:{premise.line}")
    for invariant in run.invariants:
        for violation in invariant.violations:
            _verdict("fail", f"{invariant.name}: {violation}")
        if invariant.stopped:
            _verdict("undecided", f"{invariant.name}: its checker stopped ({invariant.stopped})")
        elif state.verbose and invariant.holds and not invariant.checked:
            put_text(f"     -  {invariant.name}: nothing to check in this run")
        elif state.verbose and invariant.holds:
            _verdict("pass", f"{invariant.name}: held, checked {plural(invariant.checked, 'time')}")
    for line in run.guess_lines():
        put_text(f"  guess {line}")
    _summary(run)


def _summary(run: Run) -> None:
    if run.why_undecided:
        _verdict("undecided", f"no verdict: {run.why_undecided}")
    if (recorded := run.recorded_digest) is not None:
        label = {"same": "PASS", "different": "UNDECIDED", "not compared": "note"}[recorded.outcome]
        put_text(f"  {label}  {recorded.message}")
    timing = run.result["timing"]
    from simswarm.report.story import span

    lasted = span(round(run.result["simulated_seconds"] * 1e9))
    took = f"simulated {lasted} in {timing['wall_seconds']:.1f} s"
    if "live" in run.result:
        took = f"ran live for {lasted}"
    _verdict(run.verdict, f"{_totals(run)}    {took}")


def _totals(run: Run) -> str:
    """Count expectations and invariants: `1 of 2 expectations failed; 56 of 56 invariants held`."""
    used = [one for one in run.invariants if one.checked or not one.holds]
    invariants = f"{sum(one.holds for one in used)} of {plural(len(used), 'invariant')} held"
    if not run.invariants:
        invariants = "no invariant was watched"
    if unused := len(run.invariants) - len(used):
        invariants += f" ({unused} more had nothing to check)"
    if run.unmet_premises:
        invariants += "; not everything in the scenario happened"
    found = [outcome.verdict for outcome in run.expectations]
    expectations = plural(len(found), "expectation")
    failed, undecided = found.count("fail"), found.count("undecided")
    if not found:
        return f"no expectations were given; {invariants}"
    if failed:
        others = f", {undecided} undecided" if undecided else ""
        return f"{failed} of {expectations} failed{others}; {invariants}"
    if undecided:
        return f"{undecided} of {expectations} undecided; {invariants}"
    return f"{len(found)} of {expectations}{' and' if run.invariants else ';'} {invariants}"


def _verdict(verdict: str, text: str) -> None:
    put_text(f"  {VERDICT_LABELS[verdict]}  {text}", style=STYLES[verdict])


def run_command(*words: object) -> str:
    """Write a `simswarm run` command for a shell."""
    return " ".join(["simswarm run", *(_quoted(str(word)) for word in words)])


def _quoted(word: str) -> str:
    """Quote a word for a shell; control characters as escapes, since none is ever printed."""
    if word.isprintable():
        return shlex.quote(word)
    plain = word.replace("\\", r"\\").replace("'", r"\'")
    escaped = [one if one.isprintable() else rf"\U{ord(one):08x}" for one in plain]
    return f"$'{''.join(escaped)}'"


def footer(run: Run, arguments: Sequence[str], bundle: str | None) -> None:
    """Print the caveats and warnings of a run, and commands to try next.

    Args:
        run: The run.
        arguments: The arguments of `simswarm run` that repeat it, without a seed.
        bundle: The path of its bundle.
    """
    is_instant = all(machine.service_time == 0 for machine in run.scenario.cluster.machines)
    remarks = ["1 seed: an example, not a probability"]
    if is_instant and run.scenario.traffic:  # requests do take time
        remarks.append("the steps of managers and agents take no time in this model")
    elif is_instant:
        remarks.append("processing takes no time in this model")
    put_detail("        " + " · ".join(remarks), style="dim")
    for warning in run.result["warnings"]:
        if warning not in run.scenario.origin.file_warnings:  # those are in the header
            put_detail(f"  note  {warning}", style="yellow")
    put_detail()
    if run.scenario.look_for:
        put_detail(f"Look for: {' '.join(run.scenario.look_for.split())}", style="cyan")
        put_detail()
    put_detail(f"  again     {run_command(*arguments, '--seed', run.seed)}", wrap=False)
    if bundle is not None:
        put_detail(f"  exactly   simswarm replay {shlex.quote(bundle)}", wrap=False)
        put_detail(f"  see it    simswarm view {shlex.quote(bundle)}", wrap=False)
    if run.verdict != "pass":
        from simswarm import __version__

        put_detail(
            f"  this is   simswarm {__version__} engine {run.result['engine']} {run.digest}",
            wrap=False,
        )


def json_result(run: Run) -> None:
    """Print a run's records and its result for programs, as `--format` asks."""
    from simswarm.runner.results.bundle import trace_lines

    if state.format in PIPELINE_FORMATS:
        put_outcomes(f"simswarm run {run.scenario.name}", list(_outcomes(run)))
        return
    if state.format == "ndjson":
        for line in trace_lines(run.records):
            put(line.decode().rstrip("\n"))
    if state.format != "text":
        put_json(run.result)


def _outcomes(run: Run) -> Iterator[Outcome]:
    """Yield the outcome of expectations, unmet premises and broken invariants, else of the run."""
    from simswarm.files.problems import Place
    from simswarm.report.pipeline import Outcome

    for one in run.expectations:
        place = Place(run.scenario.file, one.line, 1) if one.line and run.scenario.file else None
        yield Outcome(one.name, STATUSES[one.verdict], one.message, place)
    for premise in run.unmet_premises:
        file = run.scenario.file
        place = Place(file, premise.line, 1) if premise.line and file else None
        yield Outcome(premise.name, "undecided", premise.advice, place)
    for invariant in run.invariants:
        if invariant.violations:
            yield Outcome(invariant.name, "failed", "\n".join(map(str, invariant.violations)))
    is_explained = any(one.verdict == run.verdict for one in run.expectations)
    is_explained |= bool(run.unmet_premises) and not run.why_undecided
    if not is_explained and not any(one.violations for one in run.invariants):
        yield Outcome("the run", STATUSES[run.verdict], run.why_undecided or _totals(run))
