"""Models for the `applications` section, which describes how each service handles requests.

A field is None if the scenario omits it. Its value is then inferred from the stack, or assumed.

Inference is implemented in `scenario/programs/inference.py`, and per-image behavior in `images.py`.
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
POLL_INTERVAL = 15 * SECOND
"""The default interval of a proxy's polls, which is also Traefik's default."""
ANY_NETWORK = "any"
"""The value of `resolve.network` that makes a proxy choose a random network for each task."""

Retries = Annotated[Integer, Field(ge=0, le=100)]
Interval = Annotated[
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


class Resolve(ShorthandModel):
    """The way in which a task finds the addresses of the services that it calls."""

    short: ClassVar[str] = "every"
    every: Interval | None = None
    """`always`: a DNS lookup for each call. `once`: one lookup at startup. A duration: the interval
    at which the task polls the swarm's list of running tasks.
    """
    network: Text | None = None
    """The network on which a poll takes each task's address, or `any` for a random network."""
    asks: Literal["socket", "managers"] | None = None
    """`socket`: a poll goes to the engine of one node, which must be a manager. `managers`: a poll
    succeeds from any node that reaches the leader.
    """

    @model_validator(mode="after")
    def _has_poll_settings_only_if_polling(self) -> Self:
        if not self.is_polling and (self.network or self.asks):
            key = "network" if self.network else "asks"
            message = f"'{key}' applies only to polling, not to 'every: {self.every}'"
            raise invalid("E125", message, "set 'every' to a duration such as 15s", key=key)
        return self

    @property
    def is_polling(self) -> bool:
        """True if the task polls for tasks instead of using DNS."""
        return not isinstance(self.every, str)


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
    """The service discovery mode. Default: inferred for known proxies, otherwise `always`."""
    retries: Retries | None = None
    """The number of retries after a failed call, as long as time remains; default: 0."""
    state: State | None = None
    """The kind of state that the service keeps. Default: `volume` if a named volume or a bind
    mount holds its data.
    """
