"""`simswarm lab`: hunts bugs in a user's Raft or other replicated service, or grades one."""

from __future__ import annotations

import atexit
import gc
import importlib
import json
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from simswarm.cli.exits import FAILED, OK, UNDECIDED, InvalidUsage, guarded, sigterm_interrupts
from simswarm.cli.hunt import read_seed_range
from simswarm.cli.outputs import identify_file
from simswarm.cli.progress import activity
from simswarm.cli.state import put, put_result, say, state, warn
from simswarm.files.userfiles import (
    LONGEST_LINE,
    ByProduct,
    check_outputs,
    check_writable,
    note_inputs,
    open_file,
    protecting_inputs,
    read_file,
    real_path,
    refuse_inputs,
    remove_file,
    write_file,
)
from simswarm.interpreter import python_command

if TYPE_CHECKING:
    from simswarm.lab.grading.grader import Grade
    from simswarm.lab.report import Report

FINDINGS = Path(".simswarm/lab")
app = typer.Typer(
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    help="Test or grade other implementations of Raft.",
)


def _option(help: str, **settings: Any) -> Any:
    return typer.Option(help=help, show_default=False, **settings)


@app.command()
@guarded
def hunt(
    node: Annotated[str, typer.Argument(help="FILE:CLASS, or a FILE for Maelstrom's lin-kv.")],
    members: Annotated[int, typer.Option(min=1, max=9, help="Number of members.")] = 3,
    seeds: Annotated[str | None, _option("N, or A..B. Default: 200; no limit with --cpu.")] = None,
    cpu: Annotated[str | None, _option("CPU time for the whole hunt: 60s.")] = None,
    max_election_timeout: Annotated[str | None, _option("Default: 400ms; Maelstrom: 4s.")] = None,
    network: Annotated[str | None, _option("tcp or datagrams.")] = None,
    crash: Annotated[str | None, _option("never, kill or power.")] = None,
    clocks: Annotated[str | None, _option("steady or wrong.")] = None,
    ops: Annotated[str | None, _option("The clients' operations: read,write,append,cas.")] = None,
    repeat: Annotated[bool | None, _option("Clients may repeat unanswered commands.")] = None,
    commands: Annotated[int | None, _option("The rough number of commands in a run.")] = None,
    ignore: Annotated[list[str] | None, _option("An invariant that isn't checked.")] = None,
    extensions: Annotated[str, _option("For Maelstrom: packages with harmless C code.")] = "",
    keep_going: Annotated[
        bool, typer.Option("--keep-going", help="Report each kind of violation.")
    ] = False,
    out: Annotated[Path, typer.Option(help="The folder for pages and tests.")] = FINDINGS,
) -> None:
    """Search for bugs with random faults. Exit code 0: none found, 1: found, 3: undecided."""
    from simswarm import lab
    from simswarm.swarm.base.errors import InvalidSpec

    _fix_hash_seed()
    # Undo the quick exit of `main`: the user's code may rely on Python to close its files.
    atexit.unregister(gc.freeze)
    assumptions: dict[str, Any] = {"network": network, "crash": crash, "clocks": clocks}
    file, _, name = node.partition(":")
    note_inputs(Path(file))
    check_outputs({}, out)
    with ByProduct("pages and tests") if out == FINDINGS else nullcontext():
        check_writable(out / "finding.html")
    packages = extensions.split(",") if extensions else []
    if name and packages:
        raise InvalidUsage(f"--extensions is for Maelstrom; give {name} the attribute `extensions`")
    try:
        with sigterm_interrupts(), _allow_imports_beside(Path(file)) if name else nullcontext():
            report = lab.hunt(
                _load_class(Path(file), name) if name else lab.maelstrom(file, extensions=packages),
                members=members,
                seeds=None if seeds is None else read_seed_range(seeds, start=0),
                cpu=cpu,
                max_election_timeout=max_election_timeout,
                assumes=lab.Assumes(**assumptions),
                clients=lab.Clients(None if ops is None else ops.split(","), repeat, commands),
                ignore=ignore or (),
                keep_going=keep_going,
                progress=say if state.progress else None,
            )
            tests = [finding.as_test(name) for finding in report.findings]
    except InvalidSpec as error:
        raise InvalidUsage(error.message.removeprefix("lab: ")) from error
    except KeyboardInterrupt as interrupt:
        for note in getattr(interrupt, "__notes__", ()):
            warn(*note.splitlines())
        raise
    _report_hunt(report, tests, out, Path(file), name)
    raise typer.Exit(FAILED if report.findings else OK if report.held else UNDECIDED)


def _fix_hash_seed() -> None:
    """Start this command again with a fixed order of sets, so that it always finds the same."""
    if state.owns_process and os.name == "posix" and not os.environ.get("PYTHONHASHSEED"):
        command = python_command(*sys.orig_argv[1:])
        os.execve(command[0], command, os.environ | {"PYTHONHASHSEED": "0"})


@contextmanager
def _allow_imports_beside(file: Path) -> Iterator[None]:
    """Put a file's directory on the import path, after the lab has loaded its own dependencies."""
    from simswarm.extras import MissingExtra

    importlib.import_module("simswarm.lab.search")
    with suppress(MissingExtra, ImportError):  # Only `lab.Process` needs greenlet and POSIX.
        importlib.import_module("simswarm.lab.process.program")
    original, sys.path = sys.path, [str(file.parent.absolute()), *sys.path]
    try:
        yield
    finally:
        sys.path = original


