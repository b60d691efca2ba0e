"""`simswarm live`: the same nodes as real processes with real containers.

    live check FILE   the parts of a scenario that can't run live
    live up           one process per node, formed into a swarm
    live run FILE     a scenario on it, or on one of its own that is removed afterwards
    live env          the variables with which the docker client reaches it
    live watch        its trace, as it grows
    live down         nothing is left: processes, containers, files

Every way out of `up` and `run` — an error, Ctrl-C, SIGTERM — takes down what they started; after
a kill, `down` does, from the state folder.

Not here: what these do (`worlds/live/`, `live/`).
"""

from __future__ import annotations

import functools
import os
import shlex
import time
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Literal, ParamSpec

import typer

from simswarm.cli.exits import LIVE, VERDICTS, InvalidUsage, guarded
from simswarm.cli.run import (
    FILE,
    SET,
    check_run_outputs,
    duration_option,
    overrides,
    repeat_arguments,
)
from simswarm.cli.state import put, put_detail, put_json, put_text, say, split_message, state, warn
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.extras import MissingExtra, needed_by

if TYPE_CHECKING:
    from simswarm.files.problems import Problem
    from simswarm.live.options import LiveOptions
    from simswarm.live.runner import AnyLiveWorld
    from simswarm.live.supervisor.state import StateFolder
    from simswarm.runner.results.run import Run
    from simswarm.scenario.model import Scenario

P = ParamSpec("P")
EngineName = Literal["docker", "none"]
SwarmName = Literal["simswarm", "docker"]
FOREVER = 1 << 62
"""In nanoseconds."""


NAME = Annotated[str, typer.Option("--name", help="Which live swarm.")]
FOLDER = Annotated[
    Path | None, typer.Option("--dir", help="Where live swarms are kept; default .simswarm/live.")
]
ENGINE = Annotated[
    EngineName, typer.Option("--engine", help="docker, or none: containers in memory only.")
]
SWARM = Annotated[
    SwarmName, typer.Option("--swarm", help="The nodes: simswarm's, or Docker's own swarm mode.")
]
ON = Annotated[
    str,
    typer.Option("--on", help="Docker contexts: A,B or A=ADDRESS,B; default: the local engine."),
]
ALLOW_PRIVILEGES = Annotated[
    bool,
    typer.Option(
        "--allow-privileges",
        help="Give containers the capabilities, sysctls and ulimits that the file asks for.",
    ),
]

app = typer.Typer(
    no_args_is_help=True,
    add_completion=False,
    rich_markup_mode=None,
    help="Real processes, real sockets, a real Docker engine.",
)


def live(command: Callable[P, None]) -> Callable[P, None]:
    """Decorate a command of `simswarm live`: if the swarm or its engine refuses, it exits with code
    6; SIGTERM acts as Ctrl-C does."""

    @guarded
    @functools.wraps(command)
    def run(*args: P.args, **kwargs: P.kwargs) -> None:
        from simswarm.swarm.base.errors import ScenarioError, SimswarmError, Unavailable
        from simswarm.worlds.live.interrupts import one_interrupt

        try:
            if os.name != "posix":
                raise Unavailable("live swarms need Linux or macOS")
            with one_interrupt():
                command(*args, **kwargs)
        except ScenarioError:
            raise
        except SimswarmError as error:
            warn(*split_message(f"refused: {error.message}"))
            raise typer.Exit(LIVE) from None

    return run


# ── check ────────────────────────────────────────────────────────────────────────────────────


@app.command("check")
@live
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
    """List what the machines lack, and the parts of a scenario that can't run live."""
    settings = overrides(set, env, env_file)
    options = live_options(swarm, engine, on, allow_privileges=allow_privileges)
    scenario, problems = load_and_check(file, settings, options, _image_lookup(options))
    backend = _backend(scenario, options)
    refused = [problem for problem in problems if problem.is_error]
    if state.format == "text":
        _print_check(file, backend, problems, len(refused))
    else:
        found = [problem.to_json() for problem in problems]
        put_json({"file": file, "backend": backend, "refused": len(refused), "problems": found})
    if refused or not backend["usable"]:
        raise typer.Exit(LIVE)


