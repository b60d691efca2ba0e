"""Describes what each service does with others: `applications` maps services to these models.

A key that is None wasn't written. It is then inferred from the stack, or guessed.

Not here: inference (`scenario/inference.py`), one version of a program (`images.py`).
"""

from collections.abc import Mapping
from typing import Annotated, ClassVar, Literal, Self

from pydantic import Field, model_validator

from simswarm.scenario.grammar.durations import Fixed, Span, SpanOr, Spread
from simswarm.scenario.grammar.forms import (
    FrozenModel,
    Many,
    ManyOrNone,
    ShorthandModel,
    invalid,
    word_or,
)
from simswarm.scenario.grammar.quantities import Flag, Integer, Positive, Text
from simswarm.swarm.base.time import MILLISECOND, SECOND

TAKES = Fixed(10 * MILLISECOND)
"""The guess for `takes`."""
NEEDS_TIMEOUT = 5 * SECOND
"""The guess for `needs_timeout`."""
SHORTEST_PERIOD = 10 * MILLISECOND
"""Of a proxy's polls and a load balancer's checks. With shorter ones a run would hardly advance."""

Retries = Annotated[Integer, Field(ge=0, le=100)]
Resolve = Annotated[
    Literal["always", "once"] | int, SpanOr("always", "once", shortest=SHORTEST_PERIOD)
]


class Call(ShorthandModel):
    """A request that a service sends for each request that it gets."""

    short: ClassVar[str] = "to"
    to: Text | None = None
    """A name as the container resolves it: a service, an alias, or `tasks.NAME`."""
    any_of: Many[Text] | None = None
    """In place of `to`: names that it tries in turn, until one answers."""
    timeout: Annotated[Span, Field(gt=0)] | None = None
    """Default: the time that the caller has left."""
    connections: Literal["new", "kept"] = "new"
    optional: Flag = False
    """The caller answers even if this call fails."""

    @model_validator(mode="after")
    def _has_one_destination(self) -> Self:
        if (self.to is None) == (self.any_of is None):
            raise invalid("E102", "a call needs either to or any_of")
        return self

    @property
    def names(self) -> tuple[str, ...]:
        """The names of which one must answer."""
        return (self.any_of or ()) if self.to is None else (self.to,)


class Quorum(FrozenModel):
    """Several services that answer only while a majority of all their members is together."""

    quorum: Many[Text]


State = Annotated[
    Literal["none", "volume", "quorum"] | Quorum, word_or(Quorum, "none", "volume", "quorum")
]


class Application(FrozenModel):
    """The behaviour of one service's tasks when they get a request."""

    calls: ManyOrNone[Call] | None = None
    """Called in turn for each request; default: inferred from the stack."""
    needs: Mapping[Text, Literal["exit", "unhealthy"]] = Field(default_factory=dict)
    """By name: unless it answers, the container exits at its start, or its health check fails."""
    needs_timeout: Annotated[Span, Field(gt=0)] | None = None
    """The time that a starting container waits for all `exit` needs; default: 5 s, a guess."""
    takes: Spread | None = None
    """Its own time for a request; default: 10 ms, a guess."""
    capacity: Positive | None = None
    """The requests that one task works on at a time; others wait. Default: no limit."""
    resolve: Resolve | None = None
    """`always`: by DNS for each call (the default). `once`: at its start. A duration: it polls the
    managers' list of running tasks."""
    retries: Retries = 0
    """Further attempts after a failed call, if there is time."""
    state: State | None = None
    """Default: `volume` if it writes to a named volume, or to a bind mount for data."""
