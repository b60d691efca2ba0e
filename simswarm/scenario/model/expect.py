"""Defines the expectations of a scenario, one class for each kind.

Typed kinds hold their window inside (`converged: {after: crash, within: 60s}`); the four free
forms are conditions with `after`, `within` and `during` beside them. `Expectation.check` gives
the one that is there as a member of a closed union.

    at a moment, to be reached:  after M, within D   (default: from 0, to the end)
    over a window, to hold:      during W            (default: the whole run)

Not here: judging them (`runner/expectations/`).
"""

from collections.abc import Mapping, Sequence
from typing import ClassVar, Literal, Self, TypeAlias

from pydantic import ConfigDict, model_validator

from simswarm.scenario.grammar.cel import Condition, ConditionField
from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import FrozenModel, JsonSchema, Many, ShorthandModel, invalid
from simswarm.scenario.grammar.moments import (
    Finally,
    Moment,
    MomentField,
    Window,
    WindowField,
    write_moment,
    write_window,
)
from simswarm.scenario.grammar.quantities import Count, CountOrShare, Text
from simswarm.scenario.grammar.suggestions import explain_missing_choice
from simswarm.scenario.grammar.targets import Targets
from simswarm.scenario.model.origin import Located
from simswarm.swarm.base.time import Duration
from simswarm.swarm.base.values import Value

UpdateStateName: TypeAlias = Literal[
    "updating",
    "paused",
    "completed",
    "rollback_started",
    "rollback_paused",
    "rollback_completed",
]


Witness: TypeAlias = Literal["managers", "engines"]
"""The source of a task's state: the managers' committed state, or the engines' containers."""


class Reached(FrozenModel):
    """Base: to be reached within a time after a moment."""

    after: MomentField | None = None
    """Default: the moment the swarm is up."""
    within: Span | None = None
    """Default: until the end of the run."""


class Converged(ShorthandModel, Reached):
    """The services (default: all) have what they should have, and stay so."""

    short: ClassVar[str] = "service"
    service: Many[Text] | None = None
    stable: Span | None = None
    """The time that it must stay so; default: the longest `monitor` of the services."""


class LeaderElected(ShorthandModel, Reached):
    """There is a leader again."""

    short: ClassVar[str] = "within"


class Latency(FrozenModel):
    """Upper limits for the latency of requests. A failed request is slower than any limit."""

    p50: Span | None = None
    p90: Span | None = None
    p95: Span | None = None
    p99: Span | None = None

    @property
    def limits(self) -> dict[int, Duration]:
        """The limits by percentage of the requests."""
        found = {50: self.p50, 90: self.p90, 95: self.p95, 99: self.p99}
        return {percent: limit for percent, limit in found.items() if limit is not None}


class Availability(ShorthandModel):
    """A service has containers that answer, and the requests of each flow to it succeed."""

    short: ClassVar[str] = "service"
    service: Text | None = None
    """May be left out with `flow`; then only that flow's requests count as downtime."""
    flow: Text | None = None
    """The name of one flow of `traffic`; default: each flow to the service, by itself."""
    min: CountOrShare | None = None
    """Fewest tasks that must run and be healthy: a number, or a share of the desired tasks."""
    max_downtime: Span | None = None
    """Longest time without a healthy, listening container, or in which a flow's requests all
    fail."""
    failed_requests: CountOrShare | None = None
    """Most requests of a flow that may fail: a number, or a share such as 0.1%."""
    broken_connections: Count | None = None
    """Most kept connections of a flow that may break."""
    latency: Latency | None = None
    during: WindowField | None = None

    @model_validator(mode="after")
    def _has_a_subject(self) -> Self:
        if self.service is None and self.flow is None:
            raise invalid("E102", "availability needs a service or a flow")
        return self

    @property
    def measures_downtime(self) -> bool:
        """True if `max_downtime` is the only limit; any other limit is measured instead."""
        return self.max_downtime is not None and self.min is None and not self.has_request_limits

    @property
    def has_request_limits(self) -> bool:
        """True if it has a limit that only requests can measure."""
        limits = self.failed_requests, self.broken_connections, self.latency
        return any(limit is not None for limit in limits)


class DataKept(ShorthandModel):
    """No task of a service starts without the volumes that its predecessor wrote to."""

    short: ClassVar[str] = "service"
    service: Text
    during: WindowField | None = None


