"""`simswarm audit`: finds the failure modes of a stack and tests fixes, without a scenario."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from simswarm.cli.exits import (
    INTERRUPTED,
    LIVE,
    VERDICTS,
    InvalidUsage,
    handle_errors,
    interrupt_on_sigterm,
    print_failure,
)
from simswarm.cli.options import (
    EXECUTOR,
    JOBS,
    SCHEDULER,
    format_options,
    format_variable_options,
    parse_stack_argument,
)
from simswarm.cli.outputs import identify_file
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
from simswarm.cli.variables import (
    ENV,
    ENV_FILE,
    build_variable_overrides,
    redact_overrides,
    warn_of_unexported_variables,
)
from simswarm.files.userfiles import (
    OptionalOutput,
    check_outputs,
    check_writable,
    make_subfolder,
    real_path,
    write_file,
)

if TYPE_CHECKING:
    from concurrent.futures import Executor

    from simswarm.audits.inputs.audit_input import AuditInput
    from simswarm.audits.report import Entry, Report, Threshold
    from simswarm.cli.audit_fixes import OverrideFile

AUDITS = Path(".simswarm/audit")
STACKS = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="STACK...|SCENARIO",
        help="A stack file or a scenario. Several stacks share one swarm, and are given as "
        "NAME=FILE. Comma-separated files (a.yml,b.yml) are merged into one stack.",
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
NODES = Annotated[
    int | None,
    typer.Option(
        "--nodes",
        metavar="N",
        help="Audit on this many nodes: one manager up to 2 nodes, otherwise three.",
    ),
]
FAIL_ON = Annotated[
    Literal["data", "outage", "blip"],
    typer.Option(
        metavar="SEVERITY",
        help="Exit with code 1 if a finding has at least this severity: blip, outage or data.",
    ),
]
STRICT = Annotated[
    bool,
    typer.Option(
        "--strict",
        help="Also fail on limitations, which no safe change to the stack file removes, and on the "
        "downtimes of a service that may be a one-off command.",
    ),
]
FIX = Annotated[
    Path | None,
    typer.Option(
        metavar="FILE",
        help="Write the fixes to this Compose override file. Several stacks get one each: "
        "fixes.yml becomes fixes.STACK.yml.",
    ),
]
SAVE = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="Write an HTML page that shows the run behind each finding."),
]
OUT = Annotated[
    Path,
    typer.Option(metavar="DIR", help="Save the scenario of each finding under this directory."),
]
INSPECT_IMAGES = Annotated[
    bool,
    typer.Option(
        "--inspect-images",
        help="Read volumes, health checks and stop signals from the images on the local engine.",
    ),
]
ALLOW_OUTSIDE_FILES = Annotated[
    bool,
    typer.Option(
        "--allow-outside-files",
        help="Follow symbolic links and file references that lead outside the project.",
    ),
]

AGAINST = Annotated[
    list[str] | None,
    typer.Option(
        metavar="STACK",
        help="Compare with this older stack, and fail only on new findings. For several stacks, "
        "repeat the option with NAME=FILE.",
    ),
]


@dataclass(frozen=True)
class _Outputs:
    """The files that an audit writes."""

    folder: Path
    """The directory for the scenarios of the findings."""
    overrides: Sequence[OverrideFile]
    page: Path | None
    nodes: Mapping[str, str]
    """The real node of each service, if known, for the commands that come with the overrides."""
    command: Sequence[str]
    """The words that repeat this audit, if `--fix` is possible but was not given."""
    audit_options: Sequence[str]
    """The options that affect the result, for the command that audits the overrides."""


@handle_errors
def audit(
    stacks: STACKS = None,
    on: ON = None,
    from_swarm: FROM_SWARM = False,
    node_count: NODES = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    inspect_images: INSPECT_IMAGES = False,
    fail_on: FAIL_ON = "outage",
    strict: STRICT = False,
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
    from simswarm.audits.inputs.options import InputOptions
    from simswarm.audits.inputs.versions import read_versions
    from simswarm.audits.report import Threshold
    from simswarm.cli.audit_fixes import plan_override_files, read_earlier_labels
    from simswarm.parallel.executor import open_workers
    from simswarm.scenario.loading.stack_arguments import StackArgument

    start_time = time.monotonic()
    nodes = dict[str, str]()
    arguments = [parse_stack_argument(text) for text in stacks or ()]
    cluster = format_options({"--on": on, "--nodes": node_count, "--from-swarm": from_swarm})
    if not arguments and (fix is not None or not from_swarm):
        raise InvalidUsage("expected a stack file, as in: simswarm audit stack.yml")
    if from_swarm:
        _refuse_second_cluster(on, node_count)
        on, nodes = _save_swarm_description(out, with_services=not arguments)
        arguments, on = (arguments, on) if arguments else ([StackArgument((on,))], None)
    variables = build_variable_overrides(env, env_file)
    options = InputOptions(
        on=on,
        nodes=node_count,
        task_hosts=nodes,
        variables=variables,
        allow_outside_files=allow_outside_files,
    )
    older = [parse_stack_argument(text) for text in against] if against else None
    audit_input, old, files = read_versions(arguments, older, options)
    _warn_of_unused_env(env, audit_input, old)
    if inspect_images:
        audit_input, old = _inspect_images(audit_input), old and _inspect_images(old)
    folder = out / _name_folder(audit_input, out, [*files, on, *(env_file or ())], env)
    overrides = plan_override_files(audit_input, fix)
    threshold = Threshold(fail_on, is_strict=strict)
    switches = {"--inspect-images": inspect_images, "--allow-outside-files": allow_outside_files}
    other_options = [
        *format_variable_options(redact_overrides(audit_input.scenario, None, env, env_file)),
        *format_options(switches),
        *_format_verdict_options(against, threshold),
    ]
    command = ["simswarm", "audit", *stacks, *cluster, *other_options] if stacks and not fix else []
    audit_options = [*_format_scenario_option(files, on), *cluster, *other_options]
    outputs = _Outputs(folder, overrides, save, nodes, command, audit_options)
    _check_outputs(outputs)
    audit_input = replace(audit_input, earlier_labels=read_earlier_labels(overrides))
    print_file_warnings(audit_input.warnings)
    with (
        interrupt_on_sigterm(),
        open_workers(executor, scheduler, workers, fork=state.owns_process, notify=warn) as pool,
    ):
        report = _run_audit(audit_input, old, threshold, outputs, pool, start_time)
    raise typer.Exit(VERDICTS[report.decide_verdict(fail_on=fail_on, strict=strict)])


def _run_audit(
    audit_input: AuditInput,
    old: AuditInput | None,
    threshold: Threshold,
    outputs: _Outputs,
    pool: Executor,
    start_time: float,
) -> Report:
    """Run the experiments, print the report, and write the requested files."""
    from simswarm.audits.auditor import Auditor
    from simswarm.audits.checks.acceptance import describe_unused_rules
    from simswarm.cli.audit_fixes import write_override_files

    with show_run_progress() as progress:
        report = Auditor(pool, progress, _print_first_findings).audit(audit_input, old)
    folder = _save_scenarios(report, outputs.folder)
    print_status(f"took {time.monotonic() - start_time:.0f} s")
    _print_report(report, threshold, folder, outputs.command)
    if report.is_interrupted:
        raise typer.Exit(INTERRUPTED)
    print_file_warnings(describe_unused_rules(report.findings, audit_input.acceptance_rules))
    with OptionalOutput("the fixes") as override:
        if outputs.overrides:
            write_override_files(
                report, audit_input, outputs.overrides, outputs.nodes, outputs.audit_options
            )
    with OptionalOutput("the page") as page:
        if outputs.page is not None:
            _write_page(report, threshold, folder, pool, outputs.page)
    if not (override.is_saved and page.is_saved):
        raise InvalidUsage("the report is complete, but a requested file wasn't saved")
    return report


def _refuse_second_cluster(on: Path | None, node_count: int | None) -> None:
    """Refuse the options that describe another cluster than `--from-swarm` does."""
    if on is not None or node_count is not None:
        other = "--nodes" if on is None else "--on"
        raise InvalidUsage(f"{other} and --from-swarm both specify a cluster; use only one of them")


def _format_scenario_option(files: Sequence[Path], on: Path | None) -> list[str]:
    """Return the option that keeps an audited scenario's cluster for an audit of its files."""
    from simswarm.audits.inputs.reading import is_scenario

    return [] if on else format_options({"--on": next(filter(is_scenario, files), None)})


