"""Start a live swarm for a scenario, run the scenario on it, and take the swarm down again.

Invariant: `run_live` takes down everything that it started, however it exits, unless the user asked
to keep the swarm and the run ended normally.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from simswarm.extras import needed_by
from simswarm.live.containers import prepare_containers
from simswarm.live.docker_swarm.world import DockerWorld
from simswarm.live.hosts.plan import HostPlan, choose_debian_release, describe_version_mismatch
from simswarm.live.load import describe_overload, measure_load
from simswarm.live.masking import build_masker, fingerprint_secrets, mask_errors, mask_run
from simswarm.live.options import LiveOptions
from simswarm.live.program_output import Cause, show_program_output
from simswarm.live.runner import (
    AnyLiveWorld,
    InterruptedRun,
    build_strategy_file,
    create_live_runner,
    follow_engine_of_hosts,
    take_over_live_swarm,
)
from simswarm.live.story import run_and_tell
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import TakedownResult, take_down
from simswarm.live.supervisor.world import LiveWorld
from simswarm.live.watchdog import start_watchdog
from simswarm.report.story.lines import Line
from simswarm.runner.bootstrap import build_joining_config, build_node_configs
from simswarm.runner.results.run import Run
from simswarm.scenario.loading.references import collect_names
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.cluster import Cluster
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import replace

Say = Callable[[str], None]
"""A callback that shows the user a progress message or a warning."""


def run_live(
    scenario: Scenario,
    folder: StateFolder,
    options: LiveOptions,
    say: Say,
    *,
    until: Duration | None = None,
    progress: Say = lambda text: None,
    tell: Callable[[Sequence[Line]], None] = lambda lines: None,
    shown_failures: set[Cause] | None = None,
) -> Run:
    """Run a scenario in real time on a live swarm.

    The swarm recorded in `folder` is reused if it exists; otherwise a new swarm is started.

    `progress` receives a status line, and `tell` the new lines of the story, about once a second.
    The run waits for these callbacks and for `say`, which also receives the output of programs that
    fail. Runs that share `shown_failures` show each such failure only once.

    The caller has checked the scenario (`support.py`). Secret values are masked in the run, in
    errors and in everything that the callbacks receive.

    Raises:
        FailedPrecondition: the directory's swarm doesn't match the scenario.
        StrategyError: the user's placement function has failed on a node.
        Unavailable, FormationFailed: the swarm does not come up.
        InterruptedRun: Ctrl-C; it contains the run so far.
    """
    masker = build_masker(scenario)

    def say_masked(text: str) -> None:
        say(masker.mask(text))

    def run_on(world: AnyLiveWorld) -> Run:
        world.save_secret_fingerprints(fingerprint_secrets(masker))
        shown = set() if shown_failures is None else shown_failures
        world.on_program_failed = partial(
            show_program_output, scenario=scenario, shown=shown, say=say
        )
        runner = create_live_runner(
            scenario, world, until=until, allow_privileges=options.allow_privileges
        )
        return run_and_tell(runner, masker, tell, progress)

    load = None if options.on else measure_load(folder.load().hosts if folder.exists else None)
    if note := describe_overload(load, "is"):
        say(note)
    try:
        with mask_errors(masker):
            return mask_run(_run_on_swarm(run_on, scenario, folder, options, say_masked))
    except InterruptedRun as interrupted:
        interrupted.run = mask_run(interrupted.run)
        raise


def _run_on_swarm(
    run_on: Callable[[AnyLiveWorld], Run],
    scenario: Scenario,
    folder: StateFolder,
    options: LiveOptions,
    say: Say,
) -> Run:
    """Call `run_on` with the swarm in `folder`, or with a new swarm if there is none."""
    was_up = folder.exists
    if was_up:
        _require_same_machines(folder, options)
        world = take_over_live_swarm(folder, scenario.cluster, options)
        try:
            if running := world.record.engine_version:
                say(_describe_engine(scenario.cluster, running))
            prepare_containers(world, scenario, say)
            return run_on(world)
        finally:
            world.undo_faults()
            world.close()
    with take_down_on_error(folder, say):
        world = start_swarm(folder, scenario, options, say)
        try:
            done = run_on(world)
        finally:
            world.close()
        if options.keep and folder.exists:
            start_watchdog(folder)
        else:
            _take_down_after_run(done, folder, say)
    return done


def _require_same_machines(folder: StateFolder, options: LiveOptions) -> None:
    hosts = folder.load().hosts
    named = [entry.partition("=")[0] for entry in options.on]
    if (
        hosts is not None
        and named
        and not {machine.context for machine in hosts.machines} <= set(named)
    ):
        places = ", ".join(machine.name for machine in hosts.machines)
        raise FailedPrecondition(
            f"the live swarm '{folder.name}' is on {places}: leave out --on, or use another --name"
        )


def _take_down_after_run(done: Run, folder: StateFolder, say: Say) -> None:
    try:
        # A run that ended early may have waited for a silent machine already.
        gently = "undecided" not in done.result["live"]
        _report_leftover_resources(take_down(folder, gently=gently), folder, say)
    except KeyboardInterrupt:
        raise InterruptedRun(done) from None


def _report_leftover_resources(ended: TakedownResult, folder: StateFolder, say: Say) -> None:
    if ended.warning:
        say(f"not finished: {ended.warning}")
        say(f"try again: {folder.down_command}")


def start_swarm(
    folder: StateFolder, scenario: Scenario, options: LiveOptions, say: Say = lambda text: None
) -> AnyLiveWorld:
    """Create the state directory and hosts of a new live swarm, without booting its nodes.

    Raises:
        FailedPrecondition: a swarm of this name already exists.
        Unavailable: the hosts don't start.
    """
    if options.engine == "none":
        folder.create("none")
    else:
        _start_hosts(folder, scenario, options, say)
    is_docker = options.kind == "docker"
    world = DockerWorld(folder) if is_docker else LiveWorld(folder, level=scenario.x_trace)
    try:
        world.supervise()
        if isinstance(world, DockerWorld):
            names = collect_names(scenario).nodes
            world.describe_hosts([build_joining_config(scenario.cluster, name) for name in names])
        else:
            world.set_strategy_file(build_strategy_file(scenario.cluster))
        if world.fleet is not None:
            say(_describe_engine(scenario.cluster, world.start_engines()))
        prepare_containers(world, scenario, say)
        cluster = follow_engine_of_hosts(scenario.cluster, world.record.engine_version)
        for config in build_node_configs(cluster):
            world.add(config)
    except BaseException:
        world.close()
        raise
    return world


def _describe_engine(cluster: Cluster, running: str) -> str:
    """Name the version that the hosts run, and the scenario's if that is another."""
    text = f"the hosts run Docker Engine {running}"
    if not cluster.has_explicit_engine:
        return f"{text}, so the swarm follows that version"
    return describe_version_mismatch(cluster.engine, running) or text


