"""The top-level `Scenario` model: the content of a scenario file, with defaults filled in.

Begin with the class `Scenario`. The classes before it are its smallest sections; the others, such
as `Cluster` and `Event`, have modules of their own. `scenario/loading/` reads and validates a file.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Annotated, Any, Literal, Self

from pydantic import ConfigDict, Field, model_validator

from simswarm.files.yamltext import Document
from simswarm.scenario.grammar.durations import ALWAYS_ZERO, LONGEST_RUN, Span, TimeRangeField
from simswarm.scenario.grammar.durations import Spread as DurationDistribution
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    Many,
    ManyOrNone,
    describe_value,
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
from simswarm.scenario.model.origin import SourceLocatedModel
from simswarm.scenario.model.stack import Stack, StacksField
from simswarm.scenario.model.traffic import Flow
from simswarm.swarm.model.specs import Availability, ServiceSpec
from simswarm.swarm.model.strategies import Strategy
from simswarm.worlds.sim.machine.images import find_matching_image_name

Fault = Literal["crash", "pause", "freeze", "slow", "partition", "link", "disk", "clock", "operate"]
"""The kinds of random faults; `operate` is a burst of operator commands."""
_DRAWN = re.compile(r"nemesis-[0-9]+")


def _parse_name(value: object) -> str:
    if isinstance(value, str) and re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,79}", value):
        return value
    hint = "use only letters, digits, dots, - and _, because the name is used in file names"
    raise invalid("E110", f"{describe_value(value)} is not a valid scenario name", hint)


Name = Annotated[
    str, CustomSyntax(_parse_name, None, {"type": "string", "pattern": "^[A-Za-z0-9]"})
]
"""The field type for a scenario name, which must be safe to use in file names."""


def _parse_hunt_settings(value: object) -> dict[str, Any]:
    if isinstance(value, dict):
        return value
    hint = "x-hunt: {} is a hunt with the default settings"
    raise invalid("E103", f"expected a mapping, found {describe_value(value)}", hint)


HuntSettings = Annotated[
    Mapping[str, Any] | None, CustomSyntax(_parse_hunt_settings, None, {"type": "object"})
]
"""The raw settings of a hunt, which `hunt/planfile.py` validates."""


class Nemesis(FrozenModel):
    """Random fault injection during a time window, determined by the seed."""

    between: TimeRangeField
    every: DurationDistribution
    pick: Many[Fault] = ("crash", "pause", "partition", "link")
    undo_after: Annotated[DurationDistribution, Field(alias="for")]
    keep_quorum: Flag = True
    """Leave a majority of the managers up and connected."""
    drawn: Flag = False
    """True if the faults have already been generated as events: `nemesis-1` and so on."""

    @model_validator(mode="after")
    def _check_interval(self) -> Self:
        if self.every in ALWAYS_ZERO:
            message = "the interval between faults must be longer than 0s"
            raise invalid("E105", message, "such as every: 8s..15s", key="every")
        return self


class Sweep(FrozenModel):
    """A parameter sweep: one run for each seed and each combination of the grid's values."""

    seeds: SeedsField = Seeds(((1, 100),))
    grid: Mapping[str, tuple[Any, ...]] = Field(default_factory=dict)
    """The values to try, keyed by path (`cluster.managers`, `events.ID.link.loss`)."""
    measure: Many[Text] | None = None
    """Kinds or names of expectations, or `leader_changes` and other metrics. They precede the
    other expectations that measure a number."""


class Live(FrozenModel):
    """Additional settings for live runs."""

    model_config = ConfigDict(extra="ignore")

    images: Mapping[str, AnyText] = Field(default_factory=dict)
    """Maps each image in the stack to the real image to run instead."""


class AssumedSetting(FrozenModel):
    """A setting that simswarm assumed for a scenario without `cluster`."""

    key: Text
    """The path of the setting, in `--set` syntax."""
    value: Text
    reason: AnyText = ""