class Running(Reached):
    """A number of running tasks of a service: reached (`after`, `within`) or held (`during`)."""

    service: Text
    at_least: Count | None = None
    at_most: Count | None = None
    exactly: Count | None = None
    image: Text | None = None
    """Count only tasks of this image."""
    seen_by: Witness = "managers"
    during: WindowField | None = None

    @model_validator(mode="after")
    def _has_a_number(self) -> Self:
        if self.at_least is None and self.at_most is None and self.exactly is None:
            raise invalid("E102", "running needs at_least, at_most or exactly")
        return self


class Spread(Reached):
    """Running tasks are spread evenly."""

    service: Text
    by: Text = "zone"
    """`zone`, `node`, or `labels.KEY`."""
    max_difference: Count = 1
    """Most running tasks that one value may have more than another."""
    seen_by: Witness = "managers"
    during: WindowField | None = None


class UpdateReaches(Reached):
    """The update of a service comes to a state."""

    service: Text
    state: UpdateStateName


class Raft(FrozenModel):
    """Maxima of what may go wrong in Raft."""

    leader_changes: Count | None = None
    committed_lost: Count | None = None
    during: WindowField | None = None

    @model_validator(mode="after")
    def _has_a_number(self) -> Self:
        if self.leader_changes is None and self.committed_lost is None:
            raise invalid("E102", "raft needs leader_changes or committed_lost")
        return self


class Placement(Reached):
    """The running tasks of a service are only on some nodes, or on none of them."""

    service: Text
    only: Targets | None = None
    never: Targets | None = None
    seen_by: Witness = "managers"
    during: WindowField | None = None

    @model_validator(mode="after")
    def _has_a_place(self) -> Self:
        if self.only is None and self.never is None:
            raise invalid("E102", "placement needs only or never")
        return self


class Exposure(FrozenModel):
    """On which nodes a secret or config is known: nowhere but on these."""

    secret: Text | None = None
    config: Text | None = None
    only: Targets
    during: WindowField | None = None

    @model_validator(mode="after")
    def _is_about_one(self) -> Self:
        if (self.secret is None) == (self.config is None):
            raise invalid("E102", "exposure needs a secret or a config")
        return self


class Always(Value, frozen=True):
    """The condition holds at every step of the window."""

    condition: Condition
    during: Window | None


class Never(Value, frozen=True):
    """The condition holds at no step of the window."""

    condition: Condition
    during: Window | None


class Eventually(Value, frozen=True):
    """The condition holds at some step in time."""

    condition: Condition
    after: Moment | None
    within: Duration | None


Check: TypeAlias = (
    Converged
    | LeaderElected
    | Availability
    | DataKept
    | Running
    | Spread
    | UpdateReaches
    | Raft
    | Placement
    | Exposure
    | Always
    | Never
    | Eventually
)
_BESIDE = {
    "always": ("during",),
    "never": ("during",),
    "eventually": ("after", "within"),
    "at_end": (),
}


def _shape(schema: JsonSchema) -> None:
    """Tell editors that there is one kind."""
    schema["oneOf"] = [{"required": [key]} for key in KINDS]


class Expectation(Located):
    """One thing that is expected of the run."""

    model_config = ConfigDict(json_schema_extra=_shape)

    name: Text | None = None
    converged: Converged | None = None
    leader_elected: LeaderElected | None = None
    availability: Availability | None = None
    data_kept: DataKept | None = None
    running: Running | None = None
    spread: Spread | None = None
    update: UpdateReaches | None = None
    raft: Raft | None = None
    placement: Placement | None = None
    exposure: Exposure | None = None
    always: ConditionField | None = None
    never: ConditionField | None = None
    eventually: ConditionField | None = None
    at_end: ConditionField | None = None
    after: MomentField | None = None
    within: Span | None = None
    during: WindowField | None = None

    @model_validator(mode="before")
    @classmethod
    def _one_kind(cls, data: object) -> object:
        if not isinstance(data, Mapping):
            return data
        found = [key for key in data if key in KINDS]
        if len(found) > 1:
            listed = " and ".join(found)
            raise invalid("E110", f"one kind per expectation, found {listed}: make them two")
        if not found:
            message = "an expectation needs one kind"
            raise explain_missing_choice(message, KINDS, data, cls.model_fields)
        kind = found[0]
        if data[kind] is None:
            raise invalid("E103", f"'{kind}' has no value", key=kind)
        for key in ("after", "within", "during"):
            if key in data and key not in _BESIDE.get(kind, ()):
                raise invalid("E125", f"'{key}' has no meaning here", _belongs(kind, key), key=key)
        return data

    @property
    def kind(self) -> str:
        """The key of what is expected."""
        return next(key for key in KINDS if getattr(self, key) is not None)

    @property
    def check(self) -> Check:
        """The expectation's content."""
        if self.always is not None:
            return Always(self.always, self.during)
        if self.never is not None:
            return Never(self.never, self.during)
        if self.eventually is not None:
            return Eventually(self.eventually, self.after, self.within)
        if self.at_end is not None:
            return Always(self.at_end, Finally())
        typed: Check = getattr(self, self.kind)
        return typed


