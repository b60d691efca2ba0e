"""`simswarm live`: runs simswarm's nodes as real processes, with real containers.

    live check FILE   list the parts of a scenario that can't run live
    live up           start one process per node, and form a swarm
    live run FILE     run a scenario on that swarm, or on a temporary swarm
    live env          print the variables that point the docker client at the swarm
    live watch        follow the swarm's story, or its trace
    live down         remove the swarm's processes, containers and files

After an error, Ctrl-C or SIGTERM, `up` and `run` tear down what they started. After SIGKILL, `down`
cleans up using the state directory. The implementation is in `worlds/live/` and `live/`.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli import show
from simswarm.cli.exits import LIVE, VERDICTS, InvalidUsage, as_usage_error, print_failure
from simswarm.cli.help import Command
from simswarm.cli.live_setup import (
    ALLOW_PRIVILEGES,
    ON,
    EngineName,
    SwarmName,
    build_live_options,
    check_before_run,
    handle_live_errors,
    read_live_scenario,
)
from simswarm.cli.options import (
    FILE,
    OUT,
    SET,
    TRACE,
    build_overrides,
    build_rerun_arguments,
    check_run_outputs,
    parse_duration_option,
)
from simswarm.cli.state import (
    print_detail,
    print_json,
    print_status,
    print_text,
    put,
    split_message,
    state,
    warn,
)
from simswarm.cli.strategy import STRATEGY, format_strategy_option
from simswarm.cli.variables import ENV, ENV_FILE, redact_overrides
from simswarm.extras import is_installed, needed_by
from simswarm.quoting import format_command, quote
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, NotFound
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.files.problems import Problem
    from simswarm.live.masking import SwarmSecrets
    from simswarm.live.options import LiveOptions
    from simswarm.live.preflight import BackendStatus
    from simswarm.live.runner import AnyLiveWorld
    from simswarm.live.supervisor.state import StateFolder
    from simswarm.runner.results.run import Run
    from simswarm.swarm.base.trace.record import TraceRecord

FOREVER = 1 << 62
"""A practically infinite duration, in nanoseconds."""


NAME = Annotated[str, typer.Option("--name", metavar="NAME", help="The name of the live swarm.")]
FOLDER = Annotated[
    Path | None,
    typer.Option(
        "--dir",
        metavar="DIR",
        help="The directory that holds the state of live swarms. Default: .simswarm/live.",
    ),
]
ENGINE = Annotated[
    EngineName,
    typer.Option(
        "--engine",
        metavar="docker|none",
        help="The container engine. With none, containers exist only in memory.",
    ),
]
SWARM = Annotated[
    SwarmName,
    typer.Option(
        "--swarm",
        metavar="simswarm|docker",
        help="The swarm implementation: simswarm's nodes, or Docker's own swarm mode.",
    ),
]

app = typer.Typer(
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    help="Run a swarm in real time, on real Docker engines.\n\n"
    "\b\nExample:\n  simswarm live run leader-crash",
)


# ── check ────────────────────────────────────────────────────────────────────────────────────


@app.command("check", cls=Command)
@handle_live_errors
def check(
    file: FILE,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    swarm: SWARM = "simswarm",
    on: ON = "",
    engine: ENGINE = "docker",
    allow_privileges: ALLOW_PRIVILEGES = False,
) -> None:
    """Check that a scenario can run live.

    Lists the requirements that the machines don't meet, and the unsupported parts of the scenario.

    Example:
        simswarm live check scenario.yaml --swarm docker
    """
    from simswarm.live.preflight import check_backend_and_scenario

    settings = build_overrides(set, env, env_file)
    options = build_live_options(swarm, engine, on, allow_privileges=allow_privileges)
    reading = read_live_scenario(file, settings)
    backend, problems = check_backend_and_scenario(reading, options)
    refused = [problem for problem in problems if problem.is_error]
    if state.format == "text":
        _print_live_support_report(file, backend, problems, len(refused))
    else:
        found = [problem.to_json() for problem in problems]
        print_json(
            {"file": file, "backend": backend.to_json(), "refused": len(refused), "problems": found}
        )
    if refused or not backend.is_usable:
        raise typer.Exit(LIVE)


def _print_live_support_report(
    file: str, backend: BackendStatus, problems: list[Problem], refused: int
) -> None:
    from simswarm.live.support import LIVE_ACTIONS

    put(f"backend   {backend.text}")
    for requirement in backend.unmet_requirements:
        print_text(f"{'missing' if requirement.is_fatal else 'note':<9} {requirement.text}")
    print_text(f"supports  {' '.join(LIVE_ACTIONS)} · traffic (HTTP)")
    for problem in problems:
        put(*problem.text().splitlines())
    if refused:
        print_text(f"{file}: {refused} refused")
    elif backend.is_reachable is None:
        print_text(f"{file}: can't be run live without the `live` extra; no engine was checked")
    elif not backend.is_reachable:
        print_text(f"{file}: can't be run live without an engine; its images weren't checked")
    elif not backend.is_usable:
        print_text(f"{file}: can't be run live on these machines")
    else:
        print_text(f"{file}: can be run live{', with the differences above' if problems else ''}")


# ── up, down, watch ──────────────────────────────────────────────────────────────────────────


@app.command("up", cls=Command)
@handle_live_errors
def up(
    managers: Annotated[
        int, typer.Option(min=1, max=99, metavar="N", help="The number of managers.")
    ] = 3,
    workers: Annotated[
        int, typer.Option(min=0, max=200, metavar="N", help="The number of workers.")
    ] = 2,
    name: NAME = "default",
    dir: FOLDER = None,
    swarm: SWARM = "simswarm",
    on: ON = "",
    engine: ENGINE = "docker",
    tick: Annotated[
        str, typer.Option(metavar="DURATION", help="The Raft tick interval, such as 200ms.")
    ] = "1s",
) -> None:
    """Start the nodes and form a live swarm.

    Example:
        simswarm live up --managers 3 --workers 2
    """
    from simswarm.live.runner import form_swarm
    from simswarm.live.session import start_swarm, take_down_on_error
    from simswarm.live.watchdog import start_watchdog
    from simswarm.scenario.model import Scenario
    from simswarm.scenario.model.cluster import Cluster, RaftTuning
    from simswarm.swarm.base.time import MILLISECOND

    if parse_duration_option(tick, "--tick") < MILLISECOND:
        raise InvalidUsage("--tick: expected at least 1ms")
    raft = RaftTuning.model_validate({"tick": tick})
    cluster = Cluster(managers=managers, workers=workers, raft=raft)
    folder = _get_state_directory(name, dir)
    with take_down_on_error(folder, print_status):
        scenario = Scenario(simswarm=1, name="up", cluster=cluster)
        world = start_swarm(folder, scenario, build_live_options(swarm, engine, on), print_status)
        try:
            took = form_swarm(world, cluster, scenario.seed)
            _print_nodes(world, took, _format_swarm_selector(name, dir))
        finally:
            world.close()
        start_watchdog(folder)


def _format_swarm_selector(name: str, dir: Path | None) -> str:
    """Return the options that select this swarm in another command, each preceded by a space."""
    words = [] if name == "default" else ["--name", name]
    words += [] if dir is None else ["--dir", str(dir)]
    return "".join(f" {quote(word)}" for word in words)


def _print_nodes(world: AnyLiveWorld, took: float, options: str) -> None:
    nodes = {name: _get_node_location(world, name) for name in world.hosts}
    if state.format != "text":
        label = world.record.label
        print_json({"name": world.record.name, "label": label, "nodes": nodes, "seconds": took})
        return
    put(f"live swarm '{world.record.name}' is up: {len(nodes)} nodes in {took:.1f} s")
    for name, place in nodes.items():
        put(f"  {name:<6} " + "  ".join(f"{key} {value}" for key, value in place.items()))
    first = [f'eval "$(simswarm live env{options})"'] if world.fleet is not None else []
    others = [f"simswarm live {verb}{options}" for verb in ("run FILE", "watch", "down")]
    print_detail(f"next      {' · '.join([*first, *others])}", wrap=False)


def _get_node_location(world: AnyLiveWorld, name: str) -> dict[str, object]:
    from simswarm.live.supervisor.node import LiveNode

    if world.fleet is not None:
        host = world.fleet.hosts[name]
        machine = host.machine.record.name
        return {"address": host.address, "container": host.container[:12], "machine": machine}
    node = world.hosts[name]
    assert isinstance(node, LiveNode)
    assert node.endpoint is not None, "a node that has joined the swarm must have an endpoint"
    return {"address": "{}:{}".format(*node.endpoint), "pid": node.pid}


@app.command("env", cls=Command)
@handle_live_errors
def env(
    node: Annotated[
        str,
        typer.Argument(
            metavar="NODE", help="The node that the client connects to. Default: the first node."
        ),
    ] = "",
    name: NAME = "default",
    dir: FOLDER = None,
    allow_privileges: ALLOW_PRIVILEGES = False,
) -> None:
    """Print shell commands that point docker at a live swarm.

    Until `live down`, the published TCP ports of services are also open on 127.0.0.1.

    Example:
        eval "$(simswarm live env)"
    """
    try:
        with needed_by("simswarm live env"):  # here, and not later in the server's log
            import_module("simswarm.live.api.server")
        from simswarm.live.api.sockets import fetch_open_ports, serve_api

        folder = _get_state_directory(name, dir)
        path = serve_api(folder, node, allow_privileges=allow_privileges)
        for port in fetch_open_ports(path):
            print_status(str(port))
        # The server also warns of each stub, but `docker stack deploy` hides that for new services.
        print_status(
            "note: nothing is pulled, so a stub runs in place of each image that your engine lacks"
        )
    except BaseException:
        if state.format == "text":
            put("false")  # Otherwise `eval … && docker …` would use the user's own engine.
        raise
    host = f"unix://{path}"
    if state.format != "text":
        print_json({"host": host})
        return
    # SIMSWARM_LIVE_HOST marks this DOCKER_HOST as a live swarm, so no hosts are started on it.
    put(f"export DOCKER_HOST={shlex.quote(host)} SIMSWARM_LIVE_HOST={shlex.quote(host)}")
    put("unset DOCKER_CONTEXT DOCKER_TLS_VERIFY")


@app.command("down", cls=Command)
@handle_live_errors
def down(
    name: NAME = "default",
    dir: FOLDER = None,
    keep: Annotated[bool, typer.Option("--keep", help="Keep the swarm's state files.")] = False,
    all: Annotated[
        bool, typer.Option("--all", help="Stop all live swarms in the state directory.")
    ] = False,
) -> None:
    """Stop a live swarm; remove its containers and files.

    Example:
        simswarm live down --all
    """
    from simswarm.live.supervisor.state import DEFAULT_ROOT, StateFolder

    names = StateFolder.all(dir or DEFAULT_ROOT) if all else [name]
    errors = [
        f"{swarm}: {error}"
        for swarm in names
        if (error := _tear_down_swarm(_get_state_directory(swarm, dir), keep=keep))
    ]
    if os.environ.get("SIMSWARM_LIVE_HOST", "-") == os.environ.get("DOCKER_HOST"):
        print_status("next      unset DOCKER_HOST SIMSWARM_LIVE_HOST")
    if errors:
        print_failure(LIVE, "\n".join(errors))
        raise typer.Exit(LIVE)
    if state.format != "text":
        print_json({"stopped": names})


def _tear_down_swarm(folder: StateFolder, *, keep: bool) -> str | None:
    """Tear down one swarm and print the outcome. Return the reason if anything may be left."""
    from simswarm.live.supervisor.takedown import take_down

    if folder.exists:  # A machine that doesn't respond keeps this waiting.
        print_status(f"stopping the live swarm '{folder.name}'")
    try:
        ended = take_down(folder, keep=keep)
    except (FailedPrecondition, NotFound) as error:
        warn(*split_message(f"refused: {error.message}"))
        return error.message
    processes = plural(ended.processes, "process", "processes")
    containers = plural(ended.containers, "container")
    print_text(f"{folder.name}: {processes} and {containers} ended", wrap=False)
    if ended.warning:
        print_status(f"not finished: {ended.warning}", style="bold red")
    return ended.warning or None


@app.command("watch", cls=Command)
@handle_live_errors
def watch(
    name: NAME = "default",
    dir: FOLDER = None,
    kind: Annotated[
        list[str] | None,
        typer.Option(
            metavar="GLOB",
            help="Print only records whose kind matches this pattern, such as 'task.*'. "
            "Repeatable.",
        ),
    ] = None,
    node: Annotated[
        list[str] | None,
        typer.Option(
            metavar="GLOB", help="Print only records of nodes that match this pattern. Repeatable."
        ),
    ] = None,
    for_: Annotated[
        str | None,
        typer.Option("--for", metavar="DURATION", help="Stop after this duration, such as 30s."),
    ] = None,
) -> None:
    """Follow the story of a live swarm (read-only).

    With --format ndjson, prints the trace's records instead.

    Example:
        simswarm live watch
        simswarm live watch --format ndjson --kind 'task.*' --for 30s
    """
    from simswarm.live.docker_swarm.world import DockerWorld
    from simswarm.live.masking import SwarmSecrets, mask_errors
    from simswarm.live.story import watch_records, watch_story
    from simswarm.live.supervisor.world import LiveWorld

    if state.format == "text" and (kind or node):
        raise InvalidUsage("--kind and --node filter records: add --format ndjson")
    folder = _get_state_directory(name, dir)
    world = DockerWorld(folder) if folder.load().kind == "docker" else LiveWorld(folder)
    secrets = SwarmSecrets(folder, world.hosts, state.secret_key)
    world.on_applied = secrets.on_applied
    world.restore_time_origin()
    duration = FOREVER if for_ is None else parse_duration_option(for_, "--for")
    try:
        if state.format != "text":
            for records in watch_records(world, duration):
                _print_matching_records(records, kind or ["*"], node or ["*"], secrets)
            return
        for lines in watch_story(world, secrets, duration):
            show.print_new_story_lines(lines)
            if state.is_stdout_closed:
                return
    except KeyboardInterrupt:
        pass  # Ctrl-C is the normal way to stop watching.
    except Exception:
        with mask_errors(secrets.masker):
            raise
    finally:
        world.close()


def _print_matching_records(
    records: Sequence[TraceRecord], kinds: list[str], nodes: list[str], secrets: SwarmSecrets
) -> None:
    """Print the trace records that match the `--kind` and `--node` filters."""
    from fnmatch import fnmatchcase

    for record in records:
        has_kind = any(fnmatchcase(record.kind, pattern) for pattern in kinds)
        if has_kind and any(fnmatchcase(record.node, pattern) for pattern in nodes):
            put(secrets.masker.mask(record).line().decode())
        if state.is_stdout_closed:
            raise typer.Exit


# ── run ──────────────────────────────────────────────────────────────────────────────────────

UNTIL = Annotated[
    str | None, typer.Option(metavar="TIME", help="End the run at this time, such as 90s.")
]


KEEP = Annotated[bool, typer.Option("--keep", help="Leave the swarm running after the run.")]


@app.command("run", cls=Command)
@handle_live_errors
def run(
    file: FILE,
    name: NAME = "default",
    dir: FOLDER = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    swarm: SWARM = "simswarm",
    on: ON = "",
    engine: ENGINE = "docker",
    strategy: STRATEGY = None,
    until: UNTIL = None,
    out: OUT = None,
    trace: TRACE = None,
    keep: KEEP = False,
    allow_privileges: ALLOW_PRIVILEGES = False,
) -> None:
    """Run a scenario in real time.

    The checks are the same as in a simulated run. A running swarm with the given name is used if it
    matches the scenario. If none is running, a swarm is started, and removed after the run.

    Example:
        simswarm live run leader-crash
        simswarm live run scenario.yaml --swarm docker
    """
    from simswarm.cli.progress import print_in_background, show_spinner
    from simswarm.live.runner import InterruptedRun
    from simswarm.live.session import run_live
    from simswarm.scenario.loading.load import hide_written_secrets

    settings = build_overrides(set, env, env_file)
    options = build_live_options(swarm, engine, on, allow_privileges=allow_privileges)._replace(
        keep=keep
    )
    folder = _get_state_directory(name, dir)
    scenario, problems = check_before_run(file, settings, options, folder, strategy)
    _exit_if_unsupported(problems)
    check_run_outputs(out, trace)
    end = None if until is None else parse_duration_option(until, "--until")
    show.print_header(scenario, scenario.seed)
    ending = [] if until is None else [f"until={until}"]  # `validate` has no --until
    masked = hide_written_secrets(scenario)
    overrides = redact_overrides(masked, [*(set or ()), *ending], env, env_file)
    arguments = build_rerun_arguments(file, overrides)
    arguments += format_strategy_option(scenario.cluster.strategy)
    stays_up = keep or folder.exists  # A cleanup that can't finish also leaves the folder.
    interruption = None
    with (
        show_spinner("starting the swarm") as show_progress,
        print_in_background(print_status, show_progress, show.print_new_story_lines) as printers,
    ):
        say, progress, tell = printers
        try:
            finished_run = run_live(
                scenario, folder, options, say, until=end, progress=progress, tell=tell
            )
        except InterruptedRun as interrupted:
            finished_run, interruption = interrupted.run, interrupted
        # Save the run within this block, whose end may wait for the reader of a pipe.
        save_error = _save_run(finished_run, out, trace)
    _report_run(finished_run, arguments, _format_live_options(options), save_error)
    if interruption is not None:
        raise interruption
    if stays_up and folder.exists:
        _print_running_swarm_hints(name, dir, has_hosts=options.has_hosts)
    raise typer.Exit(VERDICTS[finished_run.verdict])


def _format_live_options(options: LiveOptions) -> list[str]:
    """Return the arguments that repeat a run with the same kind of swarm and machines."""
    words = [] if options.engine == "docker" else ["--engine", options.engine]
    words += ["--on", ",".join(options.on)] if options.on else []
    words += [] if options.kind == "simswarm" else ["--swarm", options.kind]
    return [*words, "--allow-privileges"] if options.allow_privileges else words


def _print_running_swarm_hints(name: str, dir: Path | None, *, has_hosts: bool) -> None:
    """Report that a swarm has outlived its run, and print the commands to use and remove it."""
    selector = _format_swarm_selector(name, dir)
    parts = "privileged containers" if has_hosts else "processes"
    print_status(f"the live swarm '{name}' and its {parts} are still running")
    if has_hosts:
        remark = "" if is_installed("starlette") else "  # needs the extra [serve]"
        print_status(f'  use       eval "$(simswarm live env{selector})"{remark}')
    print_status(f"  remove    simswarm live down{selector}")


def _exit_if_unsupported(problems: list[Problem]) -> None:
    """Print all problems, and exit if any of them prevents a live run."""
    refused = [problem for problem in problems if problem.is_error]
    for problem in problems:
        print_status(*problem.text().splitlines())
    if refused:
        message = f"refused: {plural(len(refused), 'part')} of this scenario can't be run live"
        print_status(message, style="bold red")
        print_failure(LIVE, message, problems)
        raise typer.Exit(LIVE)


def _save_run(finished_run: Run, out: Path | None, trace: Path | None) -> str:
    """Save a run's bundle and trace. Return the reason for a failure, or "" on success."""
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, write_trace

    mark = finished_run.result["trace_digest"].removeprefix("sha256:")[:6]
    path = (out or DEFAULT_FOLDER) / f"{finished_run.scenario.name}-live-{mark}.swrun"
    try:
        if trace is not None:
            write_trace(trace, finished_run._records)
        finished_run.save(path, live=True)
    except OSError as error:  # Still print the verdict if the files can't be saved.
        finished_run.result["bundle"] = None
        return f"{error.filename or path} can't be written: {error.strerror or error}"
    return ""


