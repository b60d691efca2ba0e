"""Sample a stub container's timings from its image's behaviour, as the simulation does.

Source: `sim/machine/engine.py` (`_on_started`, `_time_until_ready`, `_terminate_container`).
"""

from __future__ import annotations

import posixpath
import random

from simswarm.swarm.base.engine import ContainerConfig, HealthCheck
from simswarm.swarm.base.time import SECOND, Instant
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.guest.commands import Service
from simswarm.worlds.live.guest.stub_image import BUSYBOX, CHECK_INTERVAL, CHECK_TEST
from simswarm.worlds.live.stub.role import Lifecycle
from simswarm.worlds.sim.distributions import U32, Distribution, Fixed, sampler
from simswarm.worlds.sim.machine.checks.refusal import CANNOT_START
from simswarm.worlds.sim.machine.containers import Container
from simswarm.worlds.sim.machine.forecast import forecast_container
from simswarm.worlds.sim.machine.health_commands import is_request_to_server
from simswarm.worlds.sim.machine.images import Exit, ImageBehaviour, NeverHealthy
from simswarm.worlds.sim.machine.shell import Shell, health_check_passes

CHECK_SECONDS = 30.0
"""Docker's default for the interval and for the timeout of a health check."""


def sample_lifecycle(
    config: ContainerConfig, behaviour: ImageBehaviour, started: Instant, service: Service
) -> Lifecycle:
    """Sample the times at which a stub container listens, becomes healthy and exits.

    Args:
        config: The container's configuration, with the service's `command` and `args`, and the
            health check reported by the engine.
        behaviour: The configured behaviour of the container's image.
        started: The container's start time, on the monotonic clock.
        service: The service to which the container's task belongs.
    """
    behaviour = replace(behaviour, is_one_shot=service.is_one_shot)
    config = behaviour.complete(replace(config, is_job=service.is_job))
    forecast = forecast_container(config, behaviour)
    startup = None if behaviour.listen is None else _sample_seconds(behaviour.listen)
    listen = None
    if startup is not None and forecast.server_start is not None:
        listen = startup = startup + forecast.server_start / SECOND
    elif is_request_to_server(config.health):
        startup = None
    exit = behaviour.exit
    command = tuple[str, ...]()
    if Container("", config, behaviour).start_error:
        exit = Exit(Fixed(0), CANNOT_START)
    elif forecast.is_interpreted:
        command = _get_busybox_command(config)
    else:
        exit = exit or behaviour.get_default_exit(config)
    check = config.health or HealthCheck()
    timeout = min(check.timeout / SECOND or CHECK_SECONDS, 2 * CHECK_SECONDS)
    is_queued = check.interval != CHECK_INTERVAL and is_request_to_server(check)
    return Lifecycle(
        started=started / SECOND,
        listen=listen,
        healthy=_sample_time_until_healthy(config, behaviour, startup, service),
        sigterm=forecast.sigterm,
        # Subtract the default stop time, which models overhead that the real engine already has.
        stop=max(0.0, _sample_seconds(behaviour.stop) - _sample_seconds(ImageBehaviour().stop)),
        exit_after=None if exit is None else _sample_seconds(exit.after),
        exit_code=0 if exit is None else exit.code,
        command=command,
        probe_hold=timeout / 2 if check.interval == CHECK_INTERVAL else 0.0,
        probe_timeout=min(timeout, CHECK_SECONDS),
        queue_timeout=(check.timeout / SECOND or CHECK_SECONDS) if is_queued else None,
    )


def _sample_time_until_healthy(
    config: ContainerConfig, behaviour: ImageBehaviour, startup: float | None, service: Service
) -> float | None:
    test = (config.health or HealthCheck()).test
    passes = None
    if test:
        passes = health_check_passes(Shell.of(config.task, config), test)
    if passes is False or isinstance(behaviour.healthy, NeverHealthy):
        return None
    if behaviour.healthy is not None:
        return _sample_seconds(behaviour.healthy)
    # The image may have a check only for an `unhealthy` event, or for another service.
    is_extra = test == CHECK_TEST and not service.application.needs_for_health
    return 0.0 if passes or is_extra else startup


def _get_busybox_command(config: ContainerConfig) -> tuple[str, ...]:
    """Return a container's command as BusyBox runs it."""
    words = config.command + config.args
    program = posixpath.basename(words[0])
    return (BUSYBOX, "sh" if program == "bash" else program, *words[1:])


def _sample_seconds(distribution: Distribution) -> float:
    return sampler(distribution).at(random.randrange(U32)) / SECOND