class Scenario(SourceLocatedModel):
    """A validated scenario: a swarm, the events that happen to it, and the expected outcome.

    The fields correspond to the keys of a scenario file. In Python, use `load_scenario` to create a
    scenario; instances are immutable, and durations are integer nanoseconds.
    """

    simswarm: Literal[1]
    """The version of the file format."""
    name: Name
    """The scenario's name, used in output file names; default: derived from the file name."""
    title: AnyText = ""
    """A one-line, human-readable description."""
    question: AnyText = ""
    """The question that the scenario answers; printed before the story."""
    look_for: AnyText = ""
    """The answer to the scenario's `question` and where to see it; printed after the verdict."""
    seed: Annotated[Integer, Field(ge=0)] = 1
    """The default random seed for runs of this scenario."""
    begin: Literal["converged"] | None = None
    """The definition of time 0. `converged`: when every task is listening and this has propagated
    to every node. Default: when the stacks are deployed.
    """
    until: Annotated[Span, Field(le=LONGEST_RUN)] | None = None
    """The end of the run. By default, the run continues after the last event and window until the
    swarm is at rest.
    """
    stack: StacksField = ()
    """The initial stacks, which are deployed in order, without a name prefix."""
    env: Mapping[Text, VariableField] = Field(default_factory=dict)
    """The variables to interpolate into stack files, such as `${TAG}`."""
    env_file: ManyOrNone[Text] = ()
    """Files with additional variables; `env` takes precedence."""
    missing_files: ManyOrNone[Text] = ()
    """The env files, secrets and configs of the stacks that may be absent on this machine."""
    one_shot: ManyOrNone[Text] | None = None
    """The services that run once and then exit with code 0, such as migrations."""
    cluster: Cluster = Cluster()
    """The nodes, network and settings of the swarm."""
    copy_of: Annotated[Copy | None, Field(alias="copy")] = None
    """The initial state, copied from a real swarm."""
    images: Mapping[str, ImageBehaviour] = Field(default_factory=dict)
    """The behavior of containers, keyed by image name."""
    applications: Mapping[Text, Application] = Field(default_factory=dict)
    """The request handling and dependencies of services, keyed by service name."""
    traffic: tuple[Flow, ...] = ()
    """The flows of client requests to simulate."""
    events: tuple[Event, ...] = ()
    """The faults and operator actions, each with its trigger."""
    nemesis: Nemesis | None = None
    """The settings for random fault injection."""
    expect: tuple[Expectation, ...] = ()
    """The expectations that the run must meet."""
    sweep: Sweep | None = None
    """The seeds, parameter grid and metrics for `simswarm sweep`."""
    audit: AuditSettings | None = None
    """The settings for `simswarm audit`."""
    assumed: Annotated[tuple[AssumedSetting, ...], Field(alias="x-assumed")] = ()
    """The `cluster` and `images` settings that simswarm assumed; written by simswarm."""
    x_trace: Annotated[Literal["normal", "full"], Field(alias="x-trace")] = "normal"
    """The level of detail of the trace."""
    x_inference_limit: Annotated[Integer | None, Field(alias="x-inference-limit", ge=0)] = None
    """The number of leading events from which `applications` are inferred; default: all events.
    A recorded session sets it, because the session couldn't foresee its later events."""
    x_live: Annotated[Live, Field(alias="x-live")] = Live()
    """Additional settings for live runs."""
    x_key: Annotated[Text | None, Field(alias="x-key")] = None
    """The id of the key with which the fingerprints of secrets were made; written by simswarm."""
    x_mutant: Annotated[Text | None, Field(alias="x-mutant")] = None
    """The bug to plant for this run; `simswarm hunt --mutant list` lists the choices."""
    hunt: Annotated[HuntSettings, Field(alias="x-hunt")] = None
    """The settings that make this file a managers-only (Raft) hunt; `{}` for the defaults."""
    # Never written with the rest: a scenario that is derived from this one has another digest.
    x_digest: Annotated[Text | None, Field(alias="x-digest", exclude=True)] = None
    """The digest that a run of this file must reproduce; set in recordings."""
    x_model_version: Annotated[Integer | None, Field(alias="x-model-version", exclude=True)] = None
    """The model version of the simswarm release that produced `x-digest`."""

    @property
    def services(self) -> tuple[ServiceSpec, ...]:
        """The specs of the initial services, in file order."""
        return tuple(service for stack in self.stack for service in stack.services)

    @property
    def explanation(self) -> str:
        """The text of `look_for`, with a caveat if options have changed the scenario."""
        if self.look_for and self._origin.is_changed:
            return f"(written for the unchanged scenario; this run may differ) {self.look_for}"
        return self.look_for

    @property
    def all_stacks(self) -> tuple[Stack, ...]:
        """The initial stacks, followed by the stacks that events refer to."""
        later = (getattr(event.action, "stack", None) for event in self.events)
        return (*self.stack, *(stack for stack in later if isinstance(stack, Stack)))

    @property
    def initial_one_shot_services(self) -> tuple[str, ...]:
        """The services that the scenario or one of its initial stacks lists under `one_shot`."""
        in_stacks = (name for stack in self.stack for name in stack.one_shot or ())
        return (*(self.one_shot or ()), *in_stacks)

    @property
    def one_shot_services(self) -> tuple[str, ...]:
        """The services that any list `one_shot` names, including those of later stacks."""
        later = (name for event in self.events for name in event.one_shot_services)
        return (*self.initial_one_shot_services, *later)

    @property
    def absent_files(self) -> tuple[str, ...]:
        """The files of the stacks that were absent, and have been replaced by placeholders."""
        paths = (path for stack in self.all_stacks for path in stack.absent_files)
        return tuple(dict.fromkeys(paths))

    @property
    def all_variables(self) -> Mapping[str, Variable]:
        """The variables of `env`, plus the unused variables from env files."""
        return {**self.env, **self._origin.unused_variables}

    @property
    def variables(self) -> Mapping[str, str]:
        """The variables available for interpolation in stack files and docker commands."""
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
    def unavailable_nodes(self) -> dict[str, Availability]:
        """The nodes that are drained or paused at the start, according to `cluster` or `copy`."""
        copied = {} if self.copy_of is None else self.copy_of.nodes
        nodes = {name: Availability[node.availability.upper()] for name, node in copied.items()}
        nodes |= self.cluster.availability
        return {name: value for name, value in nodes.items() if value is not Availability.ACTIVE}

    @property
    def file(self) -> str:
        """The path of the scenario file, or `scenario` if the scenario was loaded from text."""
        return self._origin.file

    @property
    def warnings(self) -> tuple[str, ...]:
        """The warnings to show with a result, such as for unused settings and private files."""
        return (*self._origin.warnings, *self._origin.file_warnings)

    @property
    def document(self) -> Document:
        """The parsed YAML of a hunt file, for error positions; empty for other scenarios."""
        return self._origin.document or Document("", self.file or "scenario")

    def with_first_leader(self, name: str = "") -> Self:
        """Return a copy that names its first leader, if there is a choice.

        Args:
            name: A manager. The default is the one that the scenario's seed chooses.

        :meta private:
        """
        cluster = self.cluster
        if not cluster.formed or cluster.managers == 1 or self.hunt is not None:
            return self
        leader = name if name in cluster.manager_names else cluster.choose_first_leader(self.seed)
        return self.model_copy(update={"cluster": cluster.model_copy(update={"leader": leader})})

    def with_strategy(self, strategy: Strategy) -> Self:
        """Return a copy with another placement strategy.

        Args:
            strategy: The strategy, such as `cluster.strategy` of another scenario.
        """
        own = self.cluster.strategy
        if strategy == own:
            return self
        is_other = (strategy.name, strategy.is_custom) != (own.name, own.is_custom)
        origin = replace(self._origin, is_changed=self._origin.is_changed or is_other)
        cluster = self.cluster.model_copy(update={"strategy": strategy})
        return self.model_copy(update={"cluster": cluster}).with_origin(origin)

    def event(self, id: str) -> Event | None:
        """Return the event with the given id, or None if there is no such event.

        Args:
            id: The value of the event's `id` key.
        """
        return next((event for event in self.events if event.id == id), None)

    def image(self, name: str) -> ImageBehaviour:
        """Return the initial behavior of an image's containers, before any `image` event.

        Args:
            name: The image reference, such as `shop/web:1`. An image that is not listed under
                `images` has the default behavior.
        """
        return self.images.get(find_matching_image_name(name, self.images), ImageBehaviour())

    def behaviour(self, spec: ServiceSpec) -> ImageBehaviour:
        """Return the initial behavior of a service's containers, from `images` and `copy`.

        Args:
            spec: The service's spec, such as an element of `services`.
        """
        image = self.image(spec.task.container.image)
        known = {} if self.copy_of is None else self.copy_of.services
        return known.get(spec.name, CopiedService()).apply_observed_behaviour(image)
