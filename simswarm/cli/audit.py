"""`simswarm audit`: what will go wrong with a stack, and the fix, without a scenario."""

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
    guarded,
    sigterm_interrupts,
)
from simswarm.cli.outputs import identify_file, save_with_fallback
from simswarm.cli.progress import activity, counted_runs
from simswarm.cli.show import warn_of_files
from simswarm.cli.state import (
    PIPELINE_FORMATS,
    put_detail,
    put_json,
    put_outcomes,
    put_text,
    report_width,
    say,
    state,
    warn,
)
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER
from simswarm.cli.variables import ENV, ENV_FILE, variable_settings, without_secrets
from simswarm.files.userfiles import (
    ByProduct,
    check_outputs,
    check_writable,
    make_subfolder,
    real_path,
    write_file,
)
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from simswarm.analysis.audit.checks import Severity
    from simswarm.analysis.audit.report import Report
    from simswarm.analysis.audit.subject import Subject

AUDITS = Path(".simswarm/audit")
STACK = Annotated[
    str | None,
    typer.Argument(
        metavar="STACK|SCENARIO", help="A stack file (a.yml,b.yml are merged), or a scenario."
    ),
]
ON = Annotated[
    Path | None, typer.Option(help="A scenario that describes your cluster and programs.")
]
FROM_SWARM = Annotated[
    bool,
    typer.Option(
        "--from-swarm", help="Use a running swarm's nodes; without STACK, its services too."
    ),
]
FAIL_ON = Annotated[
    Literal["data", "outage", "blip"], typer.Option(help="Exit with 1 from this severity upwards.")
]
FIX = Annotated[Path | None, typer.Option(help="Write the fixes to this override file.")]
SAVE = Annotated[Path | None, typer.Option(help="Write a page that shows each finding's run.")]
OUT = Annotated[
    Path, typer.Option(metavar="DIR", help="Save the findings' scenarios below this directory.")
]
ALLOW_OUTSIDE_FILES = Annotated[
    bool,
    typer.Option("--allow-outside-files", help="Follow links and references out of the project."),
]


