"""A whole scenario: what is in the file, with every default filled in."""

import re
from collections.abc import Mapping, Sequence
from typing import Annotated, Any, Literal

from pydantic import ConfigDict, Field

from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.durations import LONGEST_RUN, Span, TimeRangeField
from simswarm.scenario.grammar.durations import Spread as DurationDistribution
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    Many,
    ManyOrNone,
    describe,
    invalid,
)
from simswarm.scenario.grammar.quantities import (
    AnyText,
    Flag,
    Integer,
    Seeds,
    SeedsField,
    Text,
)
from simswarm.scenario.model.applications import Application
from simswarm.scenario.model.audit import AuditSettings
from simswarm.scenario.model.cluster import Cluster
from simswarm.scenario.model.copy import CopiedService, Copy
from simswarm.scenario.model.environment import Variable, VariableField
from simswarm.scenario.model.event import Event
from simswarm.scenario.model.expect import Expectation
from simswarm.scenario.model.images import ImageBehaviour
from simswarm.scenario.model.origin import Located
from simswarm.scenario.model.stack import Stack, StacksField
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.machine.images import entry_name

Fault = Literal["crash", "pause", "slow", "partition", "link", "disk", "clock", "operate"]
"""Kinds of random faults; `operate` stands for many commands of an operator in a short time."""
_DRAWN = re.compile(r"nemesis-[0-9]+")


def _name(value: object) -> str:
    if isinstance(value, str) and re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,79}", value):
        return value
    hint = "letters, digits, dots, - and _; it becomes part of file names"
    raise invalid("E110", f"{describe(value)} can't be the name of a scenario", hint)


Name = Annotated[str, CustomSyntax(_name, None, {"type": "string", "pattern": "^[A-Za-z0-9]"})]
"""A name that can be part of a file's name."""


def _hunt_settings(value: object) -> dict[str, Any]:
    if isinstance(value, dict):
        return value
    hint = "x-hunt: {} is a hunt with the default settings"
    raise invalid("E103", f"expected keys and values, found {describe(value)}", hint)


HuntSettings = Annotated[
    Mapping[str, Any] | None, CustomSyntax(_hunt_settings, None, {"type": "object"})
]
"""The settings of a hunt as the file has them; `hunt/planfile.py` checks them."""


class Nemesis(FrozenModel):
    """Random faults in a window, drawn from the seed."""

    between: TimeRangeField
    every: DurationDistribution
    pick: Many[Fault] = ("crash", "pause", "partition", "link")
    undo_after: Annotated[DurationDistribution, Field(alias="for")]
    keep_quorum: Flag = True
    """Leave a majority of the managers up and connected."""
    drawn: Flag = False
    """True if its faults are among the events already, as `nemesis-1` and so on."""


class Sweep(FrozenModel):
    """Many runs: seeds times every combination of the grid."""

    seeds: SeedsField = Seeds(((1, 100),))
    grid: Mapping[str, tuple[Any, ...]] = Field(default_factory=dict)
    """Values by path (`cluster.managers`, `events.ID.link.loss`)."""
    measure: Many[Text] | None = None
    """Kinds or names of expectations, or `leader_changes` and other metrics; default: every
    expectation that measures a duration."""


class Live(FrozenModel):
    """Further settings of a live run."""

    model_config = ConfigDict(extra="ignore")

    images: Mapping[str, AnyText] = Field(default_factory=dict)
    """The real image to use for an image of the stack."""


class Assumption(FrozenModel):
    """A value that was made up for a scenario without `cluster`."""

    key: Text
    """Its path, as `--set` takes it."""
    value: Text
    reason: AnyText = ""


