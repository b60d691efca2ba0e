"""Simulates the latency and failures of volume plugins and secret drivers.

    volume plugins (CSI)    create cluster volumes, attach and detach them
    secret drivers          provide the payloads of secrets

An installed plugin exists on every machine; requests to a missing one fail. Volume plugins store no
data: creating a volume that exists, or releasing one that doesn't, succeeds, as the CSI
specification demands. The payload from a secret driver is derived from the secret's name.

Calls to volume plugins are scheduled and retried in `base/volume_queue.py`.
"""

from __future__ import annotations

from collections.abc import Generator

from simswarm.swarm.base.engine import (
    CallSecretDriver,
    CallVolumePlugin,
    Done,
    EngineOutcome,
    Failed,
    SecretPayload,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.trace.nodes import VolumeOperation
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import Distribution, Draws, Fixed, sampler
from simswarm.worlds.sim.machine.node_images import LOOKUP_TIME


class VolumePlugin(Value, frozen=True):
    """The behaviour of a simulated CSI volume plugin. The default latency is an assumption."""

    time: Distribution = Fixed(SECOND)
    """Duration of each request."""
    fails: tuple[VolumeOperation, ...] = ()
    """The actions that fail."""


class SecretDriver(Value, frozen=True):
    """The behaviour of a simulated secret driver. The default latency is an assumption."""

    time: Distribution = Fixed(100 * MILLISECOND)
    missing: tuple[str, ...] = ()
    """The names of the secrets that the driver can't provide."""
    reusable: bool = True
    """True if tasks share a payload, False if each gets its own."""


class Plugins:
    """The plugins of one world, by name."""

    def __init__(self) -> None:
        self.volumes: dict[str, VolumePlugin] = {}
        self.secrets: dict[str, SecretDriver] = {}


Request = CallVolumePlugin | CallSecretDriver


def call_plugin(
    plugins: Plugins, command: Request, now: Instant, entropy: Entropy
) -> Generator[Duration, None, EngineOutcome]:
    """Simulate a plugin call: yield its duration, then return its outcome."""
    plugin: VolumePlugin | SecretDriver | None
    match command:
        case CallVolumePlugin(name, operation, volume):
            plugin = plugins.volumes.get(name)
            stream_name = f"{operation}/{volume}"
        case CallSecretDriver(name, secret, task=task):
            plugin = plugins.secrets.get(name)
            stream_name = f"secret/{secret}/{task}"
    if plugin is None:
        yield LOOKUP_TIME
    else:
        yield sampler(plugin.time).at(Draws(entropy.fork(f"{stream_name}/{now}")).next())
    if isinstance(command, CallVolumePlugin):
        return _simulate_volume_call(plugins.volumes.get(command.plugin), command)
    return _simulate_secret_call(plugins.secrets.get(command.driver), command)


def _simulate_volume_call(plugin: VolumePlugin | None, command: CallVolumePlugin) -> EngineOutcome:
    if plugin is None:
        return _plugin_not_found(command.plugin)
    if command.operation in plugin.fails:
        return Failed(
            f"rpc error: code = Internal desc = can't {command.operation} {command.volume}"
        )
    return Done()


def _simulate_secret_call(driver: SecretDriver | None, command: CallSecretDriver) -> EngineOutcome:
    if driver is None:
        return _plugin_not_found(command.driver)
    if command.secret in driver.missing:
        return Failed(f"{command.driver} has no secret {command.secret}")
    task_suffix = "" if driver.reusable else f" for {command.task}"
    data = f"{command.secret} of {command.driver}{task_suffix}".encode()
    return Done(provided=SecretPayload(data, driver.reusable))


def _plugin_not_found(plugin: str) -> Failed:
    return Failed(f'plugin "{plugin}" not found')
