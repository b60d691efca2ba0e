"""Describes the behaviour of the user's images, which the simulator can't know.

An image that is not listed takes 2 s to pull, 500 ms to start and 2 s more to listen. It drops its
open requests when it is asked to stop, and never ends by itself.
"""

from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field

from simswarm.scenario.grammar.durations import Distribution, Fixed, Spread, SpreadOr
from simswarm.scenario.grammar.forms import FrozenModel, ShorthandModel
from simswarm.scenario.grammar.quantities import AnyText, Integer
from simswarm.swarm.base.time import MILLISECOND, SECOND
from simswarm.swarm.model.image_names import tagged
from simswarm.worlds.sim.machine.images import Sigterm

Pull = Annotated[Distribution | Literal["missing"], SpreadOr("missing", "there is no such image")]
Create = Annotated[
    Distribution | Literal["fail"], SpreadOr("fail", "the engine refuses to make the container")
]
Start = Annotated[
    Distribution | Literal["fail"], SpreadOr("fail", "the container can't start, exit code 127")
]
Healthy = Annotated[
    Distribution | Literal["never"], SpreadOr("never", "the health check never succeeds")
]
Listen = Annotated[Distribution | Literal["never"], SpreadOr("never", "it accepts no connections")]
After = Annotated[
    Distribution | Literal["never"], SpreadOr("never", "it doesn't end by itself any more")
]


class Exit(ShorthandModel):
    """The container ends by itself."""

    short: ClassVar[str] = "after"
    after: After
    """From the start of the container."""
    code: Annotated[Integer, Field(ge=0, le=255)] = 0


class ImageChange(FrozenModel):
    """The changes by an `image` or `push` event; parts that are not given stay as they were."""

    pull: Pull | None = None
    create: Create | None = None
    start: Start | None = None
    healthy: Healthy | None = None
    listen: Listen | None = None
    sigterm: Sigterm | None = None
    stop: Spread | None = None
    exit: Exit | None = None


class ImageBehaviour(FrozenModel):
    """The behaviour of containers of one image. Ranges are drawn for each container."""

    pull: Pull = Fixed(2 * SECOND)
    create: Create = Fixed(50 * MILLISECOND)
    start: Start = Fixed(500 * MILLISECOND)
    healthy: Healthy | None = None
    """From the start of the container until its health check succeeds; default: `listen`. If it is
    written, the image has a health check even if the service has none."""
    listen: Listen | None = None
    """From the start of the container until it accepts connections; default: 2 s, a guess."""
    sigterm: Sigterm | None = None
    """`finish`: stop accepting, finish open requests, then exit. `drop`: exit after `stop` (the
    default, a guess). `ignore`: go on until SIGKILL."""
    stop: Spread = Fixed(0)
    """From SIGTERM to the end; longer than the grace period means SIGKILL and exit code 137."""
    exit: Exit | None = None
    job: Spread | None = None
    """Without `exit`: the time after which the containers of a job succeed. Others keep running."""
    entrypoint: tuple[AnyText, ...] | None = None
    command: tuple[AnyText, ...] | None = None
    """The image's `ENTRYPOINT` and `CMD`. A container follows them with `cluster.commands`."""

    @property
    def guessed_times(self) -> list[str]:
        """Those of `pull` and `start` that aren't written."""
        return [field for field in ("pull", "start") if field not in self.model_fields_set]

    def without_faults(self) -> Self:
        """Return the behaviour without `missing`, `fail`, `healthy: never` and a failing `exit`."""
        steps = ("pull", "create", "start", "healthy")
        faults = [name for name in steps if isinstance(getattr(self, name), str)]
        faults += ["exit"] if self.exit is not None and self.exit.code else []
        return self.model_copy(update={name: getattr(ImageBehaviour(), name) for name in faults})

    def changed(self, change: ImageChange) -> Self:
        """Return the behaviour after an `image` event."""
        given = {name: getattr(change, name) for name in sorted(change.model_fields_set)}
        if change.exit is not None and change.exit.after == "never":
            given["exit"] = None
        return self.model_copy(update=given)


def plain_name(image: str) -> str:
    """Return an image's name without the default registry, its digest and the tag `latest`."""
    return tagged(image.partition("@")[0]).removesuffix(":latest")