class Scenario(Located):
    """One file: a swarm, what happens to it, and what is expected."""

    simswarm: Literal[1]
    """Version of the format."""
    name: Name
    title: AnyText = ""
    question: AnyText = ""
    """The question that the scenario answers; printed before the story."""
    look_for: AnyText = ""
    """The answer, and where the run shows it; printed after the verdict."""
    seed: Annotated[Integer, Field(ge=0)] = 1
    begin: Literal["converged"] | None = None
    """`converged`: time 0 is when every task listens and every node knows it; default: when the
    stacks are deployed."""
    until: Annotated[Span, Field(le=LONGEST_RUN)] | None = None
    """The end of the run; default: the last event and window, then converged or 60 s more."""
    stack: StacksField = ()
    """The stacks that are deployed at 0, one after the other, without a prefix."""
    env: Mapping[Text, VariableField] = Field(default_factory=dict)
    """The variables of stack files: `${TAG}`."""
    env_file: ManyOrNone[Text] = ()
    """Files with more of them; `env` counts where both have one."""
    cluster: Cluster = Cluster()
    copy_of: Annotated[Copy | None, Field(alias="copy")] = None
    """The state of a real swarm at the beginning."""
    images: Mapping[str, ImageBehaviour] = Field(default_factory=dict)
    applications: Mapping[Text, Application] = Field(default_factory=dict)
    """By service: what it does with others."""
    traffic: tuple[Flow, ...] = ()
    events: tuple[Event, ...] = ()
    nemesis: Nemesis | None = None
    expect: tuple[Expectation, ...] = ()
    sweep: Sweep | None = None
    audit: AuditSettings | None = None
    assumed: Annotated[tuple[Assumption, ...], Field(alias="x-assumed")] = ()
    """Written by simswarm: the values of `cluster` and `images` that it has made up."""
    x_trace: Annotated[Literal["normal", "full"], Field(alias="x-trace")] = "normal"
    x_live: Annotated[Live, Field(alias="x-live")] = Live()
    x_mutant: Annotated[Text | None, Field(alias="x-mutant")] = None
    """A bug that is planted for this run; `simswarm hunt --mutant list` shows all."""
    x_services: Annotated[Literal["drawn"] | None, Field(alias="x-services")] = None
    """`drawn`: `simswarm hunt` replaces the file's services by randomly generated ones in most
    runs."""
    x_outcome: Annotated[Literal["checked"] | None, Field(alias="x-outcome")] = None
    """`checked`: the swarm must also achieve what hunts ask of it, such as finished updates."""
    x_commands: Annotated[Literal["valid"] | None, Field(alias="x-commands")] = None
    """`valid`: with `x-outcome`, a manager must not refuse a stack or command as malformed."""
    hunt: Annotated[HuntSettings, Field(alias="x-hunt")] = None
    """Makes the file a hunt of managers alone, and holds its settings; `{}` for the defaults."""
    # Never written with the rest: a scenario that is derived from this one has another digest.
    x_digest: Annotated[Text | None, Field(alias="x-digest", exclude=True)] = None
    """The digest that a run of this file must reach; recordings have one."""
    x_engine: Annotated[Integer | None, Field(alias="x-engine", exclude=True)] = None
    """The engine number of the simswarm that reached `x-digest`."""

    @property
    def services(self) -> tuple[ServiceSpec, ...]:
        """The services that are deployed at 0, in the order of the file."""
        return tuple(service for stack in self.stack for service in stack.services)

    @property
    def all_stacks(self) -> tuple[Stack, ...]:
        """The stacks that are deployed at 0, then those that events name."""
        later = (getattr(event.action, "stack", None) for event in self.events)
        return (*self.stack, *(stack for stack in later if isinstance(stack, Stack)))

    @property
    def all_variables(self) -> Mapping[str, Variable]:
        """The variables of `env`, and those of its files that nothing uses."""
        return {**self.env, **self._origin.unused_variables}

    @property
    def variables(self) -> Mapping[str, str]:
        """The variables of stack files and docker commands; secrets are replaced by
        fingerprints."""
        return {name: variable.value for name, variable in self.all_variables.items()}

    @property
    def drawn_events(self) -> Sequence[Event]:
        """The random faults that were generated from `nemesis`, in order."""
        if self.nemesis is None or not self.nemesis.drawn:
            return ()
        return [event for event in self.events if _DRAWN.fullmatch(event.id or "")]

    @property
    def pins_digests(self) -> bool:
        """True if docker commands ask the registry for the digests of images."""
        if self.cluster.digests is not None:
            return self.cluster.digests
        return self.copy_of is not None or any(
            event.push or event.registry for event in self.events
        )

    @property
    def file(self) -> str:
        """The path of the scenario file; empty if the scenario was given as text."""
        return self._origin.file

    @property
    def warnings(self) -> tuple[str, ...]:
        """Remarks for the reader of a result: parts without effect, and private files."""
        return (*self._origin.warnings, *self._origin.file_warnings)

    @property
    def document(self) -> Document:
        """The text of a hunt, which gives errors their places; empty for other scenarios."""
        return self._origin.document or Document("", self.file or "scenario")

    def event(self, id: str) -> Event | None:
        """Return the event with this id."""
        return next((event for event in self.events if event.id == id), None)

    def image(self, name: str) -> ImageBehaviour:
        """Return the behaviour of an image's containers from the start of the run."""
        return self.images.get(entry_name(name, self.images), ImageBehaviour())

    def behaviour(self, spec: ServiceSpec) -> ImageBehaviour:
        """Return the behaviour of a service's containers from the start of the run."""
        image = self.image(spec.task.container.image)
        known = {} if self.copy_of is None else self.copy_of.services
        return known.get(spec.name, CopiedService()).behaviour(image)