KINDS = tuple(
    name for name in Expectation.model_fields if name not in ("name", "after", "within", "during")
)


def _belongs(kind: str, key: str) -> str:
    if kind not in _BESIDE:
        return f"write it inside: {kind}: {{{key}: …}}"
    return f"{kind} takes {', '.join(_BESIDE[kind]) or 'nothing beside it'}"


class Bounds(Value, frozen=True):
    """The limits of a number."""

    low: int | None = None
    high: int | None = None

    def holds(self, value: int) -> bool:
        """Return True if a value lies within the limits."""
        return (self.low is None or value >= self.low) and (self.high is None or value <= self.high)

    def margin(self, value: int) -> int:
        """Return the distance of a value from the nearest limit; negative outside."""
        room = [value - self.low] if self.low is not None else []
        if self.high is not None:
            room.append(self.high - value)
        return min(room, default=0)

    def __str__(self) -> str:
        if self.low == self.high:
            return f"exactly {self.low}"
        if self.high is None:
            return f"at least {self.low}"
        if self.low is None:
            return f"at most {self.high}"
        return f"{self.low} to {self.high}"


def bounds_of(check: Running) -> Bounds:
    """Return how many tasks a `running` expectation allows."""
    if check.exactly is not None:
        return Bounds(check.exactly, check.exactly)
    return Bounds(check.at_least, check.at_most)


def expectation_names(expectations: Sequence[Expectation]) -> tuple[str, ...]:
    """Return a unique name for each expectation, in file order: the one chosen in the file, or a
    description.

    Descriptions that would be equal are told apart by the moment or window that they are about, and
    only then by a number: `converged after drain`, `web running at least 2 (2)`.
    """
    described = [_description(expectation) for expectation in expectations]
    names = [one.name or text for one, text in zip(expectations, described, strict=True)]
    precise = [
        name if one.name is not None or names.count(name) == 1 else name + _timing(one)
        for one, name in zip(expectations, names, strict=True)
    ]
    taken = {expectation.name for expectation in expectations if expectation.name is not None}
    found: list[str] = []
    for one, name in zip(expectations, precise, strict=True):
        unique, number = name, 1
        while one.name is None and unique in taken:
            number += 1
            unique = f"{name} ({number})"
        taken.add(unique)
        found.append(unique)
    return tuple(found)


def _timing(expectation: Expectation) -> str:
    """Return when something is expected; empty if the expectation doesn't say."""
    check = expectation.check
    after, during = getattr(check, "after", None), getattr(check, "during", None)
    if after is not None:
        return f" after {write_moment(after)}"
    if during is None or expectation.kind == "at_end":
        return ""
    return f" during {write_window(during)}"


def _description(expectation: Expectation) -> str:
    match expectation.check:
        case Converged(service=None):
            return "converged"
        case Converged(service=names):
            return f"{' and '.join(names or ())} converged"
        case LeaderElected():
            return "leader elected"
        case Availability(service=None, flow=flow):
            return f"{flow} served"
        case Availability(service=service, flow=flow):
            return f"{service} available" + ("" if flow is None else f" to {flow}")
        case DataKept(service=service):
            return f"{service} keeps its data"
        case Running(service=service, image=image) as check:
            of = f" of {image}" if image is not None else ""
            return f"{service} running {bounds_of(check)}{of}"
        case Spread(service=service, by=by):
            return f"{service} spread by {by}"
        case UpdateReaches(service=service, state=state):
            return f"{service} {state}"
        case Raft():
            return "raft stays calm"
        case Placement(service=service):
            return f"{service} in its place"
        case Exposure(secret=secret, config=config):
            return f"{secret or config} only where it may be"
        case Always(condition) | Never(condition) | Eventually(condition):
            return f"{expectation.kind.replace('_', ' ')}: {condition.source}"
