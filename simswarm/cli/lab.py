"""`simswarm lab`: fuzzes or grades a user's implementation of Raft or a similar protocol."""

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

from simswarm.cli.exits import (
    FAILED,
    OK,
    UNDECIDED,
    InvalidUsage,
    handle_errors,
    interrupt_on_sigterm,
)
from simswarm.cli.help import Command
from simswarm.cli.options import read_seeds
from simswarm.cli.outputs import identify_file
from simswarm.cli.progress import show_spinner
from simswarm.cli.state import print_result, print_status, put, state, warn
from simswarm.extras import MissingExtra, UnsupportedPlatform
from simswarm.files.userfiles import (
    LONGEST_LINE,
    OptionalOutput,
    check_outputs,
    check_writable,
    protecting_inputs,
    read_file,
    real_path,
    refuse_overwriting_inputs,
    register_input_files,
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
    help="Test or grade your own implementation of Raft.\n\n"
    "\b\nExample:\n  simswarm lab hunt my_raft.py:Node",
)


NODE = Annotated[
    str,
    typer.Argument(
        metavar="FILE[:CLASS]",
        help="The implementation to test: a Python class, or a program for Maelstrom's "
        "lin-kv workload.",
    ),
]

MEMBERS = Annotated[
    int, typer.Option(min=1, max=9, metavar="N", help="The number of cluster members.")
]

SEEDS = Annotated[
    str | None,
    typer.Option(
        metavar="N|A..B",
        help="Run N seeds, or seeds A to B. Default: 200, or unlimited with --cpu.",
    ),
]

CPU = Annotated[
    str | None, typer.Option(metavar="DURATION", help="Stop after this much CPU time, such as 60s.")
]

MAX_ELECTION_TIMEOUT = Annotated[
    str | None,
    typer.Option(
        metavar="DURATION",
        help="The implementation's maximum election timeout. Default: 400ms, or 4s for Maelstrom.",
    ),
]

NETWORK = Annotated[
    str | None,
    typer.Option(
        metavar="tcp|datagrams",
        help="The network model. With tcp, messages are never duplicated or reordered.",
    ),
]

CRASH = Annotated[
    str | None,
    typer.Option(
        metavar="never|kill|power",
        help="The crashes to inject. kill preserves all writes; power adds power losses and "
        "disk failures.",
    ),
]

CLOCKS = Annotated[
    str | None,
    typer.Option(
        metavar="steady|wrong", help="The clock model. With wrong, clocks drift and jump."
    ),
]

OPS = Annotated[
    str | None,
    typer.Option(
        metavar="LIST",
        help="The operations that clients send, separated by commas: read,write,append,cas.",
    ),
]

REPEAT = Annotated[
    bool | None,
    typer.Option(help="Allow or forbid clients to retry commands that got no response."),
]

COMMANDS = Annotated[
    int | None, typer.Option(metavar="N", help="The approximate number of client commands per run.")
]

IGNORE = Annotated[
    list[str] | None,
    typer.Option(metavar="INVARIANT", help="Don't check this invariant. Repeatable."),
]

EXTENSIONS = Annotated[
    str,
    typer.Option(
        metavar="LIST",
        help="For Maelstrom programs: comma-separated packages whose C extensions are safe "
        "to load.",
    ),
]

KEEP_GOING = Annotated[
    bool,
    typer.Option(
        "--keep-going",
        help="Continue after the first violation, and report each kind of violation.",
    ),
]

OUT = Annotated[
    Path,
    typer.Option(
        metavar="DIR", help="Save an HTML page and a regression test per finding in this directory."
    ),
]