def _print_check(file: str, backend: dict[str, Any], problems: list[Problem], refused: int) -> None:
    from simswarm.live.support import LIVE_ACTIONS

    put(f"backend   {backend['text']}")
    for lack in backend["lacks"]:
        put_text(f"{'lacks' if lack['fatal'] else 'note':<9} {lack['text']}")
    put_text(f"can do    {' '.join(LIVE_ACTIONS)} · traffic (HTTP)")
    for problem in problems:
        put(*problem.text().splitlines())
    if refused:
        put_text(f"{file}: {refused} refused")
    elif not backend["reachable"]:
        put_text(f"{file}: can't be run live without an engine; its images weren't checked")
    elif not backend["usable"]:
        put_text(f"{file}: can't be run live on these machines")
    else:
        put_text(f"{file}: can be run live{', with the differences above' if problems else ''}")


def _backend(scenario: Scenario, options: LiveOptions) -> dict[str, Any]:
    """Check the machines that would run a scenario, and describe them."""
    from simswarm.live.session import plan_hosts
    from simswarm.swarm.base.errors import Unavailable

    found: dict[str, Any] = {"engine": options.engine, "reachable": True, "usable": True}
    found["lacks"] = []
    if not options.has_hosts:
        return found | {"text": "none: containers in memory"}
    try:
        with needed_by("simswarm live"):
            from simswarm.live.hosts.start import survey

        surveys = list(survey(plan_hosts(scenario, options)))
    except (Unavailable, MissingExtra) as error:
        return found | {"reachable": False, "usable": False, "text": error.message}
    lacks = [
        {"text": lack.text(one.machine.name), "fatal": lack.is_fatal}
        for one in surveys
        for lack in one.lacks
    ]
    text = "; ".join(f"{one.machine.name}: {one.engine}" for one in surveys)
    return found | {"text": text, "lacks": lacks, "usable": not any(one["fatal"] for one in lacks)}


def _image_lookup(options: LiveOptions) -> Callable[[str], bool] | None:
    """Return a function that tells whether hosts can get an image; None: nobody knows."""
    from simswarm.swarm.base.errors import Unavailable

    if not options.has_hosts:
        return None
    try:
        with needed_by("simswarm live"):
            from simswarm.live.hosts.choice import find_machines
            from simswarm.live.hosts.task_images import is_available
        machines = find_machines(options.on)
    except (Unavailable, MissingExtra):
        return None
    return functools.partial(is_available, machines)


def live_options(
    swarm: SwarmName, engine: EngineName, on: str, *, allow_privileges: bool = False
) -> LiveOptions:
    """Collect the options that concern the swarm.

    Raises:
        InvalidUsage: they contradict each other.
    """
    from simswarm.live.options import LiveOptions

    contexts = tuple(name.strip() for name in on.split(",") if name.strip())
    if engine == "none" and (contexts or swarm == "docker"):
        raise InvalidUsage("--on and --swarm docker need hosts, which --engine none doesn't have")
    return LiveOptions(swarm, engine, contexts, allow_privileges)


def check_before_run(
    file: str, settings: dict[str, Any], options: LiveOptions
) -> tuple[Scenario, list[Problem]]:
    """Load a scenario, and check it for a kind of swarm and for the images of its machines."""
    return load_and_check(file, settings, options, _image_lookup(options))


def load_and_check(
    file: str,
    settings: dict[str, Any],
    options: LiveOptions,
    has_image: Callable[[str], bool] | None,
) -> tuple[Scenario, list[Problem]]:
    """Load a scenario, and check that a live swarm can run it.

    Raises:
        ScenarioErrors: the file is wrong, or can't be run at all yet.
    """
    from simswarm.live.support import check_live
    from simswarm.runner.runner import require_swarm
    from simswarm.scenario.loading.load import read, require_valid
    from simswarm.scenario.shipped import find_scenario

    reading = require_valid(*read(find_scenario(file), settings, keep_secrets=True))
    require_swarm(reading.scenario)
    return reading.scenario, check_live(reading, options, has_image)


