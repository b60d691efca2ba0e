"""Derives the behaviour of a service's containers from its spec and the `images` section."""

from __future__ import annotations

from simswarm.scenario.grammar.durations import Fixed
from simswarm.scenario.model import ImageBehaviour as FileImage
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import MemoryLeak
from simswarm.swarm.agent.container import build_container_mounts, get_mount_path
from simswarm.swarm.base.engine import ContainerConfig, ContainerFile
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import GlobalJob, ReplicatedJob, ServiceSpec
from simswarm.worlds.sim.machine.forecast import Forecast, forecast_container
from simswarm.worlds.sim.machine.images import (
    DEFAULT_SIGTERM,
    LISTEN,
    CannotCreate,
    CannotStart,
    Exit,
    ImageBehaviour,
    MemoryUsage,
    Missing,
    NeverHealthy,
)


def build_simulated_image(image: FileImage) -> ImageBehaviour:
    """Return the simulator's description of an image."""
    pull = Missing() if isinstance(image.pull, str) else image.pull
    create = CannotCreate() if isinstance(image.create, str) else image.create
    start = CannotStart() if isinstance(image.start, str) else image.start
    healthy = NeverHealthy() if isinstance(image.healthy, str) else image.healthy
    stop = ImageBehaviour().stop if image.stop == Fixed(0) else image.stop
    exit = None
    if image.exit is not None and not isinstance(image.exit.after, str):
        exit = Exit(image.exit.after, image.exit.code)
    listen = None if isinstance(image.listen, str) else image.listen or LISTEN
    # A time to stop says that the program reacts to the signal, whatever its command is.
    sigterm = image.sigterm or (None if image.stop == Fixed(0) else DEFAULT_SIGTERM)
    memory = _convert_memory_usage(image.memory)
    return ImageBehaviour(
        pull=pull,
        create=create,
        start=start,
        healthy=healthy,
        stop=stop,
        exit=exit,
        listen=listen,
        sigterm=sigterm,
        entrypoint=image.entrypoint or (),
        command=image.command or (),
        job=image.job,
        memory=memory,
        is_described=image.describes_program,
        is_server=image.listen not in (None, "never"),
    )


def _convert_memory_usage(usage: int | MemoryLeak | None) -> MemoryUsage | None:
    if isinstance(usage, MemoryLeak):
        return MemoryUsage(usage.initial, usage.final, usage.over)
    return None if usage is None else MemoryUsage(usage, usage)


def forecast_service(spec: ServiceSpec, scenario: Scenario) -> Forecast:
    """Predict the life of a service's containers, before any event changes their image."""
    behaviour = build_simulated_image(scenario.behaviour(spec))
    if scenario.copy_of is not None and spec.name in scenario.copy_of.services:
        behaviour = replace(behaviour, is_described=True, is_observed=True)
    if spec.name in scenario.one_shot_services:
        behaviour = replace(behaviour, is_one_shot=True)
    return forecast_container(sketch_container(spec), behaviour)


def has_health_check(spec: ServiceSpec, scenario: Scenario) -> bool:
    """Return True if a service has a health check of its own, or inherits that of its image."""
    health = spec.task.container.health
    return scenario.behaviour(spec).healthy is not None if health is None else not health.is_off


def sketch_container(spec: ServiceSpec) -> ContainerConfig:
    """Return the settings that all containers of a service share; their secrets are empty."""
    container = spec.task.container
    paths = [get_mount_path("secret", secret) for secret in container.secrets]
    paths += [get_mount_path("config", config) for config in container.configs]
    return ContainerConfig(
        name=spec.name,
        image=container.image,
        task="",
        service=spec.name,
        slot=None,
        command=container.command,
        args=container.args,
        env=container.env,
        hostname=container.hostname,
        stop_signal=container.stop_signal,
        files=tuple(ContainerFile(path, b"") for path in paths),
        options=container.options,
        mounts=build_container_mounts(container),
        is_job=isinstance(spec.mode, ReplicatedJob | GlobalJob),
    )
