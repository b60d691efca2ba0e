"""The engine's plugins, as seen by a swarm: how long they take, and what fails.

    volume plugins (CSI)    create cluster volumes, attach and detach them
    secret drivers          provide the payloads of secrets

An installed plugin exists on every machine; requests to a missing one fail. Volume plugins store no
data: creating a volume that exists, or releasing one that doesn't, succeeds, as the CSI
specification demands. The payload from a secret driver is derived from the secret's name.

Not here: when a volume plugin is called, and retries (`base/volume_queue.py`).
"""

from __future__ import annotations

from collections.abc import Generator

from simswarm.swarm.base.engine import (
    CallSecretDriver,
    CallVolumePlugin,
    Done,
    Failed,
    Outcome,
    SecretPayload,
    VolumeOperation,
)
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration, Instant
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.distributions import Distribution, Draws, Fixed, sampler

LOOKUP_TIME: Duration = 20 * MILLISECOND
"""Time to find out that a plugin doesn't exist; the same as for any look-up."""


class VolumePlugin(Value, frozen=True):
    """The behaviour of a volume plugin. Its time is a guess."""

    time: Distribution = Fixed(SECOND)
    """Duration of each request."""
    fails: tuple[VolumeOperation, ...] = ()
    """The actions that fail."""


class SecretDriver(Value, frozen=True):
    """The behaviour of a secret driver. Its time is a guess."""

    time: Distribution = Fixed(100 * MILLISECOND)
    missing: tuple[str, ...] = ()
    """The secrets that it doesn't have."""
    reusable: bool = True
    """True if tasks share a payload, False if each gets its own."""


class Plugins:
    """The plugins of one world, by name."""

    def __init__(self) -> None:
        self.volumes: dict[str, VolumePlugin] = {}
        self.secrets: dict[str, SecretDriver] = {}


Request = CallVolumePlugin | CallSecretDriver


def ask(
    plugins: Plugins, command: Request, now: Instant, entropy: Entropy
) -> Generator[Duration, None, Outcome]:
    """Ask a plugin: yield how long it takes, then return its answer."""
    plugin: VolumePlugin | SecretDriver | None
    match command:
        case CallVolumePlugin(name, act, volume):
            plugin, what = plugins.volumes.get(name), f"{act}/{volume}"
        case CallSecretDriver(name, secret, task=task):
            plugin, what = plugins.secrets.get(name), f"secret/{secret}/{task}"
    if plugin is None:
        yield LOOKUP_TIME
    else:
        yield sampler(plugin.time).at(Draws(entropy.fork(f"{what}/{now}")).next())
    if isinstance(command, CallVolumePlugin):
        return _volume_outcome(plugins.volumes.get(command.plugin), command)
    return _secret_outcome(plugins.secrets.get(command.driver), command)


def _volume_outcome(plugin: VolumePlugin | None, command: CallVolumePlugin) -> Outcome:
    if plugin is None:
        return _no_such(command.plugin)
    if command.operation in plugin.fails:
        return Failed(
            f"rpc error: code = Internal desc = can't {command.operation} {command.volume}"
        )
    return Done()


def _secret_outcome(driver: SecretDriver | None, command: CallSecretDriver) -> Outcome:
    if driver is None:
        return _no_such(command.driver)
    if command.secret in driver.missing:
        return Failed(f"{command.driver} has no secret {command.secret}")
    whose = "" if driver.reusable else f" for {command.task}"
    data = f"{command.secret} of {command.driver}{whose}".encode()
    return Done(provided=SecretPayload(data, driver.reusable))


def _no_such(plugin: str) -> Failed:
    return Failed(f'plugin "{plugin}" not found')