def _report_run(
    finished_run: Run, arguments: list[str], options: list[str], save_error: str
) -> None:
    """Print what follows a run's story."""
    from simswarm.live.containers import describe_real_images

    print_detail()
    show.print_impact(finished_run)
    show.print_site_table(finished_run.result, finished_run.scenario)
    show.print_checks(finished_run)
    for name in (
        finished_run.result["live"].get("unchecked_invariants", ()) if state.verbose else ()
    ):
        print_text(f"     -  {name}: not checked in live runs")
    for image in describe_real_images(finished_run.result):
        print_detail(f"  image {image}")
    for warning in finished_run.result["warnings"]:
        print_detail(f"  note  {warning}", style="yellow")
    again = show.format_run_command(*arguments, *options).replace(" ", " live ", 1)
    print_detail(
        "", f"  again     {again}", f"  simulated {show.format_run_command(*arguments)}", wrap=False
    )
    if (saved := finished_run.result["bundle"]) is None:
        print_status(f"  note  {save_error}", style="bold red")
    else:
        print_detail(f"  trace     simswarm trace {quote(saved)}", wrap=False)
        is_spread = finished_run.scenario.cluster.strategy.is_spread  # `validate` needs it.
        if is_spread and finished_run.result["live"]["engine"] != "none":
            print_detail(
                "  compare   "
                + format_command("simswarm", "validate", *arguments, "--bundle", saved),
                wrap=False,
            )
    print_detail()
    show.print_conclusion(finished_run)
    show.print_structured_result(finished_run)


# ── common ───────────────────────────────────────────────────────────────────────────────────


def _get_state_directory(name: str, dir: Path | None) -> StateFolder:
    from simswarm.live.supervisor.state import DEFAULT_ROOT, StateFolder

    with as_usage_error(InvalidSpec):
        return StateFolder(name, dir or DEFAULT_ROOT)
