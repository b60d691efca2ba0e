"""Draw the times of one stand-in from its image's behaviour, by the rules of the simulation.

Source: `sim/machine/engine.py` (`_on_started`, `_time_until_ready`, `_terminate`).
"""

from __future__ import annotations

import posixpath
import random
from itertools import islice

from simswarm.swarm.base.engine import ContainerConfig, HealthCheck
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.guest.orders import Service
from simswarm.worlds.live.guest.stand_in_image import BUSYBOX, CHECK_INTERVAL, CHECK_TEST
from simswarm.worlds.live.stand_in.role import Life
from simswarm.worlds.sim.distributions import U32, Distribution, Fixed, sampler
from simswarm.worlds.sim.machine.checks.refusal import CANNOT_START
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.images import Exit, ImageBehaviour, NeverHealthy
from simswarm.worlds.sim.machine.shell import Shell, UnknownCommand, health_check_passes

CHECK_SECONDS = 30.0
"""Docker's default for the interval and for the timeout of a health check."""
TRIED_STEPS = 100
"""A command counts as understood if this many of its pauses and outputs are."""


def life_of(
    config: ContainerConfig, behaviour: ImageBehaviour, started: Instant, service: Service
) -> Life:
    """Draw the life of a container.

    Args:
        config: It has the service's own `command` and `args`, and the engine's health check.
        behaviour: That of its image.
        started: The time of its start, on the monotonic clock.
        service: That of its task.
    """
    config, runs_commands = (
        behaviour.complete(replace(config, is_job=service.is_job)),
        service.runs_commands,
    )
    listen = None if behaviour.listen is None else _draw(behaviour.listen)
    exit, command = behaviour.exit_of(config), _command(config) if runs_commands else ()
    if runs_commands and Container("", config, behaviour).start_error:
        exit = Exit(Fixed(0), CANNOT_START)
    check = config.health or HealthCheck()
    timeout = min(check.timeout / SECOND or CHECK_SECONDS, 2 * CHECK_SECONDS)
    return Life(
        started=started / SECOND,
        listen=listen,
        healthy=_healthy(config, behaviour, listen, service),
        sigterm=behaviour.sigterm,
        # The default is the time that the engine needs for a program that exits at once.
        stop=max(0.0, _draw(behaviour.stop) - _draw(ImageBehaviour().stop)),
        exit_after=None if exit is None or command else _draw(exit.after),
        exit_code=0 if exit is None else exit.code,
        command=command,
        probe_hold=timeout / 2 if check.interval == CHECK_INTERVAL else 0.0,
        probe_timeout=min(timeout, CHECK_SECONDS),
    )


def _healthy(
    config: ContainerConfig, behaviour: ImageBehaviour, listen: float | None, service: Service
) -> float | None:
    test, passes = (config.health or HealthCheck()).test, None
    if service.runs_commands and test:
        passes = health_check_passes(Shell.of(config.task, config), test)
    if passes is False or isinstance(behaviour.healthy, NeverHealthy):
        return None
    if behaviour.healthy is not None:
        return _draw(behaviour.healthy)
    # The image may have a check only for an `unhealthy` event, or for another service.
    is_extra = test == CHECK_TEST and not service.application.needs_for_health
    return 0.0 if passes or is_extra else listen


def _command(config: ContainerConfig) -> tuple[str, ...]:
    """Return the container's command for busybox, if the simulation would interpret it."""
    words = config.command + config.args
    try:
        list(islice(Shell.of(config.task, config).run(words), TRIED_STEPS))
    except UnknownCommand:
        return ()
    program = posixpath.basename(words[0])
    return (BUSYBOX, "sh" if program == "bash" else program, *words[1:])


def _draw(distribution: Distribution) -> float:
    return sampler(distribution).at(random.randrange(U32)) / SECOND