# ── up, down, watch ──────────────────────────────────────────────────────────────────────────


@app.command("up")
@live
def up(
    managers: Annotated[int, typer.Option(min=1, max=99)] = 3,
    workers: Annotated[int, typer.Option(min=0, max=200)] = 2,
    name: NAME = "default",
    dir: FOLDER = None,
    swarm: SWARM = "simswarm",
    on: ON = "",
    engine: ENGINE = "docker",
    tick: Annotated[str, typer.Option(help="Raft's tick, such as 200ms.")] = "1s",
) -> None:
    """Start a host for each node, and form a swarm of them."""
    from simswarm.live.keeper import start_keeper
    from simswarm.live.runner import form_swarm
    from simswarm.live.session import start_swarm, taken_down_on_error
    from simswarm.scenario.model import Scenario
    from simswarm.scenario.model.cluster import Cluster, RaftTuning
    from simswarm.swarm.base.time import MILLISECOND

    if duration_option(tick, "--tick") < MILLISECOND:
        raise InvalidUsage("--tick: at least 1ms")
    raft = RaftTuning.model_validate({"tick": tick})
    cluster = Cluster(managers=managers, workers=workers, raft=raft)
    folder = _folder(name, dir)
    with taken_down_on_error(folder, say):
        scenario = Scenario(simswarm=1, name="up", cluster=cluster)
        world = start_swarm(folder, scenario, live_options(swarm, engine, on), say)
        try:
            took = form_swarm(world, cluster)
            _print_nodes(world, took, _naming_options(name, dir))
        finally:
            world.close()
        start_keeper(folder)


def _naming_options(name: str, dir: Path | None) -> str:
    """Return the options with which another command finds this swarm, each after a space."""
    words = [] if name == "default" else ["--name", name]
    words += [] if dir is None else ["--dir", str(dir)]
    return "".join(f" {shlex.quote(word)}" for word in words)


def _print_nodes(world: AnyLiveWorld, took: float, options: str) -> None:
    nodes = {name: _place_of(world, name) for name in world.hosts}
    if state.format != "text":
        label = world.record.label
        put_json({"name": world.record.name, "label": label, "nodes": nodes, "seconds": took})
        return
    put(f"live swarm '{world.record.name}' is up: {len(nodes)} nodes in {took:.1f} s")
    for name, place in nodes.items():
        put(f"  {name:<6} " + "  ".join(f"{key} {value}" for key, value in place.items()))
    first = [f'eval "$(simswarm live env{options})"'] if world.fleet is not None else []
    others = [f"simswarm live {verb}{options}" for verb in ("run FILE", "watch", "down")]
    put_detail(f"next      {' · '.join([*first, *others])}", wrap=False)


def _place_of(world: AnyLiveWorld, name: str) -> dict[str, object]:
    from simswarm.live.supervisor.node import LiveNode

    if world.fleet is not None:
        host = world.fleet.hosts[name]
        machine = host.machine.record.name
        return {"address": host.address, "container": host.container[:12], "machine": machine}
    node = world.hosts[name]
    assert isinstance(node, LiveNode)
    assert node.endpoint is not None, "it has joined the swarm"
    return {"address": "{}:{}".format(*node.endpoint), "pid": node.pid}


@app.command("env")
@live
def env(
    node: Annotated[str, typer.Argument(help="The node to talk to; default: the first.")] = "",
    name: NAME = "default",
    dir: FOLDER = None,
    allow_privileges: ALLOW_PRIVILEGES = False,
) -> None:
    """Point the docker client at a live swarm: eval "$(simswarm live env)"."""
    try:
        with needed_by("simswarm live env"):  # here, and not later in the server's log
            import_module("simswarm.live.api.server")
        from simswarm.live.api.sockets import serve_api

        host = f"unix://{serve_api(_folder(name, dir), node, allow_privileges=allow_privileges)}"
    except BaseException:
        if state.format == "text":
            put("false")  # Or `eval … && docker stack deploy` would reach the user's own engine.
        raise
    if state.format != "text":
        put_json({"host": host})
        return
    # By the second variable, simswarm knows that this DOCKER_HOST is no machine for more hosts.
    put(f"export DOCKER_HOST={shlex.quote(host)} SIMSWARM_LIVE_HOST={shlex.quote(host)}")
    put("unset DOCKER_CONTEXT DOCKER_TLS_VERIFY")