@app.command(cls=Command)
@handle_errors
def hunt(
    node: NODE,
    members: MEMBERS = 3,
    seeds: SEEDS = None,
    cpu: CPU = None,
    max_election_timeout: MAX_ELECTION_TIMEOUT = None,
    network: NETWORK = None,
    crash: CRASH = None,
    clocks: CLOCKS = None,
    ops: OPS = None,
    repeat: REPEAT = None,
    commands: COMMANDS = None,
    ignore: IGNORE = None,
    extensions: EXTENSIONS = "",
    keep_going: KEEP_GOING = False,
    out: OUT = FINDINGS,
) -> None:
    """Fuzz your implementation with fault injection.

    Exit codes: 0 no bug was found, 1 a bug was found, 3 undecided.

    Example:
        simswarm lab hunt my_raft.py:Node --members 5 --cpu 60s
    """
    from simswarm import lab
    from simswarm.lab.arguments import LabError
    from simswarm.swarm.base.errors import InvalidSpec

    _restart_with_fixed_hash_seed()
    # Undo the quick exit of `main`: the user's code may rely on Python to close its files.
    atexit.unregister(gc.freeze)
    assumptions: dict[str, Any] = {"network": network, "crash": crash, "clocks": clocks}
    file, _, name = node.partition(":")
    register_input_files(Path(file))
    check_outputs({}, out)
    with OptionalOutput("pages and tests") if out == FINDINGS else nullcontext():
        check_writable(out / "finding.html")
    if not name:
        _refuse_file_with_node_classes(file)
    packages = extensions.split(",") if extensions else []
    if name and packages:
        raise InvalidUsage(
            f"--extensions applies only to Maelstrom; set `{name}.extensions` instead"
        )
    try:
        with (
            interrupt_on_sigterm(),
            _add_directory_to_import_path(Path(file)) if name else nullcontext(),
        ):
            report = lab.hunt(
                _load_class(Path(file), name) if name else lab.maelstrom(file, extensions=packages),
                members=members,
                seeds=None if seeds is None else read_seeds(seeds, start=0, is_limited=False),
                cpu=cpu,
                max_election_timeout=max_election_timeout,
                assumes=lab.Assumes(**assumptions),
                clients=lab.Clients(None if ops is None else ops.split(","), repeat, commands),
                ignore=ignore or (),
                keep_going=keep_going,
                progress=print_status if state.progress else None,
            )
            tests = [finding.as_test(name) for finding in report.findings]
    except InvalidSpec as error:
        message = error.for_command_line if isinstance(error, LabError) else error.message
        raise InvalidUsage(message) from error
    except KeyboardInterrupt as interrupt:
        for note in getattr(interrupt, "__notes__", ()):
            warn(*note.splitlines())
        raise
    _report_hunt(report, tests, out, Path(file), name)
    if report.findings:
        raise typer.Exit(FAILED)
    raise typer.Exit(OK if report.held else UNDECIDED)


def _refuse_file_with_node_classes(file: str) -> None:
    """Raise `InvalidUsage` if a file that would run as a Maelstrom program defines lab nodes."""
    from simswarm.lab.node_classes import find_node_classes

    if classes := find_node_classes(Path(file)):
        raise InvalidUsage(
            f"without :CLASS, {file} would run as a Maelstrom program, but it defines node "
            f"classes ({', '.join(classes)}); did you mean {file}:{classes[0]}?"
        )


def _restart_with_fixed_hash_seed() -> None:
    """Restart this process with a fixed `PYTHONHASHSEED`, to make set iteration reproducible."""
    if state.owns_process and os.name == "posix" and not os.environ.get("PYTHONHASHSEED"):
        command = python_command(*sys.orig_argv[1:])
        os.execve(command[0], command, os.environ | {"PYTHONHASHSEED": "0"})


@contextmanager
def _add_directory_to_import_path(file: Path) -> Iterator[None]:
    """Put a file's directory on the import path, after the lab has loaded its own dependencies."""
    importlib.import_module("simswarm.lab.search")
    with suppress(MissingExtra, ImportError):  # Only `lab.Process` needs greenlet and POSIX.
        importlib.import_module("simswarm.lab.process.program")
    original = sys.path
    sys.path = [str(file.parent.absolute()), *sys.path]
    try:
        yield
    finally:
        sys.path = original


