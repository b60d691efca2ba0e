"""The behaviour of images: how long their containers take to start and stop, and how they fail.

Every duration is a distribution, drawn for each container from the seed. An image without a
description behaves like `ImageBehaviour()`.

Source of the defaults: the scenario format (pull 2 s, start 500 ms, listen 2 s, no exit); an
image that stops on SIGTERM took 0.12 s in the median on Docker 20.10.24.
Not here: the engine (`engine.py`), tags and digests (`registry.py`).
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, TypeAlias

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.image_names import is_same_image, tagged
from simswarm.worlds.sim.distributions import Distribution, Fixed

CREATE_TIME: Duration = 50 * MILLISECOND
"""Source: Docker 20.10.24, shortest time recorded between events."""
LISTEN = Fixed(2 * SECOND)
"""The guess for the time until a server listens."""

Sigterm: TypeAlias = Literal["finish", "drop", "ignore"]


class Missing(Value, frozen=True, tag="missing"):
    """The image doesn't exist: pulling it fails."""


class CannotCreate(Value, frozen=True, tag="cannot-create"):
    """The engine can't create containers: an invalid mount, an unknown option."""


class CannotStart(Value, frozen=True, tag="cannot-start"):
    """The command can't be run: starting fails, and the container exits with code 127."""


class NeverHealthy(Value, frozen=True, tag="never-healthy"):
    """The health check always fails."""


class Exit(Value, frozen=True):
    """The container exits by itself after this time, with this code."""

    after: Distribution
    code: int = 0


class ImageBehaviour(Value, frozen=True):
    """The behaviour of an image's containers."""

    pull: Distribution | Missing = Fixed(2 * SECOND)
    create: Distribution | CannotCreate = Fixed(CREATE_TIME)
    start: Distribution | CannotStart = Fixed(500 * MILLISECOND)
    healthy: Distribution | NeverHealthy | None = None
    """Time from the start until the health check succeeds; None: until it listens. Any other value
    means that the image has a health check, even if the service specifies none.
    """
    stop: Distribution = Fixed(100 * MILLISECOND)
    """Time from SIGTERM until it exits with code 0; if longer than the grace period, it gets
    SIGKILL and exits with code 137.
    """
    exit: Exit | None = None
    listen: Distribution | None = LISTEN
    """Time from the start until it accepts connections; None: it never does."""
    sigterm: Sigterm = "drop"
    """`finish`: it stops accepting, and exits once its open requests are done. `drop`: it goes on
    until `stop` is over. `ignore`: it goes on until SIGKILL.
    """
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    """Its `ENTRYPOINT` and `CMD`; both are empty if they aren't known."""
    job: Distribution | None = None
    """Without `exit`: the time after which the container of a job exits with code 0."""

    def exit_of(self, config: ContainerConfig) -> Exit | None:
        """Return the way in which a container ends by itself; None if it doesn't."""
        if self.exit is None and self.job is not None and config.is_job:
            return Exit(self.job)
        return self.exit

    def complete(self, config: ContainerConfig) -> ContainerConfig:
        """Add the image's program to a container. Its own entrypoint also discards `CMD`."""
        if config.command == ("",):
            return replace(config, command=())
        if config.command or not (self.entrypoint or self.command):
            return config
        return replace(config, command=self.entrypoint, args=config.args or self.command)


class KnownService(Value, frozen=True):
    """The behaviour that a service was seen to have with one image and one command."""

    image: str
    program: tuple[str, ...]
    behaviour: ImageBehaviour

    def runs(self, image: str, program: tuple[str, ...]) -> bool:
        """True if this is the image and the command that were seen."""
        return tagged(image) == tagged(self.image) and program == self.program

    def without_failures(self) -> ImageBehaviour:
        """Return the behaviour to expect of the service's next release.

        A container that can't be created has a wrong setting, which no image mends.
        """
        known, usual = self.behaviour, ImageBehaviour()
        return replace(
            known,
            start=usual.start if isinstance(known.start, CannotStart) else known.start,
            healthy=None if isinstance(known.healthy, NeverHealthy) else known.healthy,
            exit=None if known.exit is None or known.exit.code else known.exit,
        )


class Images:
    """The images of one world, by name; `default` is the behaviour of all others."""

    def __init__(self, default: ImageBehaviour = ImageBehaviour()) -> None:  # noqa: B008 - frozen
        self._default = default
        self.runs_commands = False
        """True if a container's command takes precedence, as far as `shell.py` understands it."""
        self.services: dict[str, KnownService] = {}
        """By name: the services of a real swarm's copy."""
        self._behaviours: dict[str, ImageBehaviour] = {}
        self.revision = 0
        """Increases whenever a behaviour is set."""

    @property
    def names(self) -> Collection[str]:
        """The names that have a behaviour of their own."""
        return self._behaviours.keys()

    def set(self, name: str, behaviour: ImageBehaviour) -> None:
        """Change an image's behaviour for the next pull, start, …, not for running containers."""
        self._behaviours[_find_spelling(name, self._behaviours) or name] = behaviour
        self.revision += 1

    def of(self, name: str) -> ImageBehaviour:
        """Return an image's behaviour; `name`, `name:latest`, `name@sha256:…` are one image."""
        return self._behaviours.get(entry_name(name, self._behaviours), self._default)

    def of_service(self, service: str, image: str, program: tuple[str, ...]) -> ImageBehaviour:
        """Return an image's behaviour in a service, whose own behaviour replaces the defaults."""
        behaviour, known = self.of(image), self.services.get(service)
        if known is None:
            return behaviour
        own = known.behaviour if known.runs(image, program) else known.without_failures()
        unset = (
            field
            for field in own.__struct_fields__
            if getattr(behaviour, field) == getattr(self._default, field)
        )
        return replace(behaviour, **{field: getattr(own, field) for field in unset})

    def of_container(self, config: ContainerConfig, image: str) -> ImageBehaviour:
        """Return the behaviour of a container; `image` is the name of its image's version."""
        return self.of_service(config.service, image, config.command + config.args)

    def follows_command(self, config: ContainerConfig) -> bool:
        """True if a container does what its command says, and not what its service was seen to."""
        known = self.services.get(config.service)
        is_seen = known is not None and known.runs(config.image, config.command + config.args)
        return self.runs_commands and not is_seen


def entry_name(image: str, entries: Collection[str]) -> str:
    """Return the entry that describes an image, however either is spelt.

    An entry for the digest takes precedence over one for the tag. Without any entry, return the
    image's name without its digest.
    """
    plain = image.partition("@")[0]
    return _find_spelling(image, entries) or _find_spelling(plain, entries) or plain


def _find_spelling(image: str, entries: Collection[str]) -> str | None:
    if image in entries:
        return image
    return next((entry for entry in entries if is_same_image(entry, image)), None)
