"""Models for the `images` section, which describes how the containers of each image behave.

An image that is not listed takes 2 s to pull, 500 ms to start and 2 s more to listen. It drops its
in-flight requests on SIGTERM, and never exits by itself.
"""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field

from simswarm.scenario.grammar.durations import Distribution, DistributionOrKeyword, Fixed, Spread
from simswarm.scenario.grammar.forms import FrozenModel, ShorthandModel
from simswarm.scenario.grammar.quantities import AnyText, Integer
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.image_names import normalize_image_reference
from simswarm.worlds.sim.machine.images import Sigterm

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


class Exit(ShorthandModel):
    """The time and exit code with which a container exits by itself."""

    short: ClassVar[str] = "after"
    after: After
    """The time from the start of the container until it exits."""
    code: Annotated[Integer, Field(ge=0, le=255)] = 0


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
    """The time after which a job's containers succeed, unless `exit` is set. Containers of other
    services keep running.
    """
    entrypoint: tuple[AnyText, ...] | None = None
    command: tuple[AnyText, ...] | None = None
    """The image's `CMD`. With `cluster.commands`, containers interpret `ENTRYPOINT` and `CMD`."""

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
        return self.model_copy(update={name: getattr(ImageBehaviour(), name) for name in faults})

    def with_change(self, change: ImageChange) -> Self:
        """Return a copy of this image behavior with the changes of an `image` event applied."""
        overrides = {name: getattr(change, name) for name in sorted(change.model_fields_set)}
        if change.exit is not None and change.exit.after == "never":
            overrides["exit"] = None
        return self.model_copy(update=overrides)


def shorten_image_name(image: str) -> str:
    """Return an image's name without the default registry, its digest and the tag `latest`."""
    return normalize_image_reference(image.partition("@")[0]).removesuffix(":latest")