def _format_verdict_options(against: list[str] | None, threshold: Threshold) -> list[str]:
    """Return the options that decide which findings fail an audit, without the defaults."""
    fail_on = None if threshold.severity == "outage" else threshold.severity
    return format_options(
        {"--against": against, "--fail-on": fail_on, "--strict": threshold.is_strict}
    )


def _warn_of_unused_env(env: Sequence[str] | None, new: AuditInput, old: AuditInput | None) -> None:
    """Warn about each variable that `--env` sets and that no stack uses, as after a typo."""
    origins = (*new.origins, *(old.origins if old else ()))
    used = {name for origin in origins for name in origin.variables}
    for name in dict.fromkeys(word.partition("=")[0] for word in env or ()):
        if name not in used:
            warn(f"warning: --env {name} has no effect: the stack doesn't use this variable")


def _inspect_images(audit_input: AuditInput) -> AuditInput:
    """Add the settings of the local images. If the engine doesn't respond, exit with code 6."""
    from simswarm.audits.inputs.inspected_images import add_inspected_images
    from simswarm.swarm.base.errors import Unavailable

    try:
        return add_inspected_images(audit_input)
    except Unavailable as error:
        message = f"--inspect-images: {error.message}"
        warn(f"error: {message}", "  start Docker, set DOCKER_HOST, or omit the option")
        print_failure(LIVE, message)
        raise typer.Exit(LIVE) from None


