"""`run`, `check` and `replay` for files of `simswarm hunt`, which test Raft without a whole swarm.

Not here: searching (`cli/hunt.py`), making runs smaller (`cli/shrink.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from simswarm.cli.exits import NOT_DETERMINISTIC, VERDICTS, InvalidUsage
from simswarm.cli.state import put, say, state

if TYPE_CHECKING:
    from simswarm.hunt.plan import Plan
    from simswarm.hunt.result import HuntRun


def run(
    file: str | Path,
    seed: int | None,
    settings: Mapping[str, Any],
    out: Path | None,
    trace: Path | None,
    *,
    verify: bool,
    asked: Sequence[str],
) -> None:
    """Run a hunt's file; print its story and verdict, and save its bundle.

    `asked` is the command line, to be shown as a way to repeat the run.
    """
    from simswarm.cli import show
    from simswarm.hunt.api import run_hunt
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, write_trace

    done = run_hunt(file, seed, settings)
    differs = ""
    if verify:
        from simswarm.hunt.verify import difference

        differs = difference(done)
        if not differs:
            say(f"  identical in a second process: {done.digest}")
    if trace is not None:
        write_trace(trace, done.records)
    bundle = done.save(folder=out or DEFAULT_FOLDER)
    tell(done)
    show.footer(done, asked, str(bundle))
    show.json_result(done)
    if differs:
        say(f"NOT DETERMINISTIC: {differs}")
        raise typer.Exit(NOT_DETERMINISTIC)
    raise typer.Exit(VERDICTS[done.verdict])


def tell(done: HuntRun, necessary: tuple[bool, ...] = (), steps: Sequence[str] = ()) -> None:
    """Print a hunt's story and verdict. `necessary`: for each fault, True if the violation needs
    it. `steps`: lines to print after the story."""
    from simswarm.cli import show

    finding = done.finding
    planted = f" · with {finding.mutant} planted" if finding.mutant else ""
    say(f"{finding.name} · seed {finding.plan.seed}{planted}", style="bold")
    if finding.title:
        say(finding.title)
    say()
    tell_faults(finding.plan, necessary)
    say()
    for line in (*done.story(), "", *steps):
        say(line)
    if done.why_undecided:
        line = f"  {show.VERDICT_LABELS['undecided']}  {done.why_undecided}"
        if state.format == "text":
            put(line)
        else:
            say(line)
    show.verdicts(done)


def tell_faults(plan: Plan, necessary: tuple[bool, ...] = ()) -> None:
    """Print the settings and faults of a plan, one fault a line."""
    from simswarm.hunt.planfile import in_words, settings_in_words

    say(f"  {settings_in_words(plan)}")
    for position, fault in enumerate(plan.faults):
        needed = ""
        if position < len(necessary):
            needed = "  (necessary)" if necessary[position] else "  (not necessary)"
        say(f"  {in_words(fault, plan)}{needed}")


def refuse_flags(**flags: object) -> None:
    """Refuse flags that have no meaning for a hunt's file."""
    for name, value in flags.items():
        if value:
            flag = "--" + name.rstrip("_").replace("_", "-")
            raise InvalidUsage(f"{flag} has no meaning for a hunt: change its file instead")