def _load_class(file: Path, name: str) -> Any:
    from simswarm.files.problems import did_you_mean
    from simswarm.lab.tracebacks import describe_exception

    if not file.is_file() or file.suffix != ".py":
        raise InvalidUsage(f"{file} is not a Python file; expected FILE.py:CLASS")
    if not file.stem.isidentifier() or file.stem in sys.modules:
        raise InvalidUsage(f"{file} can't be imported as {file.stem!r}; give the file another name")
    try:
        module = importlib.import_module(file.stem)
    except (MissingExtra, UnsupportedPlatform):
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
    folder = identify_file(file.parent, out)
    imports = (
        "import sys\nfrom pathlib import Path\n\n"
        f"sys.path.insert(0, str((Path(__file__).parent / {folder!r}).resolve()))\n"
        f"from {file.stem} import {name}\n"
    )
    header = f"# Found by simswarm lab hunt in {identify_file(file, out)!r}\n"
    findings = []
    for finding, source in zip(report.findings, tests, strict=True):
        test_source = header + (imports + source if name else source)
        stem = _choose_file_stem(out, f"{name or file.stem}_{finding.name}", test_source)
        page = out / f"{stem}.html"
        test = out / f"test_{stem}.py"
        fields = {key: getattr(finding, key) for key in ("kind", "invariant", "count", "seed")}
        fields |= {"message": finding.outcome.message, "page": None, "test": None}
        with OptionalOutput("pages and tests"):
            finding.save_page(page)
            write_file(test, test_source)
            fields |= {"page": str(page), "test": str(test)}
        findings.append(fields)
    verdict = "passed" if report.held else "undecided"
    if findings:
        verdict = "violated"
    text = report.format_for_command_line()
    result = {"verdict": verdict, "runs": report.runs, "findings": findings, "report": text}
    saved = [f"saved {row['page']} and {row['test']}" for row in findings if row["test"]]
    print_result(result, lambda: put(*text.split("\n"), *saved))


def _choose_file_stem(out: Path, name: str, test_source: str) -> str:
    """Return the base name for a finding's page and test.

    A number is added to `name` until it is unused, or its saved test is the same as this one.
    """
    stem = name
    number = 1
    while os.path.exists(out / f"test_{stem}.py") or os.path.exists(out / f"{stem}.html"):
        with suppress(OSError), protecting_inputs():
            saved = read_file(out / f"test_{stem}.py", LONGEST_LINE)
            if saved.splitlines() == test_source.encode().splitlines():
                break
        number += 1
        stem = f"{name}_{number}"
    return stem


SUBMISSION = Annotated[
    str,
    typer.Argument(
        metavar="SUBMISSION",
        help="The submission: FILE:CLASS, DIR:MODULE.CLASS, or an executable program.",
    ),
]

RESULTS = Annotated[
    Path,
    typer.Option(
        metavar="FILE", help="Write the results to this JSON file, and HTML pages next to it."
    ),
]

STAGES = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="A YAML file that defines the grading stages. Default: one stage with all faults.",
    ),
]

SALT = Annotated[
    str, typer.Option(metavar="TEXT", help="A secret string from which the seeds are derived.")
]

GRADE_MEMBERS = Annotated[
    int | None,
    typer.Option(
        min=1, max=9, metavar="N", help="The number of cluster members in every stage. Default: 3."
    ),
]

GRADE_SEEDS = Annotated[
    int | None,
    typer.Option(min=1, metavar="N", help="The number of runs in every stage. Default: 100."),
]

TRUST = Annotated[
    bool,
    typer.Option("--trust", help="Grade the submission even if it can't be isolated in a sandbox."),
]