def plan_hosts(scenario: Scenario, options: LiveOptions) -> HostPlan:
    """Find the machines and assign the scenario's nodes to them, without starting anything.

    Raises:
        Unavailable: a machine doesn't respond, or must not be used.
    """
    with needed_by("simswarm live"):
        from simswarm.live.hosts.choice import find_machines

    names = tuple(collect_names(scenario).nodes)
    machines = find_machines(options.on)[: len(names)]
    return HostPlan(machines, names, choose_debian_release(scenario.cluster.engine))


def _start_hosts(folder: StateFolder, scenario: Scenario, options: LiveOptions, say: Say) -> None:
    with needed_by("simswarm live"):
        from simswarm.live.hosts import start

    plan = plan_hosts(scenario, options)
    start.check_engines(plan, say)
    if not scenario.cluster.has_explicit_engine:
        plan = start.select_available_debian_release(plan, say)
    record = folder.create("docker", plan, options.kind)
    plan = start.prepare_machines(record.label, plan, options.kind, say)
    folder.save(replace(record, hosts=plan))
    start.start_hosts(record.label, plan, options.kind, say)


@contextmanager
def take_down_on_error(folder: StateFolder, say: Say) -> Iterator[None]:
    """Take a new swarm down if this block raises an exception."""
    try:
        yield
    except BaseException:
        if folder.known is not None:  # This block has created it.
            numbers = (signal.SIGINT, signal.SIGTERM)  # A second Ctrl-C must not stop this.
            handlers = [signal.signal(number, signal.SIG_IGN) for number in numbers]
            _report_leftover_resources(take_down(folder, gently=False), folder, say)
            for number, handler in zip(numbers, handlers, strict=True):
                signal.signal(number, handler)
        raise
