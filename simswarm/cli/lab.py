"""`simswarm lab grade`: grades a student's Raft or other replicated service."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import FAILED, OK, InvalidUsage, guarded, sigterm_interrupts
from simswarm.cli.progress import activity
from simswarm.cli.state import put, put_result, say
from simswarm.userfiles import check_writable, remove_file, write_file

if TYPE_CHECKING:
    from simswarm.experiments.lab.grading.grader import Grade

app = typer.Typer(
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    help="Grade students' implementations of Raft.",
    callback=lambda: None,  # keeps `grade` a subcommand although it is the only one
)


@app.command()
@guarded
def grade(
    handin: Annotated[
        str, typer.Argument(help="FILE:CLASS, FOLDER:MODULE.CLASS, or an executable program.")
    ],
    results: Annotated[Path, typer.Option(help="The JSON file to write; pages go beside it.")],
    stages: Annotated[
        Path | None, typer.Option(help="A YAML file of stages. Default: one, with all faults.")
    ] = None,
    salt: Annotated[str, typer.Option(help="A secret text that determines the seeds.")] = "",
    members: Annotated[
        int | None, typer.Option(min=1, max=9, help="Members in every stage. Default: 3.")
    ] = None,
    seeds: Annotated[
        int | None, typer.Option(min=1, help="Runs in every stage. Default: 100.")
    ] = None,
    trust: Annotated[
        bool, typer.Option("--trust", help="Grade even if the hand-in can't be isolated.")
    ] = False,
) -> None:
    """Grade one hand-in in isolation. Exit code 0: full points, 1: fewer, 2: no grade."""
    from tempfile import TemporaryDirectory

    from simswarm.experiments.lab.grading.grader import grade_stage
    from simswarm.experiments.lab.grading.sandbox import HandIn, Sandbox
    from simswarm.experiments.lab.grading.stages import Stage, read_stages

    if os.name != "posix":
        raise InvalidUsage("grading needs Linux, or macOS with --trust; on Windows use WSL")
    if results.suffix != ".json":
        raise InvalidUsage(f"--results names a file that ends in .json, found {results}")
    remove_file(results)  # an old or handed-in file must not pass for this grade
    check_writable(results)
    overrides = {name: value for name, value in (("members", members), ("seeds", seeds)) if value}
    written = read_stages(stages) if stages else [Stage(name="all faults")]
    chosen = [stage.model_copy(update=overrides) for stage in written]
    with sigterm_interrupts(), TemporaryDirectory(prefix="simswarm-grade-") as folder:
        sandbox = Sandbox(HandIn.parse(handin), Path(folder))
        exposed = sandbox.why_not_isolated([stages] if stages else [])
        if exposed and not trust:
            hint = (
                "grade as root or with user namespaces, or pass --trust to run it with your rights"
            )
            raise InvalidUsage(f"no grade, because the hand-in isn't isolated: {exposed}\n{hint}")
        if exposed:
            say(f"  note  the hand-in isn't isolated: {exposed}", style="yellow")
        if not salt:
            say("  note  without --salt, students can work out the seeds", style="yellow")
        with sandbox.program(isolated=not exposed) as node, activity("grading") as progress:
            grades = [grade_stage(node, stage, salt, progress) for stage in chosen]
    _report(grades, results, isolated=not exposed)
    raise typer.Exit(FAILED if any(grade.failure for grade in grades) else OK)


def _report(grades: Sequence[Grade], path: Path, *, isolated: bool) -> None:
    from simswarm import __version__

    pages = [path.with_name(f"{path.stem}.stage-{n}.html") for n in range(1, len(grades) + 1)]
    tests = [grade.as_json(page) for grade, page in zip(grades, pages, strict=True)]
    score, most = (sum(test[key] for test in tests) for key in ("score", "max_score"))
    extra = {"simswarm": __version__, "isolated": isolated}
    results = {"score": score, "max_score": most, "tests": tests, "extra_data": extra}
    write_file(path, json.dumps(results, indent=1) + "\n")
    width = max(len(grade.stage.name) for grade in grades)
    lines = []
    for grade, page in zip(grades, pages, strict=True):
        reason = grade.failure or f"{grade.report.runs} runs"
        where = f" ({page})" if grade.report.counterexample else ""
        verdict = "FAIL" if grade.failure else "PASS"
        lines.append(f"  {verdict}  {grade.stage.name:<{width}}  {reason}{where}")
    put_result(results, lambda: put("\n".join([*lines, f"{score:g} of {most:g} points: {path}"])))