@app.command(cls=Command)
@handle_errors
def grade(
    submission: SUBMISSION,
    results: RESULTS,
    stages: STAGES = None,
    salt: SALT = "",
    members: GRADE_MEMBERS = None,
    seeds: GRADE_SEEDS = None,
    trust: TRUST = False,
) -> None:
    """Grade one submission in a sandbox.

    Exit codes: 0 full points, 1 points were lost, 2 the submission couldn't be graded.

    Example:
        simswarm lab grade raft.py:Node --results results.json --salt s3cret
    """
    from tempfile import TemporaryDirectory

    from simswarm.lab.grading.grader import grade_stage
    from simswarm.lab.grading.sandbox import Sandbox, Submission
    from simswarm.lab.grading.stages import Stage, read_stages

    if os.name != "posix":
        raise InvalidUsage("grading needs Linux, or macOS with --trust; on Windows use WSL")
    if results.suffix != ".json":
        raise InvalidUsage(f"--results: expected a name that ends in .json, found {results}")
    _protect_submission_from_overwrite(Path(submission.rsplit(":", 1)[0]), results)
    register_input_files(stages)
    remove_file(results)  # an old or submitted file must not be mistaken for this grade
    check_writable(results)
    overrides = {name: value for name, value in (("members", members), ("seeds", seeds)) if value}
    defined_stages = read_stages(stages) if stages else [Stage(name="all faults")]
    chosen = [stage.model_copy(update=overrides) for stage in defined_stages]
    refuse_overwriting_inputs(*_list_stage_page_paths(results, len(chosen)))
    with interrupt_on_sigterm(), TemporaryDirectory(prefix="simswarm-grade-") as folder:
        sandbox = Sandbox(Submission.parse(submission), Path(folder))
        exposed = sandbox.find_isolation_problem([stages] if stages else [])
        if exposed and not trust:
            hint = "grade as root or with user namespaces, or pass --trust to run it as your user"
            raise InvalidUsage(
                f"no grade, because the submission isn't isolated: {exposed}\n{hint}"
            )
        if exposed:
            print_status(f"  note  the submission isn't isolated: {exposed}", style="yellow")
            print_status(
                "  note  the submission can read any file, including a Raft library", style="yellow"
            )
        if not salt:
            print_status("  note  without --salt, students can predict the seeds", style="yellow")
        with sandbox.program(isolated=not exposed) as node, show_spinner("grading") as progress:
            grades = [grade_stage(node, stage, salt, progress) for stage in chosen]
    _report_grades(grades, results, isolated=not exposed)
    raise typer.Exit(FAILED if any(grade.failure for grade in grades) else OK)


def _protect_submission_from_overwrite(submission: Path, results: Path) -> None:
    """Protect a submission's files from being overwritten, including by the `results` file."""
    register_input_files(submission)
    if not real_path(results).is_relative_to(real_path(submission)):
        return
    try:
        with protecting_inputs():
            content = read_file(results, LONGEST_LINE)
    except OSError:
        return
    # An earlier or forged grade must be replaced. JSON can spell "score" with escapes.
    if b"score" not in content and b"\\u00" not in content:
        register_input_files(results)


def _list_stage_page_paths(results: Path, stages: int) -> list[Path]:
    return [results.with_name(f"{results.stem}.stage-{n}.html") for n in range(1, stages + 1)]


def _report_grades(grades: Sequence[Grade], path: Path, *, isolated: bool) -> None:
    from simswarm import __version__

    pages = _list_stage_page_paths(path, len(grades))
    tests = [grade.as_json(page) for grade, page in zip(grades, pages, strict=True)]
    score, max_score = (sum(test[key] for test in tests) for key in ("score", "max_score"))
    extra = {"simswarm": __version__, "isolated": isolated}
    results = {"score": score, "max_score": max_score, "tests": tests, "extra_data": extra}
    write_file(path, json.dumps(results, indent=1) + "\n")
    width = max(len(grade.stage.name) for grade in grades)
    lines = []
    for grade, page in zip(grades, pages, strict=True):
        reason = grade.failure or f"{grade.report.runs} runs"
        where = f" ({page})" if page.exists() else ""
        verdict = "FAIL" if grade.failure else "PASS"
        lines.append(f"  {verdict}  {grade.stage.name:<{width}}  {reason}{where}")
    print_result(results, lambda: put(*lines, f"{score:g} of {max_score:g} points: {path}"))
