"""`simswarm audit`: finds the failure modes of a stack and tests fixes, without a scenario."""

from __future__ import annotations

import os
import shlex
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from simswarm.cli.exits import (
    FAILED,
    INTERRUPTED,
    OK,
    UNDECIDED,
    InvalidUsage,
    handle_errors,
    interrupt_on_sigterm,
)
from simswarm.cli.outputs import identify_file, save_with_fallback
from simswarm.cli.progress import show_run_progress, show_spinner
from simswarm.cli.show import print_file_warnings
from simswarm.cli.state import (
    PIPELINE_FORMATS,
    get_report_width,
    print_detail,
    print_json,
    print_outcomes,
    print_status,
    print_text,
    state,
    warn,
)
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER
from simswarm.cli.variables import ENV, ENV_FILE, build_variable_overrides, redact_secret_options
from simswarm.files.userfiles import (
    OptionalOutput,
    check_outputs,
    check_writable,
    make_subfolder,
    real_path,
    write_file,
)
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from simswarm.analysis.audit.audit_input import AuditInput
    from simswarm.analysis.audit.checks.weakness import Severity
    from simswarm.analysis.audit.report import Report

AUDITS = Path(".simswarm/audit")
STACK = Annotated[
    str | None,
    typer.Argument(
        metavar="STACK|SCENARIO",
        help="A stack file or a scenario. Comma-separated stack files (a.yml,b.yml) are merged.",
    ),
]
ON = Annotated[
    Path | None,
    typer.Option(
        metavar="SCENARIO",
        help="Use the cluster and the application behavior that this scenario describes.",
    ),
]
FROM_SWARM = Annotated[
    bool,
    typer.Option(
        "--from-swarm",
        help="Use the nodes of the running swarm and, if STACK is omitted, also its services.",
    ),
]
FAIL_ON = Annotated[
    Literal["data", "outage", "blip"],
    typer.Option(
        metavar="SEVERITY",
        help="Exit with code 1 if a finding has at least this severity: blip, outage or data.",
    ),
]
FIX = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Write the fixes to this Compose override file.")
]
SAVE = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Write an HTML page that shows the run behind each finding."),
]
OUT = Annotated[
    Path,
    typer.Option(metavar="DIR", help="Save the scenario of each finding under this directory."),
]
ALLOW_OUTSIDE_FILES = Annotated[
    bool,
    typer.Option(
        "--allow-outside-files",
        help="Follow symbolic links and file references that lead outside the project.",
    ),
]

AGAINST = Annotated[
    str | None,
    typer.Option(
        metavar="STACK", help="Compare with this older stack, and fail only on new findings."
    ),
]