@app.command("down")
@live
def down(
    name: NAME = "default",
    dir: FOLDER = None,
    keep: Annotated[bool, typer.Option("--keep", help="Leave the files.")] = False,
    all: Annotated[bool, typer.Option("--all", help="Every live swarm of the folder.")] = False,
) -> None:
    """Stop everything of a live swarm and leave nothing behind."""
    from simswarm.live.supervisor.state import DEFAULT_ROOT, StateFolder

    names = StateFolder.all(dir or DEFAULT_ROOT) if all else [name]
    failed = [each for each in names if not _take_down(_folder(each, dir), keep=keep)]
    if os.environ.get("SIMSWARM_LIVE_HOST", "-") == os.environ.get("DOCKER_HOST"):
        say("next      unset DOCKER_HOST SIMSWARM_LIVE_HOST")
    if failed:
        raise typer.Exit(LIVE)


def _take_down(folder: StateFolder, *, keep: bool) -> bool:
    """Take one swarm down and print the outcome; False if something may be left."""
    from simswarm.live.supervisor.takedown import take_down
    from simswarm.swarm.base.errors import FailedPrecondition, NotFound
    from simswarm.swarm.base.words import plural

    try:
        ended = take_down(folder, keep=keep)
    except (FailedPrecondition, NotFound) as error:
        warn(*split_message(f"refused: {error.message}"))
        return False
    processes = f"{ended.processes} {'process' if ended.processes == 1 else 'processes'}"
    put(f"{folder.name}: {processes} and {plural(ended.containers, 'container')} ended")
    if ended.warning:
        say(f"not finished: {ended.warning}", style="bold red")
    return not ended.warning


@app.command("watch")
@live
def watch(
    name: NAME = "default",
    dir: FOLDER = None,
    kind: Annotated[str, typer.Option(help="Only kinds like this, such as 'task.*'.")] = "*",
    node: Annotated[str, typer.Option(help="Only this node's records.")] = "*",
    for_: Annotated[
        str | None, typer.Option("--for", help="Stop after this time, such as 30s.")
    ] = None,
) -> None:
    """Print a live swarm's trace as it grows. Touches nothing."""
    from simswarm.live.docker_swarm.world import DockerWorld
    from simswarm.live.supervisor.world import LiveWorld

    folder = _folder(name, dir)
    world = DockerWorld(folder) if folder.load().kind == "docker" else LiveWorld(folder)
    world.observers.append(_Printer(kind, node))
    world.use_origin()
    duration = FOREVER if for_ is None else duration_option(for_, "--for")
    try:
        if isinstance(world, DockerWorld):
            world.attach()
        world.run(time.monotonic_ns() + duration)
    except KeyboardInterrupt:
        pass  # the way to end it
    finally:
        world.close()


class _Printer:
    """Prints the records that match a kind and a node."""

    def __init__(self, kind: str, node: str) -> None:
        self._kind, self._node = kind, node

    def on_record(self, record: Any) -> None:
        """A record was added to the trace."""
        from fnmatch import fnmatchcase

        if fnmatchcase(record.kind, self._kind) and fnmatchcase(record.node, self._node):
            put(record.line().decode())
        if state.is_stdout_closed:
            raise typer.Exit


# ── run ──────────────────────────────────────────────────────────────────────────────────────


