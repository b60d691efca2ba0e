"""Start a live swarm for a scenario, play the scenario on it, and take the swarm down again.

Invariant: every way out of `play_live` takes down what it has started, unless it is told to keep
the swarm and the run has ended normally.
"""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from simswarm.runner.bootstrap import node_configs
from simswarm.runner.live.keeper import start_keeper
from simswarm.runner.live.options import LiveOptions
from simswarm.runner.live.runner import LiveRunner, take_over
from simswarm.runner.results.run import Run
from simswarm.runner.runner import Progress
from simswarm.scenario.loading.references import names_of
from simswarm.scenario.model import Scenario
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.extras import needed_by
from simswarm.swarm.base.time import Duration
from simswarm.worlds.live.hosts.plan import HostPlan
from simswarm.worlds.live.supervisor.state import StateFolder
from simswarm.worlds.live.supervisor.takedown import take_down
from simswarm.worlds.live.supervisor.world import LiveWorld

Say = Callable[[str], None]
"""Tells the user of a step that takes long, or of something that went wrong beside the run."""


def play_live(
    scenario: Scenario,
    folder: StateFolder,
    options: LiveOptions,
    say: Say,
    *,
    until: Duration | None = None,
    progress: Progress | None = None,
) -> Run:
    """Run a scenario in real time, on the swarm of a folder or else on a new one.

    The caller has checked the scenario (`support.py`).

    Raises:
        FailedPrecondition: the folder's swarm doesn't match the scenario.
        Unavailable, FormationFailed: the swarm does not come up.
    """

    def play(world: LiveWorld) -> Run:
        return LiveRunner(
            scenario, world, until=until, allow_privileges=options.allow_privileges
        ).run(progress)

    was_up = folder.exists
    if was_up:
        world = take_over(folder, scenario.cluster, options.engine)
        try:
            return play(world)
        finally:
            world.undo_faults()
            world.close()
    with taken_down_on_error(folder):
        world = start_swarm(folder, scenario, options, say)
        try:
            done = play(world)
        finally:
            world.close()
        if options.keep and folder.exists:
            start_keeper(folder)
        elif warning := take_down(folder).warning:
            say(warning)
    return done


def start_swarm(
    folder: StateFolder, scenario: Scenario, options: LiveOptions, say: Say = lambda text: None
) -> LiveWorld:
    """Create the folder and the hosts of a new live swarm; its nodes are added, not booted.

    Raises:
        FailedPrecondition: a swarm of this name is there.
        Unavailable: the hosts don't start.
    """
    if options.kind != "simswarm" or options.on:
        raise Unsupported("only simswarm's nodes on the local engine can be run yet")
    if options.engine == "none":
        folder.create("none")
    else:
        _start_hosts(folder, scenario, options, say)
    world = LiveWorld(folder, level=scenario.x_trace)
    try:
        world.supervise()
        if world.fleet is not None:
            say(f"the hosts run Docker Engine {world.start_engines()}")
        for config in node_configs(scenario.cluster):
            world.add(config)
    except BaseException:
        world.close()
        raise
    return world


def _start_hosts(folder: StateFolder, scenario: Scenario, options: LiveOptions, say: Say) -> None:
    with needed_by("simswarm live"):
        from simswarm.worlds.live.hosts.fleet import start_hosts
        from simswarm.worlds.live.hosts.machine import local_machine

    plan = HostPlan((local_machine(),), tuple(names_of(scenario).nodes), "bookworm")
    record = folder.create("docker", plan, options.kind)
    start_hosts(record.label, plan, say)


@contextmanager
def taken_down_on_error(folder: StateFolder) -> Iterator[None]:
    """Take a new swarm down if this block raises an exception."""
    try:
        yield
    except BaseException:
        if folder.known is not None:  # This block has created it.
            numbers = (signal.SIGINT, signal.SIGTERM)  # A second Ctrl-C must not stop this.
            handlers = [signal.signal(number, signal.SIG_IGN) for number in numbers]
            take_down(folder, gently=False)
            for number, handler in zip(numbers, handlers, strict=True):
                signal.signal(number, handler)
        raise