@guarded
def audit(
    stack: STACK = None,
    on: ON = None,
    from_swarm: FROM_SWARM = False,
    env: ENV = None,
    env_file: ENV_FILE = None,
    fail_on: FAIL_ON = "outage",
    against: Annotated[
        str | None, typer.Option(help="An older stack: fail only on what is new.")
    ] = None,
    fix: FIX = None,
    save: SAVE = None,
    out: OUT = AUDITS,
    allow_outside_files: ALLOW_OUTSIDE_FILES = False,
    workers: JOBS = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Find what will go wrong with a stack, and try the fixes.

    Each node dies, all are patched, and each service gets a good and a broken release. Findings are
    data (a task starts without it), outage (until somebody acts) and blip (it heals by itself).
    """
    from simswarm.analysis.audit.auditor import Auditor
    from simswarm.analysis.audit.earlier_override import read_earlier_override
    from simswarm.analysis.audit.subject import read_subject
    from simswarm.runner.executor import open_workers

    began, files, nodes = time.monotonic(), _files(stack), dict[str, str]()
    if from_swarm and on is not None:
        raise InvalidUsage("--on and --from-swarm both name a cluster: give one of them")
    if not files and (fix is not None or not from_swarm):
        raise InvalidUsage("which stack? simswarm audit stack.yml")
    if from_swarm:
        on, nodes = _copy_swarm(out, with_services=not files)
        files, on = (files, on) if files else ([on], None)
    variables = variable_settings(env, env_file)
    read = partial(read_subject, allow_outside_files=allow_outside_files)
    subject = read(files, on, variables)
    old = None if against is None else read(_files(against), on, variables, files)
    wanted = out / f"{subject.name}-{_identify_stack(out, files, on, env, env_file)}"
    _check_outputs(subject, wanted, fix, save)
    if fix is not None:
        subject = replace(subject, earlier_labels=read_earlier_override(fix).labels)
    warn_of_files(subject.warnings)
    with (
        sigterm_interrupts(),
        open_workers(executor, scheduler, workers, fork=state.owns_process, notify=warn) as pool,
    ):
        with counted_runs() as progress:
            report = Auditor(pool, progress).audit(subject, old)
        folder = _save_scenarios(report, wanted)
        _show(report, folder, fail_on, time.monotonic() - began)
        if report.is_interrupted:
            raise typer.Exit(INTERRUPTED)
        with ByProduct("the fixes") as override:
            if fix is not None:
                _write_fixes(report, subject, fix, nodes)
        if fix is None and report.changes.override and stack is not None:
            put_detail("next: --fix fixes.yml writes the fixes as an override file")
        with ByProduct("the page") as page:
            if save is not None:
                _write_page(report, folder, pool, save)
    if not (override.is_saved and page.is_saved):
        raise InvalidUsage("the report is complete, but a requested file wasn't saved")
    if any(entry.fails(fail_on) for entry in report.entries):
        raise typer.Exit(FAILED)
    raise typer.Exit(UNDECIDED if report.unchecked else OK)


def _files(argument: str | None) -> list[Path]:
    """Split an argument at commas, as docker splits the value of `-c`."""
    from simswarm.scenario.shipped import find_scenario

    if argument is None:
        return []
    whole = find_scenario(argument)
    return [whole] if whole.exists() else list(map(Path, argument.split(",")))


def _copy_swarm(out: Path, *, with_services: bool) -> tuple[Path, dict[str, str]]:
    """Save a copy of the running swarm. Return its scenario, and the node of each single task."""
    from simswarm.cli.init import read_running_swarm
    from simswarm.live.from_swarm.swarm_copy import SCENARIO_FILE, SwarmCopy
    from simswarm.runner.journal import short_id

    copy = SwarmCopy(read_running_swarm(None), with_env=False, with_configs=False)
    files = copy.files() if with_services else copy.nodes_alone()
    identity = short_id({name: content.hex() for name, content in files.items()})

    def save(parent: Path) -> Path:
        folder = make_subfolder(parent, f"swarm-copy-{identity}")
        for name, content in files.items():
            if (path := folder / name).parent != folder:
                make_subfolder(folder, path.parent.name)
            write_file(path, content, private=True)
        return folder / SCENARIO_FILE

    return save_with_fallback("the copy of the swarm", out, save), copy.nodes_of_single_tasks()


def _identify_stack(
    out: Path,
    files: Sequence[Path],
    on: Path | None,
    env: Sequence[str] | None,
    env_files: Sequence[Path] | None,
) -> str:
    """Return digits that tell this stack from others whose first file has the same name."""
    from simswarm.analysis.audit.showing import is_override_file
    from simswarm.runner.journal import short_id

    # With audit's own fixes it is still the same stack, whose fixed findings should disappear.
    own = [file for file in files if not is_override_file(file)]
    paths = [identify_file(file, out) for file in (*own, on, *(env_files or ())) if file]
    return short_id({"files": paths, "variables": without_secrets(None, env)[1]})


def _check_outputs(subject: Subject, folder: Path, fix: Path | None, save: Path | None) -> None:
    """Fail before the runs if a file must not be written, and warn if it can't be."""
    from simswarm.analysis.audit.saving import require_replaceable

    check_outputs({"--fix": fix, "--save": save}, folder.parent)
    for description, path in (("the fixes", fix), ("the page", save)):
        if path is None:
            continue
        if os.path.isdir(path):
            raise InvalidUsage(f"{path} is a directory: name a file for {description}")
        if real_path(path).is_relative_to(real_path(folder)):
            raise InvalidUsage(f"{path}: {folder} is for the scenarios; choose another path")
        with ByProduct(description):
            check_writable(path)
    if fix is not None:
        require_replaceable(fix)
    if fix is not None and len(subject.stacks) > 1:
        raise InvalidUsage("--fix takes one stack at a time: simswarm audit STACK --on SCENARIO")
    if save is not None and save.suffix in (".yaml", ".yml"):
        raise InvalidUsage(f"--save {save}: name a file for the page, such as audit.html")


def _save_scenarios(report: Report, folder: Path) -> Path | None:
    """Write the scenario of each finding. Return their directory; None if they aren't saved."""
    from simswarm.analysis.audit.saving import save_scenarios

    scenarios = {entry.file_name: entry.finding.scenario for entry in report.entries}
    with ByProduct("the findings' scenarios; --out DIR names another directory"):
        return save_scenarios(scenarios, folder)
    return None


def _write_page(report: Report, folder: Path | None, pool: Executor, path: Path) -> None:
    from simswarm.analysis.audit.page import audit_page

    check_writable(path)  # before all findings are run again
    with activity("writing the page"):
        audit_page(report, folder, pool).save(path)
    put_detail(f"wrote {path}")


def _show(report: Report, folder: Path | None, fail_on: Severity, seconds: float) -> None:
    from simswarm.analysis.audit.showing import WIDTH, outcomes, text

    total = f"{report.counts()} · {plural(report.runs, 'run')}"
    if known := sum(not entry.is_new for entry in report.entries):
        total += f" · {known} not new"
    if report.is_interrupted:
        total = f"INCOMPLETE: interrupted, and no fix was tried · {total}"
    for line in text(report, folder, min(report_width() or WIDTH, WIDTH)):
        put_text(line, wrap=False)
    put_text("", total)
    say(f"took {seconds:.0f} s")
    if state.format in PIPELINE_FORMATS:
        put_outcomes(f"simswarm audit {report.name}", list(outcomes(report, fail_on)))
    elif state.format != "text":
        put_json(report.to_json(folder))


def _write_fixes(report: Report, subject: Subject, path: Path, nodes: Mapping[str, str]) -> None:
    from simswarm.analysis.audit.earlier_override import read_earlier_override
    from simswarm.analysis.audit.saving import save_generated
    from simswarm.analysis.audit.showing import commands, override_file

    files = dict.fromkeys((*(source.document.file for source in subject.sources), str(path)))
    deploy = f"docker stack deploy {' '.join(f'-c {shlex.quote(file)}' for file in files)} STACK"
    earlier = read_earlier_override(path)
    earlier.require_protection(subject, report.changes)
    save_generated(path, override_file(report, deploy, nodes))
    for warning in earlier.describe_new_labels(report.changes):
        warn(f"warning: {warning}")
    put_detail(
        f"wrote {path}" + ("; to deploy it:" if report.changes.override else ", without any fix")
    )
    if report.changes.override:
        for line in (*commands(report.changes.pins, nodes), deploy):
            put_detail(f"  {line}", wrap=False)
