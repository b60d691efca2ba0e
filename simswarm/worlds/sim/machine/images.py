"""The behaviour of images: how long their containers take to start and stop, and how they fail.

Every duration is a distribution, drawn for each container from the seed. An image without a
description behaves like `ImageBehaviour()`.

Source of the defaults: the scenario format (pull 2 s, start 500 ms, listen 2 s, no exit); an
image that stops on SIGTERM took 0.12 s in the median on Docker 20.10.24.
The engine is implemented in `engine.py`, and tags and digests in `registry.py`.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Literal, TypeAlias

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.base.time import MILLISECOND, SECOND, Duration
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.image_names import is_same_image, normalize_image_reference
from simswarm.worlds.sim.distributions import Distribution, Fixed
from simswarm.worlds.sim.machine.known_images import find_known_image
from simswarm.worlds.sim.machine.shell import is_bare_shell

CREATE_TIME: Duration = 50 * MILLISECOND
"""Source: Docker 20.10.24, shortest time recorded between events."""
LISTEN = Fixed(2 * SECOND)
"""The assumed time from a container's start until it accepts connections."""
ONE_SHOT_TIME = Fixed(2 * SECOND)
"""The assumed run time of a one-off command. Like most real ones, it ends within the default
`monitor` of an update, so that Swarm counts its exit as a failure of that update.
"""
_SHELL_EXIT_TIME = Fixed(10 * MILLISECOND)
"""The assumed time that a shell takes to find that it has no input."""

Sigterm: TypeAlias = Literal["finish", "drop", "ignore"]
DEFAULT_SIGTERM: Sigterm = "drop"
"""The assumed reaction of a program that handles SIGTERM."""


class Missing(Value, frozen=True, tag="missing"):
    """An image behaviour: the image doesn't exist, so every pull fails."""


class CannotCreate(Value, frozen=True, tag="cannot-create"):
    """An image behaviour: container creation fails, for example due to an invalid mount."""


class CannotStart(Value, frozen=True, tag="cannot-start"):
    """An image behaviour: the container fails to start, and exits with code 127."""


class NeverHealthy(Value, frozen=True, tag="never-healthy"):
    """An image behaviour: the container's health check always fails."""


class Exit(Value, frozen=True):
    """An image behaviour: the container exits with `code` after running for the time `after`."""

    after: Distribution
    code: int = 0


class MemoryUsage(Value, frozen=True):
    """An image behaviour: a container's memory grows steadily from `initial` to `final` bytes."""

    initial: int
    final: int
    over: Duration = 0

    def at(self, age: Duration) -> int:
        """Return the bytes in use at the time `age` after the container's start."""
        if age >= self.over:
            return self.final
        return self.initial + (self.final - self.initial) * age // self.over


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
    """The time from a container's start until it accepts connections, or None if it never does."""
    sigterm: Sigterm | None = None
    """The reaction to SIGTERM, or None if it depends on the command (see `Forecast.sigterm`).

    `finish`: stop accepting connections, and exit once the open requests are done. `drop`: keep
    serving until the `stop` time has elapsed. `ignore`: keep serving until SIGKILL.
    """
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    """The image's `ENTRYPOINT` and `CMD`; both are empty if they are unknown."""
    job: Distribution | None = None
    """The time after which a job or a one-off command exits with code 0, unless `exit` is set."""
    memory: MemoryUsage | None = None
    """The memory that each container uses, or None if it isn't declared."""
    is_described: bool = False
    """True if the scenario describes a running program, which replaces a well-known image's own."""
    is_server: bool = False
    """True if the scenario sets `listen`, which then applies whatever the command is."""
    is_observed: bool = False
    """True if it was measured on a real swarm, so that the command needn't be interpreted."""
    is_one_shot: bool = False
    """True if the container's service is listed under `one_shot`."""

    def get_default_exit(self, config: ContainerConfig) -> Exit | None:
        """Return how an uninterpreted program ends; None if it doesn't, or if `exit` is set."""
        if self.exit is not None:
            return None
        if self.is_one_shot:
            return Exit(self.job or ONE_SHOT_TIME)
        if self.job is not None and config.is_job:
            return Exit(self.job)
        has_input = config.options.tty or config.options.open_stdin
        if is_bare_shell(config.command + config.args) and not (has_input or self.is_described):
            return Exit(_SHELL_EXIT_TIME)
        return None

    def complete(self, config: ContainerConfig) -> ContainerConfig:
        """Fill in the image's `ENTRYPOINT` and `CMD`, unless the container sets an entrypoint."""
        if config.command == ("",):
            return replace(config, command=())
        command = self.command
        if not (self.entrypoint or command or self.is_described):
            command = find_known_image(config.image).command
        if config.command or not (self.entrypoint or command):
            return config
        return replace(config, command=self.entrypoint, args=config.args or command)