def _save_swarm_description(out: Path, *, with_services: bool) -> tuple[Path, dict[str, str]]:
    """Save a description of the running swarm.

    Returns:
        The path of its scenario file, and the node of each service that has a single task.
    """
    from simswarm.cli.from_swarm import read_running_swarm, refuse_from_swarm_on_windows

    refuse_from_swarm_on_windows()
    from simswarm.live.from_swarm.swarm_copy import SCENARIO_FILE, SwarmCopy
    from simswarm.runner.results.journal import compute_short_id

    copy = SwarmCopy(read_running_swarm(None), with_env=False, with_configs=False)
    files = copy.files() if with_services else copy.build_nodes_only_scenario()
    identity = compute_short_id({name: content.hex() for name, content in files.items()})
    folder = make_subfolder(out, f"swarm-copy-{identity}")
    for name, content in files.items():
        if (path := folder / name).parent != folder:
            make_subfolder(folder, path.parent.name)
        write_file(path, content, private=True)
    return folder / SCENARIO_FILE, copy.locate_single_task_services()


def _name_folder(
    audit_input: AuditInput, out: Path, files: Sequence[Path | None], env: Sequence[str] | None
) -> str:
    """Return a name that distinguishes this stack from others with the same file name."""
    from simswarm.runner.results.journal import compute_short_id

    paths = [identify_file(file, out) for file in files if file]
    variables = redact_overrides(audit_input.scenario, env=env).variables
    return f"{audit_input.name}-{compute_short_id({'files': paths, 'variables': variables})}"


def _check_outputs(outputs: _Outputs) -> None:
    """Reject invalid output paths before the runs start, and warn about unwritable ones."""
    from simswarm.audits.output.saving import require_replaceable

    warn_of_unexported_variables(outputs.audit_options)
    folder = outputs.folder
    save = outputs.page
    overrides = [file.path for file in outputs.overrides]
    for fix in (*overrides, None):
        check_outputs({"--fix": fix, "--save": save}, folder.parent)
    for description, path in (*(("the fixes", path) for path in overrides), ("the page", save)):
        if path is None:
            continue
        if os.path.isdir(path):
            raise InvalidUsage(f"{path} is a directory; specify a file for {description}")
        if real_path(path).is_relative_to(real_path(folder)):
            raise InvalidUsage(f"{path}: {folder} is reserved for scenarios; choose another path")
        with OptionalOutput(description):
            check_writable(path)
    for path in overrides:
        require_replaceable(path)
    if save is not None and save.suffix in (".yaml", ".yml"):
        raise InvalidUsage(f"--save {save}: expected a file name for the page, such as audit.html")


def _save_scenarios(report: Report, folder: Path) -> Path | None:
    """Save the scenario of each finding, and return their directory, or None if saving failed."""
    from simswarm.audits.output.saving import save_scenarios

    with OptionalOutput("the findings' scenarios; use --out DIR to choose another directory"):
        return save_scenarios(report.scenarios, folder)
    return None


def _write_page(
    report: Report, threshold: Threshold, folder: Path | None, pool: Executor, path: Path
) -> None:
    from simswarm.audits.output.page.document import render_audit_page
    from simswarm.audits.summary import summarize

    check_writable(path)  # before all findings are run again
    with show_spinner("writing the page"):
        render_audit_page(report, summarize(report, threshold), folder, pool).save(path)
    print_detail(f"wrote {path}")


def _print_first_findings(entries: Sequence[Entry]) -> None:
    """Show the serious findings on a terminal while the fixes are tested."""
    from simswarm.audits.report import Threshold
    from simswarm.audits.wording import describe_risk

    if state.shows_progress:
        findings = [entry.finding for entry in entries if Threshold().is_exceeded_by(entry)]
        for finding in findings:
            print_status(f"found: {describe_risk(finding, finding.service or '')}", style="dim")


def _print_report(
    report: Report, threshold: Threshold, folder: Path | None, command: Sequence[str]
) -> None:
    from simswarm.audits.output.ci_outcomes import build_ci_outcomes
    from simswarm.audits.output.text_report import TextReport
    from simswarm.audits.summary import summarize

    summary = summarize(report, threshold)
    text = TextReport(report, summary, folder, get_report_width(), state.verbose)
    print_text(*text.format_body(), *text.format_verdict(), wrap=False)
    for line in text.format_next_steps(command):
        print_detail(line, wrap=False)
    if state.format in PIPELINE_FORMATS:
        print_outcomes(f"simswarm audit {report.name}", list(build_ci_outcomes(report, threshold)))
    elif state.format != "text":
        print_json(report.to_json(folder, fail_on=threshold.severity, strict=threshold.is_strict))
