"""Models for the `images` section, which describes how the containers of each image behave.

An image that is not listed takes 2 s to pull, 500 ms to start and 2 s more to listen. It drops its
in-flight requests on SIGTERM, and never exits by itself.
"""

import posixpath
from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal, Self

from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    SerializerFunctionWrapHandler,
    WrapSerializer,
    model_validator,
)

from simswarm.scenario.grammar.durations import (
    Distribution,
    DistributionOrKeyword,
    Fixed,
    Span,
    Spread,
)
from simswarm.scenario.grammar.forms import (
    FrozenModel,
    ManyOrNone,
    ShorthandModel,
    describe_value,
    invalid,
)
from simswarm.scenario.grammar.quantities import (
    AnyText,
    Flag,
    Integer,
    Memory,
    Text,
    parse_used_memory,
    serialize_used_memory,
)
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.image_names import normalize_image_reference
from simswarm.worlds.sim.machine.images import Sigterm
from simswarm.worlds.sim.machine.known_images import Holds, KnownImage

FACTS = ("holds", "data", "volumes", "exclusive", "server", "needs_manager")
"""The settings that describe an image's program without changing how its containers run."""

Pull = Annotated[
    Distribution | Literal["missing"], DistributionOrKeyword("missing", "there is no such image")
]
Create = Annotated[
    Distribution | Literal["fail"],
    DistributionOrKeyword("fail", "the engine refuses to create the container"),
]
Start = Annotated[
    Distribution | Literal["fail"],
    DistributionOrKeyword("fail", "the container can't start, exit code 127"),
]
Healthy = Annotated[
    Distribution | Literal["never"],
    DistributionOrKeyword("never", "the health check never succeeds"),
]
Listen = Annotated[
    Distribution | Literal["never"],
    DistributionOrKeyword("never", "the container accepts no connections"),
]
After = Annotated[
    Distribution | Literal["never"],
    DistributionOrKeyword("never", "the container no longer exits by itself"),
]


def _check_container_path(path: str) -> str:
    if not path.startswith("/"):
        hint = "write the directory's path in the container, such as /var/lib/app"
        raise invalid("E110", f"{describe_value(path)} is not an absolute path", hint)
    return posixpath.normpath(path)


ContainerPath = Annotated[Text, AfterValidator(_check_container_path)]


class Exit(ShorthandModel):
    """The time and exit code with which a container exits by itself."""

    short: ClassVar[str] = "after"
    after: After
    """The time from the start of the container until it exits."""
    code: Annotated[Integer, Field(ge=0, le=255)] = 0


class MemoryLeak(FrozenModel):
    """Memory usage that grows steadily from the start of each container, and then stays at `to`."""

    initial: Annotated[Memory, Field(alias="from")]
    final: Annotated[Memory, Field(alias="to")]
    over: Span

    @model_validator(mode="after")
    def _check_grows(self) -> Self:
        if self.final < self.initial:
            hint = "a leak grows: {from: 300m, to: 3g, over: 1h}"
            raise invalid("E105", "'to' must not be less than 'from'", hint, key="to")
        if not self.over:
            hint = "for constant usage, write only the size: memory: 512m"
            raise invalid("E105", "'over' must be longer than 0s", hint, key="over")
        return self


def _parse_memory_usage(value: object) -> int | MemoryLeak:
    # With a plain union, pydantic would report each mistake twice, once for each form.
    if isinstance(value, Mapping | MemoryLeak):
        return MemoryLeak.model_validate(value)
    return parse_used_memory(value)


def _serialize_memory_usage(
    value: int | MemoryLeak, write: SerializerFunctionWrapHandler
) -> object:
    return serialize_used_memory(value) if isinstance(value, int) else write(value)


MemoryUsage = Annotated[
    int | MemoryLeak,
    BeforeValidator(_parse_memory_usage, json_schema_input_type=Memory | MemoryLeak),
    WrapSerializer(_serialize_memory_usage),
]


class ImageChange(FrozenModel):
    """The changes made by an `image` or `push` event; omitted settings are unchanged."""

    pull: Pull | None = None
    create: Create | None = None
    start: Start | None = None
    healthy: Healthy | None = None
    listen: Listen | None = None
    sigterm: Sigterm | None = None
    stop: Spread | None = None
    exit: Exit | None = None
    memory: MemoryUsage | None = None