@app.command("run")
@live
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
    until: Annotated[str | None, typer.Option(help="Where to end, such as 90s.")] = None,
    out: Annotated[Path | None, typer.Option(help="Folder of the bundle.")] = None,
    trace: Annotated[Path | None, typer.Option(help="Write the trace here, as NDJSON.")] = None,
    keep: Annotated[bool, typer.Option("--keep", help="Leave the swarm running.")] = False,
    allow_privileges: ALLOW_PRIVILEGES = False,
) -> None:
    """Run a scenario in real time, with the same checks as a simulated run.

    A running swarm of that name is used if it matches the scenario. Without one, a swarm is started
    and removed afterwards.
    """
    from simswarm.cli import show
    from simswarm.cli.progress import simulated_time
    from simswarm.live.runner import InterruptedRun
    from simswarm.live.session import play_live

    settings = overrides(set, env, env_file)
    options = live_options(swarm, engine, on, allow_privileges=allow_privileges)._replace(keep=keep)
    scenario, problems = load_and_check(file, settings, options, _image_lookup(options))
    _refuse(problems)
    check_run_outputs(out, trace)
    folder = _folder(name, dir)
    end = None if until is None else duration_option(until, "--until")
    show.header(scenario, scenario.seed)
    again = [] if engine == "docker" else ["--engine", engine]
    again += ["--on", on] if on else []
    again += [] if swarm == "simswarm" else ["--swarm", swarm]
    again += ["--allow-privileges"] if allow_privileges else []
    ending = [] if until is None else [f"until={until}"]  # `validate` has no --until
    arguments = repeat_arguments(file, [*(set or ()), *ending], env, env_file)
    try:
        with simulated_time("ran") as progress:
            done = play_live(scenario, folder, options, say, until=end, progress=progress)
    except InterruptedRun as interrupted:
        _report_run(interrupted.run, arguments, again, out, trace)
        raise
    _report_run(done, arguments, again, out, trace)
    raise typer.Exit(VERDICTS[done.verdict])


def _refuse(problems: list[Problem]) -> None:
    """Print all problems, and exit if any of them prevents a live run."""
    from simswarm.swarm.base.words import plural

    refused = [problem for problem in problems if problem.is_error]
    for problem in problems:
        say(*problem.text().splitlines())
    if refused:
        say(
            f"refused: {plural(len(refused), 'part')} of this scenario can't be run live",
            style="bold red",
        )
        raise typer.Exit(LIVE)


def _report_run(
    done: Run, arguments: list[str], options: list[str], out: Path | None, trace: Path | None
) -> None:
    from simswarm.cli import show
    from simswarm.report.story import Story
    from simswarm.runner.results.bundle import DEFAULT_FOLDER, write_trace

    mark = done.result["trace_digest"].removeprefix("sha256:")[:6]
    path = (out or DEFAULT_FOLDER) / f"{done.scenario.name}-live-{mark}.swrun"
    unsaved = ""
    try:
        if trace is not None:
            write_trace(trace, done.records)
        done.save(path, live=True)
    except OSError as error:  # the verdict is worth more than the files
        unsaved = f"{error.filename or path} can't be written: {error.strerror or error}"
        done.result["bundle"] = None
    show.story(Story().tell(done.records))
    show.verdicts(done)
    for warning in done.result["warnings"]:
        put_detail(f"  note  {warning}", style="yellow")
    again = show.run_command(*arguments, *options).replace(" ", " live ", 1)
    put_detail(
        "", f"  again     {again}", f"  simulated {show.run_command(*arguments)}", wrap=False
    )
    if unsaved:
        say(f"  note  {unsaved}", style="bold red")
    else:
        put_detail(f"  trace     simswarm trace {path}", wrap=False)
        if done.result["live"]["engine"] != "none":
            put_detail(
                f"  compare   simswarm validate {shlex.join([*arguments, '--bundle', str(path)])}",
                wrap=False,
            )
    show.json_result(done)


# ── common ───────────────────────────────────────────────────────────────────────────────────


def _folder(name: str, dir: Path | None) -> StateFolder:
    from simswarm.live.supervisor.state import DEFAULT_ROOT, StateFolder
    from simswarm.swarm.base.errors import InvalidSpec

    try:
        return StateFolder(name, dir or DEFAULT_ROOT)
    except InvalidSpec as error:
        raise InvalidUsage(error.message) from None
