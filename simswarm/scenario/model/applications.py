"""Models for the `applications` section, which describes how each service handles requests.

A field is None if the scenario omits it. Its value is then inferred from the stack, or assumed.

Inference is implemented in `scenario/inference.py`, and per-image behavior in `images.py`.
"""

from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, model_validator

from simswarm.scenario.grammar.durations import DurationOrKeyword, Fixed, Span, Spread
from simswarm.scenario.grammar.forms import (
    FrozenModel,
    Many,
    ManyOrNone,
    ShorthandModel,
    invalid,
    make_keyword_or_model_validator,
)
from simswarm.scenario.grammar.quantities import Flag, Integer, Positive, Text
from simswarm.swarm.base.time import MILLISECOND, SECOND

TAKES = Fixed(10 * MILLISECOND)
"""The assumed default processing time per request."""
NEEDS_TIMEOUT = 5 * SECOND
"""The default time that a starting container waits for its dependencies before it exits."""
SHORTEST_PERIOD = 10 * MILLISECOND
"""The minimum interval of proxy polls and load balancer checks, which keeps runs fast enough."""

Retries = Annotated[Integer, Field(ge=0, le=100)]
Resolve = Annotated[
    Literal["always", "once"] | int, DurationOrKeyword("always", "once", shortest=SHORTEST_PERIOD)
]


class Call(ShorthandModel):
    """A downstream request that a service sends for each request that it receives."""

    short: ClassVar[str] = "to"
    to: Text | None = None
    """A name as the container resolves it: a service, an alias, or `tasks.NAME`."""
    any_of: Many[Text] | None = None
    """An alternative to `to`: names that the caller tries in order, until one responds."""
    timeout: Annotated[Span, Field(gt=0)] | None = None
    """The timeout of the call; default: the caller's remaining time."""
    connections: Literal["new", "kept"] = "new"
    optional: Flag = False
    """If true, the caller responds successfully even if this call fails."""

    @model_validator(mode="after")
    def _has_one_destination(self) -> Self:
        if (self.to is None) == (self.any_of is None):
            raise invalid("E102", "an entry in 'calls' requires either 'to' or 'any_of'")
        return self

    @property
    def names(self) -> tuple[str, ...]:
        """The destinations of the call, at least one of which must respond."""
        return (self.any_of or ()) if self.to is None else (self.to,)


class Quorum(FrozenModel):
    """A group of services that serve requests only while a majority of members is connected."""

    quorum: Many[Text]


State = Annotated[
    Literal["none", "volume", "quorum"] | Quorum,
    make_keyword_or_model_validator(Quorum, "none", "volume", "quorum"),
]


class Application(FrozenModel):
    """The behavior of a service's tasks when they receive a request."""

    calls: ManyOrNone[Call] | None = None
    """The calls made, in order, for each request; default: inferred from the stack."""
    needs: Mapping[Text, Literal["exit", "unhealthy"]] = Field(default_factory=dict)
    """The dependencies by name, each with the effect if it doesn't respond: the container exits at
    startup (`exit`), or its health check fails (`unhealthy`).
    """
    needs_timeout: Annotated[Span, Field(gt=0)] | None = None
    """The time that a starting container waits for its `exit` dependencies; default: 5 s."""
    takes: Spread | None = None
    """The processing time per request, excluding calls; assumed default: 10 ms."""
    capacity: Positive | None = None
    """The number of requests that a task handles concurrently; others queue. Default: no limit."""
    resolve: Resolve | None = None
    """The service discovery mode. `always` (the default): a DNS lookup for each call. `once`: one
    lookup at startup. A duration: poll the managers' list of running tasks at this interval.
    """
    retries: Retries = 0
    """The number of retries after a failed call, as long as time remains."""
    state: State | None = None
    """The kind of state that the service keeps. Default: `volume` if it writes to a named volume,
    or to a bind mount for data.
    """