def _load_class(file: Path, name: str) -> Any:
    from simswarm.extras import MissingExtra
    from simswarm.files.problems import did_you_mean
    from simswarm.lab.tracebacks import describe_exception

    if not file.is_file() or file.suffix != ".py":
        raise InvalidUsage(f"{file} is no Python file; write FILE.py:CLASS")
    if not file.stem.isidentifier() or file.stem in sys.modules:
        raise InvalidUsage(f"{file} can't be imported as {file.stem!r}; give the file another name")
    try:
        module = importlib.import_module(file.stem)
    except MissingExtra:
        raise
    except (Exception, SystemExit) as error:
        raise InvalidUsage(f"{file} can't be imported: {describe_exception(error)}") from error
    if not hasattr(module, name):
        classes = [key for key, value in vars(module).items() if isinstance(value, type)]
        hint = did_you_mean(name, classes) or f"its classes: {', '.join(classes) or 'none'}"
        raise InvalidUsage(f"{file} has no class {name!r}; {hint}")
    return getattr(module, name)


def _report_hunt(report: Report, tests: Sequence[str], out: Path, file: Path, name: str) -> None:
    """Save a page and a test for each finding, and print the report."""
    folder = os.path.relpath(file.parent.resolve(), out.resolve())
    imports = (
        "import sys\nfrom pathlib import Path\n\n"
        f"sys.path.insert(0, str((Path(__file__).parent / {folder!r}).resolve()))\n"
        f"from {file.stem} import {name}\n"
    )
    header = f"# Found by simswarm lab hunt in {identify_file(file, out)!r}\n"
    findings = []
    for finding, source in zip(report.findings, tests, strict=True):
        stem = _choose_stem(out, f"{name or file.stem}_{finding.name}", header)
        page, test = out / f"{stem}.html", out / f"test_{stem}.py"
        fields = {key: getattr(finding, key) for key in ("kind", "invariant", "count", "seed")}
        fields |= {"message": finding.outcome.message, "page": None, "test": None}
        with ByProduct("pages and tests"):
            finding.save_page(page)
            write_file(test, header + (imports + source if name else source))
            fields |= {"page": str(page), "test": str(test)}
        findings.append(fields)
    verdict = "violated" if findings else "held" if report.held else "undecided"
    result = {"verdict": verdict, "runs": report.runs, "findings": findings, "report": str(report)}
    saved = [f"saved {row['page']} and {row['test']}" for row in findings if row["test"]]
    put_result(result, lambda: put(*str(report).split("\n"), *saved))


def _choose_stem(out: Path, stem: str, header: str) -> str:
    """Return the name for a finding's files; with a suffix if another program's test has it."""
    from simswarm.runner.journal import short_id

    with suppress(OSError), protecting_inputs(), open_file(out / f"test_{stem}.py") as test:
        if test.read(len(header.encode())) != header.encode():
            return f"{stem}_{short_id({'program': header})}"
    return stem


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

    from simswarm.lab.grading.grader import grade_stage
    from simswarm.lab.grading.sandbox import HandIn, Sandbox
    from simswarm.lab.grading.stages import Stage, read_stages

    if os.name != "posix":
        raise InvalidUsage("grading needs Linux, or macOS with --trust; on Windows use WSL")
    if results.suffix != ".json":
        raise InvalidUsage(f"--results names a file that ends in .json, found {results}")
    _protect_submission(Path(handin.rsplit(":", 1)[0]), results)
    note_inputs(stages)
    remove_file(results)  # an old or handed-in file must not pass for this grade
    check_writable(results)
    overrides = {name: value for name, value in (("members", members), ("seeds", seeds)) if value}
    written = read_stages(stages) if stages else [Stage(name="all faults")]
    chosen = [stage.model_copy(update=overrides) for stage in written]
    refuse_inputs(*_page_paths(results, len(chosen)))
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
            say("  note  it can read any file, including a ready-made Raft", style="yellow")
        if not salt:
            say("  note  without --salt, students can work out the seeds", style="yellow")
        with sandbox.program(isolated=not exposed) as node, activity("grading") as progress:
            grades = [grade_stage(node, stage, salt, progress) for stage in chosen]
    _report(grades, results, isolated=not exposed)
    raise typer.Exit(FAILED if any(grade.failure for grade in grades) else OK)


def _protect_submission(submission: Path, results: Path) -> None:
    """Mark a submission as an input, including the file in its directory that `results` names."""
    note_inputs(submission)
    if not real_path(results).is_relative_to(real_path(submission)):
        return
    try:
        with protecting_inputs():
            content = read_file(results, LONGEST_LINE)
    except OSError:
        return
    # An earlier or forged grade must be replaced. JSON can spell "score" with escapes.
    if b"score" not in content and b"\\u00" not in content:
        note_inputs(results)


def _page_paths(results: Path, stages: int) -> list[Path]:
    return [results.with_name(f"{results.stem}.stage-{n}.html") for n in range(1, stages + 1)]


def _report(grades: Sequence[Grade], path: Path, *, isolated: bool) -> None:
    from simswarm import __version__

    pages = _page_paths(path, len(grades))
    tests = [grade.as_json(page) for grade, page in zip(grades, pages, strict=True)]
    score, most = (sum(test[key] for test in tests) for key in ("score", "max_score"))
    extra = {"simswarm": __version__, "isolated": isolated}
    results = {"score": score, "max_score": most, "tests": tests, "extra_data": extra}
    write_file(path, json.dumps(results, indent=1) + "\n")
    width = max(len(grade.stage.name) for grade in grades)
    lines = []
    for grade, page in zip(grades, pages, strict=True):
        reason = grade.failure or f"{grade.report.runs} runs"
        where = f" ({page})" if page.exists() else ""
        verdict = "FAIL" if grade.failure else "PASS"
        lines.append(f"  {verdict}  {grade.stage.name:<{width}}  {reason}{where}")
    put_result(results, lambda: put(*lines, f"{score:g} of {most:g} points: {path}"))
