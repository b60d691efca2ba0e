"""Defines the actions that deploy and change services; `actions.py` has all others."""

from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal

from pydantic import ConfigDict, Field, RootModel

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    Many,
    ShorthandModel,
    describe,
    invalid,
)
from simswarm.scenario.grammar.quantities import (
    AnyText,
    Count,
    Cpus,
    Flag,
    Memory,
    Replicas,
    Text,
)
from simswarm.scenario.model.stack import StackField


def _ratio(value: object) -> float:
    if isinstance(value, int | float) and not isinstance(value, bool) and 0 <= value <= 1:
        return float(value)
    raise invalid("E110", f"a failure ratio is a number from 0 to 1, not {describe(value)}")


Ratio = Annotated[float, CustomSyntax(_ratio, None, {"type": "number", "minimum": 0, "maximum": 1})]


class UpdateConfig(FrozenModel):
    """The settings of an update or a rollback."""

    parallelism: Count | None = None
    """Tasks at a time; 0: all at once."""
    delay: Span | None = None
    failure_action: Literal["pause", "continue", "rollback"] | None = None
    monitor: Span | None = None
    max_failure_ratio: Ratio | None = None
    order: Literal["stop-first", "start-first"] | None = None


class RestartPolicy(FrozenModel):
    """The rules for replacing ended tasks."""

    condition: Literal["none", "on-failure", "any"] | None = None
    delay: Span | None = None
    max_attempts: Count | None = None
    window: Span | None = None


class Resources(FrozenModel):
    """Limits or reservations of a task."""

    cpus: Cpus | None = None
    memory: Memory | None = None


class Deploy(FrozenModel):
    """Create or update the services of a stack, as `docker stack deploy` does.

    With a name they are prefixed `NAME_`; without (`deploy: ./stack.yml`) they are not, as those
    of the scenario's own `stack`. `prune` removes services that the stack no longer has.
    """

    other_shapes = ({"type": "string"}, {"type": "object"})  # the short forms, for the JSON Schema
    stack: StackField
    name: Text | None = None
    prune: Flag = False


class Update(ShorthandModel):
    """Change a service, as `docker service update` does. What is not given stays as it is."""

    short: ClassVar[str] = "service"  # `update: web` means `update: {service: web}`
    service: Text
    image: Text | None = None
    replicas: Replicas | None = None
    command: Many[AnyText] | None = None
    env: Mapping[str, AnyText] = Field(default_factory=dict)
    """Variables to set; others stay."""
    labels: Mapping[str, AnyText] = Field(default_factory=dict)
    """Service labels to set; others stay. They restart no task."""
    constraints: tuple[Text, ...] = ()
    """Placement constraints to add."""
    limits: Resources | None = None
    reservations: Resources | None = None
    update_config: UpdateConfig | None = None
    rollback_config: UpdateConfig | None = None
    restart_policy: RestartPolicy | None = None
    stop_grace_period: Span | None = None
    force: Flag = False
    """Replace all tasks even if nothing changed."""


class Scale(RootModel[Mapping[str, Replicas]]):
    """Change the number of replicas: `scale: {web: 12}`."""

    model_config = ConfigDict(frozen=True, defer_build=True)

    @property
    def services(self) -> Mapping[str, int]:
        """Replicas by service, in the order of the file."""
        return self.root


class Rollback(ShorthandModel):
    """Back to the previous spec of these services, as `docker service rollback` does."""

    short: ClassVar[str] = "service"
    service: Many[Text]
