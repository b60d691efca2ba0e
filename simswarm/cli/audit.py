"""`simswarm audit`: what will go wrong with a stack, and the fix, without a scenario."""

from __future__ import annotations

import shlex
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal, get_args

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
)
from simswarm.cli.sweep import EXECUTOR, JOBS, SCHEDULER
from simswarm.cli.variables import ENV, ENV_FILE, variable_settings
from simswarm.swarm.base.words import plural
from simswarm.userfiles import check_writable, make_subfolder, remove_file, write_file

if TYPE_CHECKING:
    from simswarm.experiments.audit.checks import Severity
    from simswarm.experiments.audit.report import Report
    from simswarm.experiments.audit.subject import Subject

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
    fix: Annotated[Path | None, typer.Option(help="Write the fixes to this override file.")] = None,
    save: Annotated[
        Path | None, typer.Option(help="Write a page that shows each finding's run.")
    ] = None,
    workers: JOBS = None,
    executor: EXECUTOR = "local",
    scheduler: SCHEDULER = None,
) -> None:
    """Find what will go wrong with a stack, and try the fixes.

    Each node dies, all are patched, and each service gets a good and a broken release. Findings are
    data (a task starts without it), outage (until somebody acts) and blip (it heals by itself).
    """
    from simswarm.experiments.audit.auditor import Auditor
    from simswarm.experiments.audit.subject import read_subject
    from simswarm.experiments.executor import open_workers

    began, files, nodes = time.monotonic(), _files(stack), dict[str, str]()
    if from_swarm and on is not None:
        raise InvalidUsage("--on and --from-swarm both name a cluster: give one of them")
    if not files and (fix is not None or not from_swarm):
        raise InvalidUsage("which stack? simswarm audit stack.yml")
    if from_swarm:
        on, nodes = _copy_swarm(with_services=not files)
        files, on = (files, on) if files else ([on], None)
    variables = variable_settings(env, env_file)
    subject = read_subject(files, on, variables)
    old = None if against is None else read_subject(_files(against), on, variables, files)
    _check_outputs(
        subject, [*files, *_files(against), *(env_file or ()), *filter(None, [on])], fix, save
    )
    warn_of_files(subject.warnings)
    folder = make_subfolder(AUDITS, subject.name)
    with (
        sigterm_interrupts(),
        open_workers(executor, scheduler, workers, fork=state.owns_process) as pool,
    ):
        with counted_runs() as progress:
            report = Auditor(pool, progress).audit(subject, old)
        _save_scenarios(report, folder)
        _show(report, folder, fail_on, time.monotonic() - began)
        if report.is_interrupted:
            raise typer.Exit(INTERRUPTED)
        if fix is not None:
            _write_fixes(report, subject, fix, nodes)
        elif report.changes.override and stack is not None:
            put_detail("next: --fix fixes.yml writes the fixes as an override file")
        if save is not None:
            from simswarm.experiments.audit.page import audit_page

            with activity("writing the page"):
                audit_page(report, folder, pool).save(save)
            put_detail(f"wrote {save}")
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


def _copy_swarm(*, with_services: bool) -> tuple[Path, dict[str, str]]:
    """Save a copy of the running swarm. Return its scenario, and the node of each single task."""
    from simswarm.cli.init import read_running_swarm
    from simswarm.runner.serve.from_swarm.swarm_copy import SCENARIO_FILE, SwarmCopy

    copy = SwarmCopy(read_running_swarm(None), with_env=False, with_configs=False)
    folder = make_subfolder(AUDITS, "swarm-copy")
    for name, content in (copy.files() if with_services else copy.nodes_alone()).items():
        if (path := folder / name).parent != folder:
            make_subfolder(folder, path.parent.name)
        write_file(path, content, private=True)
    return folder / SCENARIO_FILE, copy.nodes_of_single_tasks()


def _check_outputs(
    subject: Subject, inputs: Sequence[Path], fix: Path | None, save: Path | None
) -> None:
    """Fail before the runs if a file can't be written, or must not be."""
    from simswarm.experiments.audit.showing import is_override_file

    stacks = (Path(source.document.file) for source in subject.sources)
    read = {file.resolve() for file in (*inputs, *stacks)}
    for flag, path in (("--fix", fix), ("--save", save)):
        if path is not None and path.resolve() in read:
            raise InvalidUsage(f"{flag} {path}: that is an input, which an audit never changes")
        if path is not None:
            check_writable(path)
    if fix is not None and fix.is_file() and not is_override_file(fix):
        raise InvalidUsage(f"--fix {fix}: that file exists, and no audit wrote it: name another")
    if fix is not None and len(subject.stacks) > 1:
        raise InvalidUsage("--fix takes one stack at a time: simswarm audit STACK --on SCENARIO")
    if save is not None and save.suffix in (".yaml", ".yml"):
        raise InvalidUsage(f"--save {save}: name a file for the page, such as audit.html")


def _save_scenarios(report: Report, folder: Path) -> None:
    """Write the scenario of each finding, and remove those of findings that are gone."""
    from simswarm.scenario.model.audit import Check

    for stale in folder.glob("*.yaml"):
        if stale.name.startswith(get_args(Check)):
            remove_file(stale)
    for entry in report.entries:
        write_file(folder / entry.file_name, entry.finding.scenario)


def _show(report: Report, folder: Path, fail_on: Severity, seconds: float) -> None:
    from simswarm.experiments.audit.showing import WIDTH, outcomes, text

    total = f"{report.counts()} · {plural(report.runs, 'run')}"
    if known := sum(not entry.is_new for entry in report.entries):
        total += f" · {known} not new"
    if report.is_interrupted:
        total = f"INCOMPLETE: interrupted, and no fix was tried · {total}"
    for line in text(report, folder, min(report_width() or WIDTH, WIDTH)):
        put_text(line, wrap=False)
    put_text(f"\n{total}")
    say(f"took {seconds:.0f} s")
    if state.format in PIPELINE_FORMATS:
        put_outcomes(f"simswarm audit {report.name}", list(outcomes(report, fail_on)))
    elif state.format != "text":
        put_json(report.to_json(folder))


def _write_fixes(report: Report, subject: Subject, path: Path, nodes: Mapping[str, str]) -> None:
    from simswarm.experiments.audit.showing import commands, override_file

    files = dict.fromkeys((*(source.document.file for source in subject.sources), str(path)))
    deploy = f"docker stack deploy {' '.join(f'-c {shlex.quote(file)}' for file in files)} STACK"
    write_file(path, override_file(report, deploy, nodes))
    put_detail(
        f"wrote {path}" + ("; to deploy it:" if report.changes.override else ", without any fix")
    )
    if report.changes.override:
        for line in (*commands(report.changes.pins, nodes), deploy):
            put_detail(f"  {line}", wrap=False)