@handle_errors
def audit(
    stack: STACK = None,
    on: ON = None,
    from_swarm: FROM_SWARM = False,
    env: ENV = None,
    env_file: ENV_FILE = None,
    fail_on: FAIL_ON = "outage",
    against: AGAINST = None,
    fix: FIX = None,
    save: SAVE = None,
    out: OUT = AUDITS,
    allow_outside_files: ALLOW_OUTSIDE_FILES = False,
    workers: JOBS = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Find outages and data loss in a stack, and test fixes for them.

    Simulates the failure of each node, rolling maintenance of all nodes, and a good and a broken
    release of each service. A finding has one of three severities: data (a task starts without its
    data), outage (lasts until an operator intervenes) or blip (heals by itself).

    Example:
        simswarm audit stack.yml --fix fixes.yml --save audit.html
    """
    from simswarm.analysis.audit.audit_input import read_audit_input
    from simswarm.analysis.audit.auditor import Auditor
    from simswarm.analysis.audit.earlier_override import read_earlier_override
    from simswarm.runner.executor import open_workers

    start_time, files, nodes = time.monotonic(), _split_paths(stack), dict[str, str]()
    if from_swarm and on is not None:
        raise InvalidUsage("--on and --from-swarm both specify a cluster; use only one of them")
    if not files and (fix is not None or not from_swarm):
        raise InvalidUsage("expected a stack file, as in: simswarm audit stack.yml")
    if from_swarm:
        on, nodes = _save_swarm_description(out, with_services=not files)
        files, on = (files, on) if files else ([on], None)
    variables = build_variable_overrides(env, env_file)
    read = partial(read_audit_input, allow_outside_files=allow_outside_files)
    audit_input = read(files, on, variables)
    old = None if against is None else read(_split_paths(against), on, variables, files)
    target_directory = (
        out / f"{audit_input.name}-{_compute_stack_hash(out, files, on, env, env_file)}"
    )
    _check_outputs(audit_input, target_directory, fix, save)
    if fix is not None:
        audit_input = replace(audit_input, earlier_labels=read_earlier_override(fix).labels)
    print_file_warnings(audit_input.warnings)
    with (
        interrupt_on_sigterm(),
        open_workers(executor, scheduler, workers, fork=state.owns_process, notify=warn) as pool,
    ):
        with show_run_progress() as progress:
            report = Auditor(pool, progress).audit(audit_input, old)
        folder = _save_scenarios(report, target_directory)
        _print_report(report, folder, fail_on, time.monotonic() - start_time)
        if report.is_interrupted:
            raise typer.Exit(INTERRUPTED)
        with OptionalOutput("the fixes") as override:
            if fix is not None:
                _write_fixes(report, audit_input, fix, nodes)
        if fix is None and report.changes.override and stack is not None:
            print_detail("next: --fix fixes.yml writes the fixes as an override file")
        with OptionalOutput("the page") as page:
            if save is not None:
                _write_page(report, folder, pool, save)
    if not (override.is_saved and page.is_saved):
        raise InvalidUsage("the report is complete, but a requested file wasn't saved")
    if any(entry.fails(fail_on) for entry in report.entries):
        raise typer.Exit(FAILED)
    raise typer.Exit(UNDECIDED if report.unchecked else OK)


def _split_paths(argument: str | None) -> list[Path]:
    """Split an argument at commas, as docker splits the value of `-c`."""
    from simswarm.scenario.shipped import find_scenario

    if argument is None:
        return []
    path = find_scenario(argument)
    return [path] if path.exists() else list(map(Path, argument.split(",")))


def _save_swarm_description(out: Path, *, with_services: bool) -> tuple[Path, dict[str, str]]:
    """Save a description of the running swarm.

    Returns:
        The path of its scenario file, and the node of each service that has a single task.
    """
    from simswarm.cli.init import read_running_swarm
    from simswarm.live.from_swarm.swarm_copy import SCENARIO_FILE, SwarmCopy
    from simswarm.runner.journal import compute_short_id

    copy = SwarmCopy(read_running_swarm(None), with_env=False, with_configs=False)
    files = copy.files() if with_services else copy.build_nodes_only_scenario()
    identity = compute_short_id({name: content.hex() for name, content in files.items()})

    def save(parent: Path) -> Path:
        folder = make_subfolder(parent, f"swarm-copy-{identity}")
        for name, content in files.items():
            if (path := folder / name).parent != folder:
                make_subfolder(folder, path.parent.name)
            write_file(path, content, private=True)
        return folder / SCENARIO_FILE

    return save_with_fallback(
        "the copy of the swarm", out, save
    ), copy.locate_single_task_services()


def _compute_stack_hash(
    out: Path,
    files: Sequence[Path],
    on: Path | None,
    env: Sequence[str] | None,
    env_files: Sequence[Path] | None,
) -> str:
    """Return a short hash that distinguishes this stack from others with the same file name."""
    from simswarm.analysis.audit.formatting import is_override_file
    from simswarm.runner.journal import compute_short_id

    # Ignore audit's override files, so that the fixed stack replaces the earlier findings.
    own = [file for file in files if not is_override_file(file)]
    paths = [identify_file(file, out) for file in (*own, on, *(env_files or ())) if file]
    return compute_short_id({"files": paths, "variables": redact_secret_options(None, env)[1]})


def _check_outputs(
    audit_input: AuditInput, folder: Path, fix: Path | None, save: Path | None
) -> None:
    """Reject invalid output paths before the runs start, and warn about unwritable ones."""
    from simswarm.analysis.audit.saving import require_replaceable

    check_outputs({"--fix": fix, "--save": save}, folder.parent)
    for description, path in (("the fixes", fix), ("the page", save)):
        if path is None:
            continue
        if os.path.isdir(path):
            raise InvalidUsage(f"{path} is a directory; specify a file for {description}")
        if real_path(path).is_relative_to(real_path(folder)):
            raise InvalidUsage(f"{path}: {folder} is reserved for scenarios; choose another path")
        with OptionalOutput(description):
            check_writable(path)
    if fix is not None:
        require_replaceable(fix)
    if fix is not None and len(audit_input.stacks) > 1:
        raise InvalidUsage("--fix takes one stack at a time: simswarm audit STACK --on SCENARIO")
    if save is not None and save.suffix in (".yaml", ".yml"):
        raise InvalidUsage(f"--save {save}: expected a file name for the page, such as audit.html")


def _save_scenarios(report: Report, folder: Path) -> Path | None:
    """Save the scenario of each finding, and return their directory, or None if saving failed."""
    from simswarm.analysis.audit.saving import save_scenarios

    scenarios = {entry.file_name: entry.finding.scenario for entry in report.entries}
    with OptionalOutput("the findings' scenarios; use --out DIR to choose another directory"):
        return save_scenarios(scenarios, folder)
    return None


def _write_page(report: Report, folder: Path | None, pool: Executor, path: Path) -> None:
    from simswarm.analysis.audit.page import render_audit_page

    check_writable(path)  # before all findings are run again
    with show_spinner("writing the page"):
        render_audit_page(report, folder, pool).save(path)
    print_detail(f"wrote {path}")


def _print_report(report: Report, folder: Path | None, fail_on: Severity, seconds: float) -> None:
    from simswarm.analysis.audit.formatting import WIDTH, build_ci_outcomes, format_report

    total = f"{report.counts()} · {plural(report.runs, 'run')}"
    if known := sum(not entry.is_new for entry in report.entries):
        total += f" · {known} not new"
    if report.is_interrupted:
        total = f"INCOMPLETE: interrupted, and no fix was tried · {total}"
    for line in format_report(report, folder, min(get_report_width() or WIDTH, WIDTH)):
        print_text(line, wrap=False)
    print_text("", total)
    print_status(f"took {seconds:.0f} s")
    if state.format in PIPELINE_FORMATS:
        print_outcomes(f"simswarm audit {report.name}", list(build_ci_outcomes(report, fail_on)))
    elif state.format != "text":
        print_json(report.to_json(folder))


def _write_fixes(
    report: Report, audit_input: AuditInput, path: Path, nodes: Mapping[str, str]
) -> None:
    from simswarm.analysis.audit.earlier_override import read_earlier_override
    from simswarm.analysis.audit.formatting import format_label_commands, format_override_file
    from simswarm.analysis.audit.saving import save_generated_file

    files = dict.fromkeys((*(source.document.file for source in audit_input.sources), str(path)))
    deploy = f"docker stack deploy {' '.join(f'-c {shlex.quote(file)}' for file in files)} STACK"
    earlier = read_earlier_override(path)
    earlier.require_data_protection_kept(audit_input, report.changes)
    save_generated_file(path, format_override_file(report, deploy, nodes))
    for warning in earlier.describe_new_labels(report.changes):
        warn(f"warning: {warning}")
    print_detail(
        f"wrote {path}" + ("; to deploy it:" if report.changes.override else ", without any fix")
    )
    if report.changes.override:
        for line in (*format_label_commands(report.changes.pins, nodes), deploy):
            print_detail(f"  {line}", wrap=False)