class ObservedService(Value, frozen=True):
    """The container behaviour measured on a real swarm for one service, image and command."""

    image: str
    program: tuple[str, ...]
    behaviour: ImageBehaviour

    def matches(self, image: str, program: tuple[str, ...]) -> bool:
        """Return True if the behaviour was observed with this image and command."""
        return (
            normalize_image_reference(image) == normalize_image_reference(self.image)
            and program == self.program
        )

    @property
    def has_failures(self) -> bool:
        """True if the containers failed in a way that a new release is expected to fix."""
        known = self.behaviour
        fixed = self.without_failures()
        return (known.start, known.healthy, known.exit) != (fixed.start, fixed.healthy, fixed.exit)

    def without_failures(self) -> ImageBehaviour:
        """Return the observed behaviour without its startup, health check and exit failures.

        This is the behaviour expected of the service's next release. A failure to create the
        container is kept, because it stems from a wrong setting that a new image doesn't fix.
        """
        known = self.behaviour
        usual = ImageBehaviour()
        return replace(
            known,
            start=usual.start if isinstance(known.start, CannotStart) else known.start,
            healthy=None if isinstance(known.healthy, NeverHealthy) else known.healthy,
            exit=None if known.exit is None or known.exit.code else known.exit,
            is_described=False,
            is_server=False,
            is_observed=False,
        )


class Images:
    """The behaviour of each image by name, with a default for unlisted images."""

    def __init__(self, default: ImageBehaviour = ImageBehaviour()) -> None:  # noqa: B008 - frozen
        self._default = default
        self.services: dict[str, ObservedService] = {}
        """The observed behaviour of services copied from a real swarm, by service name."""
        self.one_shot: set[str] = set()
        """The names of the services whose containers run a one-off command."""
        self._behaviours: dict[str, ImageBehaviour] = {}
        self.revision = 0
        """Increases whenever a behaviour is set."""

    @property
    def names(self) -> Collection[str]:
        """The image names for which a behaviour has been set."""
        return self._behaviours.keys()

    def set(self, name: str, behaviour: ImageBehaviour) -> None:
        """Set an image's behaviour for future operations. Running containers aren't affected."""
        self._behaviours[_find_equivalent_name(name, self._behaviours) or name] = behaviour
        self.revision += 1

    def of(self, name: str) -> ImageBehaviour:
        """Return an image's behaviour, treating references such as `a` and `a:latest` as equal."""
        return self._behaviours.get(find_matching_image_name(name, self._behaviours), self._default)

    def get_container_behaviour(self, config: ContainerConfig, image: str) -> ImageBehaviour:
        """Return the behaviour of a container that runs the image version named `image`.

        The values that were observed for the container's service replace the defaults.
        """
        behaviour = self.of(image)
        known = self.services.get(config.service)
        if config.service in self.one_shot:
            behaviour = replace(behaviour, is_one_shot=True)
        if known is None:
            return behaviour
        is_unchanged = known.matches(image, config.command + config.args)
        own = known.behaviour if is_unchanged else known.without_failures()
        unset = (
            field
            for field in own.__struct_fields__
            if getattr(behaviour, field) == getattr(self._default, field)
        )
        return replace(behaviour, **{field: getattr(own, field) for field in unset})


def find_matching_image_name(image: str, entries: Collection[str]) -> str:
    """Return the entry that matches an image, treating equivalent image references as equal.

    An entry for the digest takes precedence over one for the tag. If no entry matches, return the
    image's name without its digest.
    """
    plain = image.partition("@")[0]
    return _find_equivalent_name(image, entries) or _find_equivalent_name(plain, entries) or plain


def _find_equivalent_name(image: str, entries: Collection[str]) -> str | None:
    if image in entries:
        return image
    return next((entry for entry in entries if is_same_image(entry, image)), None)