class ImageBehaviour(FrozenModel):
    """The behavior of an image's containers. Durations are sampled for each container."""

    pull: Pull = Fixed(2 * SECOND)
    create: Create = Fixed(50 * MILLISECOND)
    start: Start = Fixed(500 * MILLISECOND)
    healthy: Healthy | None = None
    """The time from container start until its health check succeeds; default: `listen`. If set, the
    image has a health check even if the service defines none.
    """
    listen: Listen | None = None
    """The time from container start until it accepts connections; assumed default: 2 s."""
    sigterm: Sigterm | None = None
    """The reaction to SIGTERM. `finish`: stop accepting, finish open requests, then exit. `drop`
    (the assumed default): exit after `stop`. `ignore`: keep running until SIGKILL.
    """
    stop: Spread = Fixed(0)
    """The time from SIGTERM to exit. Beyond the grace period, SIGKILL causes exit code 137."""
    exit: Exit | None = None
    job: Spread | None = None
    """The time after which the containers of a job or a `one_shot` service succeed, unless `exit`
    is set. Containers of other services keep running.
    """
    memory: MemoryUsage | None = None
    """The memory that each container uses: a size, or a leak. By default it uses none."""
    entrypoint: tuple[AnyText, ...] | None = None
    command: tuple[AnyText, ...] | None = None
    """The image's `CMD`. Containers interpret `ENTRYPOINT` and `CMD` if they are simple."""
    holds: Holds | None = None
    """The state that the program holds. This and the following settings default to the facts about
    a well-known image.
    """
    data: ManyOrNone[ContainerPath] | None = None
    """The directories in which the program stores its data."""
    volumes: ManyOrNone[ContainerPath] | None = None
    """The paths of the image's `VOLUME` instructions."""
    exclusive: Flag | None = None
    """True if only one server may use a data directory; default: for a database or a store."""
    server: ManyOrNone[Text] | None = None
    """The programs that start the server. A service with another command is a client."""
    needs_manager: Flag | None = None
    """True if the program uses the Docker socket for requests that only a manager serves."""

    @model_validator(mode="after")
    def _check_data_has_state(self) -> Self:
        if self.holds == "nothing" and self.data:
            hint = "remove 'data', or set 'holds' to database, store or files"
            raise invalid("E125", "an image that holds nothing has no 'data'", hint, key="data")
        return self

    def override(self, known: KnownImage) -> KnownImage:
        """Return the facts about a well-known image, replaced by those that are set here."""
        if self.holds is not None:
            data = () if self.holds == "nothing" else known.data
            known = replace(known, holds=self.holds, exclusive=None, data=data)
        stated = {name: value for name in FACTS if (value := getattr(self, name)) is not None}
        return replace(known, **stated)

    @property
    def describes_program(self) -> bool:
        """True if a setting says how the image's containers behave while they run."""
        settings = (self.listen, self.healthy, self.sigterm, self.exit, self.memory)
        return self.stop != Fixed(0) or any(value is not None for value in settings)

    @property
    def defaulted_timings(self) -> list[str]:
        """The timing settings (`pull`, `start`) that the scenario leaves at their defaults."""
        return [field for field in ("pull", "start") if field not in self.model_fields_set]

    def without_faults(self) -> Self:
        """Return a copy of this image behavior with all configured failures removed.

        The failures are `missing`, `fail`, `healthy: never` and a failing `exit`.
        """
        steps = ("pull", "create", "start", "healthy")
        faults = [name for name in steps if isinstance(getattr(self, name), str)]
        if self.exit is not None and self.exit.code:
            faults.append("exit")
        # The removed settings become unset, because their defaults are assumptions.
        kept = {name: getattr(self, name) for name in self.model_fields_set.difference(faults)}
        return self.model_construct(**kept)

    def with_change(self, change: ImageChange) -> Self:
        """Return a copy of this image behavior with the changes of an `image` event applied."""
        overrides = {name: getattr(change, name) for name in sorted(change.model_fields_set)}
        return self.model_copy(update=overrides)


def shorten_image_name(image: str) -> str:
    """Return an image's name without the default registry, its digest and the tag `latest`."""
    return normalize_image_reference(image.partition("@")[0]).removesuffix(":latest")
