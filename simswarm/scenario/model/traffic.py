"""The requests of a scenario: `traffic` is a list of flows."""

import re
from typing import Annotated, Literal, Self

from pydantic import Field, model_validator

from simswarm.scenario.grammar.durations import Span
from simswarm.scenario.grammar.forms import CustomSyntax, FrozenModel, describe, invalid
from simswarm.scenario.grammar.quantities import Memory, Positive, RateField, Text
from simswarm.scenario.grammar.targets import Labelled, Named, Targets, label_selector, write_target
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import label
from simswarm.swarm.model.specs import ServiceSpec
from simswarm.worlds.sim.traffic.requests import BY_PORT, Via

OUTSIDE = "outside"
"""The source of requests that come from outside the swarm."""


def _services(value: object) -> Named | Labelled:
    text = value.strip() if isinstance(value, str) else ""
    if selector := label_selector(text):
        return selector
    if re.fullmatch(r"[A-Za-z0-9][\w.-]*", text):
        return Named(text)
    message = f"{describe(value)} is neither a service nor a selector"
    raise invalid("E130", message, "such as web, or labels.live==true")


Services = Annotated[
    Named | Labelled,
    CustomSyntax(
        _services, write_target, {"type": "string", "examples": ["web", "labels.live==true"]}
    ),
]


class Flow(FrozenModel):
    """Requests to a service at a steady rate."""

    to: Services
    """A service, or `labels.KEY==VALUE`: those with that service label, in turn."""
    rate: RateField
    via: Via = "ingress"
    """`ingress` and `host`: over a port that is published in this mode. `vip` and `dnsrr`: from a
    container on the service's network."""
    source: Annotated[Text, Field(alias="from")] = OUTSIDE
    """The node or else the service that sends the requests, or `outside`."""
    entry: Targets | None = None
    """The nodes that get requests from outside, as those behind a load balancer do; default: all
    live ones."""
    port: Annotated[Positive, Field(le=65535)] | None = None
    """The published port, or with `vip` and `dnsrr` the containers'; default: the service's
    first."""
    timeout: Annotated[Span, Field(gt=0)] = 5 * SECOND
    connections: Literal["new", "kept"] = "new"
    size: Memory = 4096
    """The size of an answer."""

    @model_validator(mode="after")
    def _enters_from_outside(self) -> Self:
        if self.entry is not None and (self.source != OUTSIDE or self.via not in BY_PORT):
            message = "'entry' is for requests from outside"
            raise invalid("E102", message, "leave it out, or leave out 'from' and 'via'")
        return self

    @property
    def service(self) -> str | None:
        """The service that `to` names; None for a selector."""
        return self.to.name if isinstance(self.to, Named) else None

    def selects(self, spec: ServiceSpec) -> bool:
        """True if the requests go to this service."""
        match self.to:
            case Named(name):
                return spec.name == name
            case Labelled(key, value, equal):
                return (label(spec.labels, key) == value) == equal
